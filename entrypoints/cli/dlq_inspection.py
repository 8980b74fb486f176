"""`orderwright dlq list|groups|show|export`: inspect the failed jobs and messages in the dead-letter queue.

`list` and `groups` omit message bodies. `show` prints the start of the body with control characters escaped, and
`export` encodes the body as base64.
"""

import base64
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.application.pipeline.queries.display_formatting import counted
from orderwright.application.pipeline.queries.job_descriptions import describe_job
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.outside_text import PLACEHOLDER
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.output import to_json

if TYPE_CHECKING:
    from orderwright.application.pipeline.dead_letters import DeadLetterManager
    from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, Filter
    from orderwright.entrypoints.bootstrap import Runtime

app = group(
    "dlq",
    """Inspect, retry and discard failed jobs and messages in the dead-letter queue.

    Select dead letters with these filters. A dead letter must match every filter that you pass.

    \b
    step=capture,void     the step that failed; a comma means "or"
    order=A-1             the order ID
    reason~timeout        the error message
    cause=OutcomeUnknown  the error class
    since=2h until=30m    when it failed, as an age or a date and time
    state=open            open, retried, discarded, edited, concluded (resolved),
                          obsolete (no longer needed) or any
    kind=message          message, or run for a failed job
    queue=ow_orders       the queue that the message came from
    group=1f2e3d4c        a group ID from `dlq groups`
    id=7                  a dead letter ID

    Use `!=` to exclude a value, except with since and until.
    With order, reason, cause and queue, `~` means "contains" and `!~` means "does not contain".
    """,
)

FILTER_HELP = "filters such as `step=capture since=2h`; `orderwright dlq --help` lists all filters"
FilterTerms = Annotated[list[str] | None, typer.Argument(metavar="[FILTER]...", help=FILTER_HELP)]
DeadLetterId = Annotated[int, typer.Argument(metavar="ID", help="dead letter ID, as shown by `dlq list`", min=1)]

LIST_COLUMNS = ["id", "state", "kind", "where", "order_id", "job", "attempts", "deaths", "group", "died_at", "reason"]
GROUP_COLUMNS = ["group", "letters", "where", "cause", "first_died_at", "died_at", "example"]
PAGE_SIZE = 500
BODY_PREVIEW_BYTES = 2_000
_ENCRYPTED_NOTE = f"note: {PLACEHOLDER} is an error that may contain personal data; set show_personal_data to see it"


@command(app, "list", data=True)
def list_dead_letters(
    cli: Cli,
    terms: FilterTerms = None,
    limit: Annotated[int, typer.Option(help="maximum number of dead letters", min=1)] = 100,
    before: Annotated[
        int, typer.Option(help="show the next page: list only dead letters with an ID below this value", min=0)
    ] = 0,
) -> None:
    """List dead letters, newest first. Shows only open ones unless the filter specifies a state."""
    with cli.runtime() as runtime:
        manager, criteria = runtime.dead_letter_manager(), build_filter(cli, runtime, terms)
        search = runtime.queries.dead_letter.search(personal_data=cli.settings.show_personal_data)
        matching = iter_dead_letters(manager, criteria, limit, before, decrypt=search.decrypt)
        if cli.output_format == "jsonl":
            cli.rows(map(dead_letter_row, matching), LIST_COLUMNS)
            return
        records = list(matching)
        total = manager.count(criteria) if len(records) == limit else len(records)
        unpaid = "unpaid" in runtime.queries.attention.counts()
    to_row = _described_row if cli.output_format == "table" else dead_letter_row
    cli.rows([to_row(record) for record in records], LIST_COLUMNS, empty="no dead letters")
    encrypted = [record.id for record in records if record.run and PLACEHOLDER in record.reason]
    if encrypted and cli.output_format == "table":
        cli.echo(f"{_ENCRYPTED_NOTE}, or read one with `orderwright dlq show {encrypted[0]}`")
    if unpaid:
        cli.echo(
            "note: some orders have shipped but are unpaid; list them with `orderwright orders list --payment unpaid`"
        )
    if total > len(records):
        cli.echo(
            f"{len(records)} of {total} dead letters shown; pass --before {records[-1].id} for the next page, "
            "or run `dlq groups` for an overview"
        )


@command(app, "groups", data=True)
def groups(
    cli: Cli,
    terms: FilterTerms = None,
    limit: Annotated[int, typer.Option(help="maximum number of dead letter groups to show", min=1)] = 50,
) -> None:
    """Count dead letters by error class, error message (ignoring IDs and numbers), and step or queue."""
    with cli.runtime() as runtime:
        search = runtime.queries.dead_letter.search(personal_data=cli.settings.show_personal_data)
        records = search.groups(build_filter(cli, runtime, terms), limit=limit)
    rows = [{**asdict(entry), "where": entry.place} for entry in records]
    cli.rows(rows, GROUP_COLUMNS, empty="no dead letters")
    if records and cli.output_format == "table":
        cli.echo(f"to list the dead letters in a group: `orderwright dlq list group={records[0].group}`")
        if any(PLACEHOLDER in entry.example for entry in records):
            cli.echo(_ENCRYPTED_NOTE)


@command(app, "show", data=True)
def show(cli: Cli, letter_id: DeadLetterId) -> None:
    """Show a dead letter's error, its history and a preview of a retry."""
    with cli.runtime() as runtime:
        detail = runtime.queries.dead_letter.get(letter_id, personal_data=True)
    record, retry_preview, advice = detail.record, detail.retry, detail.advice
    history = [entry._asdict() for entry in detail.history]
    fields = {
        **dead_letter_row(record),
        **_message_fields(record),
        "retry_would": asdict(retry_preview),
        "retry_result": detail.retry_result,
        "history": history,
        "advice": advice,
    }
    if cli.output_format != "table":
        cli.object(fields)
        return
    cli.object(_described_row(record) | _message_fields(record))
    if record.state in {"open", "discarded"}:
        print("\nRETRY PREVIEW")
        cli.object({key: value for key, value in asdict(retry_preview).items() if value not in ("", (), None)})
    elif detail.retry_result:
        print(f"\nRETRY\n{detail.retry_result}")
    if history:
        print("\nHISTORY")
        cli.rows(history, ["at", "type", "by", "note"])
    if advice:
        print(f"\nWHAT TO DO\n{advice}")


@command(app, "export")
def export(
    cli: Cli,
    terms: FilterTerms = None,
    limit: Annotated[int | None, typer.Option(help="maximum number of dead letters", min=1)] = None,
) -> None:
    """Export dead letters as JSON Lines with base64 bodies. The output may contain customer names and addresses."""
    cli.echo("note: message bodies and headers may contain personal data; store the export securely")
    count = 0
    with cli.runtime() as runtime:
        manager = runtime.dead_letter_manager()
        for record in iter_dead_letters(manager, build_filter(cli, runtime, terms), limit, 0, oldest=True):
            [full_record] = manager.dead_letters.get([record.id])
            print(to_json({**dead_letter_row(full_record), **_message_fields(full_record, encoded=True)}))
            count += 1
    cli.echo(counted(count, "dead letter"))


def build_filter(cli: Cli, runtime: "Runtime", terms: list[str] | None, *, discarded: bool = False) -> "Filter":
    """Parse filter terms. Unless they specify a state, match the open dead letters, or the discarded ones."""
    from orderwright.application.pipeline.dead_letters.filters import BadFilter, parse_filter
    from orderwright.application.pipeline.ports.dead_letters import DeadLetterState

    state = DeadLetterState.DISCARDED if discarded else DeadLetterState.OPEN
    try:
        criteria = parse_filter(" ".join(terms or []), now=datetime.now(UTC), state=state, zone=cli.settings.zone)
    except BadFilter as error:
        raise Usage(str(error)) from None
    criteria, unsearched = runtime.queries.dead_letter.search(personal_data=True).select(criteria)
    if unsearched:
        cli.echo(
            f"note: the filter omits {counted(unsearched, 'dead letter')} with an encrypted error; searching those "
            "requires the master key and a database login that may read the customers' keys"
        )
    return criteria


def iter_dead_letters(
    manager: "DeadLetterManager",
    criteria: "Filter",
    limit: int | None,
    after: int,
    *,
    oldest: bool = False,
    decrypt: Callable[[Sequence["DeadLetterRecord"]], list["DeadLetterRecord"]] = list,
) -> Iterator["DeadLetterRecord"]:
    """Yield matching dead letters, fetching one page at a time to bound memory use."""
    remaining = limit
    while remaining is None or remaining > 0:
        page = manager.page(criteria, after=after, limit=min(PAGE_SIZE, remaining or PAGE_SIZE), newest=not oldest)
        yield from decrypt(page)
        if len(page) < min(PAGE_SIZE, remaining or PAGE_SIZE):
            return
        after = page[-1].id
        remaining = remaining if remaining is None else remaining - len(page)


def _described_row(record: "DeadLetterRecord") -> dict[str, Any]:
    """Convert a dead letter to a table row, which also says what its job does."""
    return {"id": record.id, "job": record.run and describe_job(None, record.run)} | dead_letter_row(record)


def dead_letter_row(record: "DeadLetterRecord") -> dict[str, Any]:
    """Convert a dead letter to an output row, without its body."""
    job = record.run
    return {
        "id": record.id,
        "state": record.state.value,
        "kind": record.kind,
        "where": record.location,
        "order_id": decode_id(job.order_id) if job else None,
        "step": job.step.value if job else None,
        "part": job.part if job else None,
        "ordinal": job.ordinal if job else None,
        "attempts": record.attempts,
        "deaths": record.deaths,
        "reason": record.reason,
        "cause": record.cause,
        "group": record.group,
        "origin": record.origin,
        "size": record.size,
        "first_tried_at": record.first_tried_at,
        "first_died_at": record.first_died_at,
        "died_at": record.died_at,
        "original_of": record.original_of,
        "noted_by": record.noted_by,
        "noted_at": record.noted_at,
        "noted_reason": record.noted_reason,
    }


def _message_fields(record: "DeadLetterRecord", *, encoded: bool = False) -> dict[str, Any]:
    if record.run is not None:
        return {}
    body = record.body or b""
    metadata = {"message_id": record.message_id, "sha256": record.sha256, "headers": dict(record.headers)}
    if encoded:
        return {**metadata, "body_base64": base64.b64encode(body).decode(), "body_is_whole": record.has_full_body}
    return {**metadata, "body": body[:BODY_PREVIEW_BYTES].decode("utf-8", "backslashreplace")}
