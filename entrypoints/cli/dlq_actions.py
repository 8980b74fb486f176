"""`orderwright dlq retry|discard|restore|edit|resolve`: operator actions on dead letters.

Each action requires a reason and is stored as an event.

`retry`, `discard` and `restore` act on many dead letters, which the user selects either by ID or by a filter with
`--all-matching`. The command shows its progress, and `--rate` limits its speed. On Ctrl-C, the command stops cleanly.
It then prints how many dead letters it processed and how to resume.
"""

import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.application.pipeline.queries.display_formatting import counted
from orderwright.entrypoints.cli.arguments import current_operator
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.dlq_inspection import (
    FILTER_HELP,
    DeadLetterId,
    app,
    build_filter,
    dead_letter_row,
    iter_dead_letters,
)
from orderwright.entrypoints.cli.exit_codes import FAILED, INTERRUPTED, OK, PARTIAL, REFUSED, Usage
from orderwright.entrypoints.cli.output import cell, progress
from orderwright.entrypoints.cli.signals import stopping
from orderwright.entrypoints.cli.write_commands import DryRun, Yes, confirm

if TYPE_CHECKING:
    from orderwright.application.pipeline.dead_letters import DeadLetterManager, Outcome, RedriveProgress
    from orderwright.application.pipeline.dead_letters.decisions import Operator

PREVIEW_COLUMNS = ["letter", "subject", "would_run", "outlook", "request", "key", "inquires_first", "wants"]
MAX_SHOWN = 20
_MAX_BODY_BYTES = 4 * 1024 * 1024

Reason = Annotated[
    str, typer.Option("--reason", help="an explanation, stored with the change (required)", show_default=False)
]


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkOptions:
    """The command-line options of a bulk action. An invalid rate raises `Usage`."""

    selection: Annotated[
        list[str] | None,
        typer.Argument(metavar="ID... | FILTER...", help=f"dead letter IDs or, with --all-matching, {FILTER_HELP}"),
    ] = None
    reason: Reason = ""
    all_matching: Annotated[
        bool, typer.Option("--all-matching", help="select dead letters by filter instead of by ID")
    ] = False
    limit: Annotated[
        int | None,
        typer.Option(help="with --all-matching: maximum number of dead letters to process", min=1),
    ] = None
    rate: Annotated[str | None, typer.Option(help="with --all-matching: rate limit, such as 50/s or 600/min")] = None
    dry_run: DryRun = False
    yes: Yes = False

    def __post_init__(self) -> None:
        parse_rate(self.rate)

    def ids(self) -> list[int]:
        """Parse the selection as dead letter IDs. Raises `Usage` if there are none or one is invalid."""
        if not self.selection:
            raise Usage("specify dead letter IDs, or a filter with --all-matching")
        for text in self.selection:
            if not (text.isascii() and text.isdecimal() and len(text) <= 15):
                raise Usage(f"{cell(text)[:40]!r} is not a dead letter ID; to use a filter, add --all-matching")
        return [int(text) for text in self.selection]

    def command(self, verb: str, processed: int) -> str:
        """Return the shell command that resumes an interrupted action.

        `processed` excludes skipped dead letters, because they still match and count toward the new limit.
        """
        arguments = ["orderwright", "dlq", verb, "--all-matching", *(self.selection or ()), "--reason", self.reason]
        arguments += ["--rate", self.rate] if self.rate else []
        arguments += ["--limit", str(self.limit - processed)] if self.limit else []
        return shlex.join(arguments)


@dataclass(frozen=True, slots=True)
class _Action:
    """A decision that applies to many dead letters. The command uses `verb` only in its output."""

    verb: str
    apply: Callable[["DeadLetterManager", Sequence[int], "Operator"], "list[Outcome]"]
    selects_discarded: bool = False


@command(
    app, "retry", data=True, example="dlq retry --all-matching reason~timeout --reason 'outage resolved' --dry-run"
)
def retry(cli: Cli, options: BulkOptions) -> int:
    """Retry dead letters: requeue failed jobs, and republish messages to their original queues.

    To rebuild read models from the event log, use `replay`.
    """
    if options.dry_run:
        return _preview_retry(cli, options)
    action = _Action("retry", lambda manager, ids, operator: manager.retry(ids, operator))
    return _apply_action(cli, action, options)


@command(app, "discard", data=True)
def discard(cli: Cli, options: BulkOptions) -> int:
    """Mark dead letters as discarded. They are retained, and `dlq restore` reopens them."""
    action = _Action("discard", lambda manager, ids, operator: manager.discard(ids, operator))
    return _apply_action(cli, action, options)


@command(app, "restore", data=True)
def restore(cli: Cli, options: BulkOptions) -> int:
    """Reopen discarded dead letters."""
    action = _Action("restore", lambda manager, ids, operator: manager.restore(ids, operator), selects_discarded=True)
    return _apply_action(cli, action, options)


@command(app, "resolve")
def resolve(
    cli: Cli,
    *,
    dead_letter_id: DeadLetterId,
    happened: Annotated[
        bool | None,
        typer.Option(
            "--happened/--did-not-happen",
            help="whether the external service performed the operation",
        ),
    ] = None,
    reference: Annotated[
        str,
        typer.Option(
            help="ID that the external service gave the operation, such as a payment ID; required with --happened"
        ),
    ] = "",
    captured: Annotated[
        bool,
        typer.Option(
            "--captured",
            help="when resolving a payment authorization, record that the gateway also captured the payment",
        ),
    ] = False,
    reason: Reason = "",
) -> int:
    """Record whether an external service call with an unknown outcome took effect. Check with the service first."""
    if happened is None:
        raise Usage("specify either --happened with --reference, or --did-not-happen")
    if not happened and (captured or reference.strip() not in {"", "lost", "returned"}):
        raise Usage(
            "--did-not-happen allows no --captured, and no --reference except `lost` or `returned` for a parcel"
        )
    operator = current_operator(cli, reason)
    with cli.runtime() as runtime:
        outcome = runtime.dead_letter_manager().resolve(dead_letter_id, happened, reference, operator, taken=captured)
    cli.echo(f"dead letter {dead_letter_id}: {cell(outcome.message)}")
    return OK if outcome.done else REFUSED


@command(app, "edit")
def edit(
    cli: Cli,
    *,
    dead_letter_id: DeadLetterId,
    file: Annotated[
        Path | None,
        typer.Option(help="file with the new message body; pass - to read standard input"),
    ] = None,
    reason: Reason = "",
    then_retry: Annotated[
        bool, typer.Option("--retry", help="retry the edited copy of the message immediately")
    ] = False,
) -> int:
    """Create an edited copy of a dead-lettered message, using $EDITOR, a file or standard input.

    The new body must be valid for its queue. The original is retained, and the copy links to it.
    """
    operator = current_operator(cli, reason)
    with cli.runtime() as runtime:
        manager = runtime.dead_letter_manager()
        body = _new_body(manager.get(dead_letter_id).body or b"", file)
        if body is None:
            cli.echo("nothing was changed")
            return OK
        copy_id = manager.edit(dead_letter_id, body, operator)
        cli.echo(f"dead letter {copy_id} is the edited copy of dead letter {dead_letter_id}")
        if not then_retry:
            cli.echo(f"to retry it: orderwright dlq retry {copy_id} --reason {shlex.quote(reason)}")
            return OK
        return _report_outcomes(cli, manager.retry([copy_id], operator))


def parse_rate(rate: str | None) -> float | None:
    """Convert `50/s`, `600/min` or `50` to a rate per second. Raises `Usage` if it is invalid."""
    if rate is None:
        return None
    number, _, unit = rate.partition("/")
    unit_seconds = {"": 1.0, "s": 1.0, "min": 60.0, "m": 60.0, "h": 3600.0}
    try:
        value = float(number) / unit_seconds[unit]
    except (ValueError, KeyError):
        value = 0.0
    if not 0.0001 <= value <= 100_000:
        raise Usage(f"--rate {cell(rate)[:40]!r}: expected a rate such as 50/s, 600/min or 100/h")
    return value


def _apply_action(cli: Cli, action: _Action, options: BulkOptions) -> int:
    """Apply or preview an action on the selected dead letters, and return the exit code."""
    from orderwright.application.pipeline.dead_letters import Redrive

    if options.dry_run:
        return _preview(cli, action, options)
    operator = current_operator(cli, options.reason)
    if not options.all_matching:
        if options.limit or options.rate:
            raise Usage("--limit and --rate require --all-matching")
        ids = options.ids()
        with cli.runtime() as runtime:
            return _report_outcomes(cli, action.apply(runtime.dead_letter_manager(), ids, operator))
    with cli.runtime() as runtime:
        criteria = build_filter(cli, runtime, options.selection, discarded=action.selects_discarded)
        manager = runtime.dead_letter_manager()
        total = manager.count(criteria)
        if not total:
            cli.echo("no dead letters match")
            return OK
        if not options.yes:
            count = min(total, options.limit or total)
            confirm(f"{action.verb} {counted(count, 'dead letter')}", answer=str(count), prompt="the number")
        with stopping() as stopper, progress(action.verb) as show:
            redrive = Redrive(
                source=manager,
                decide=lambda ids: action.apply(manager, ids, operator),
                wait=stopper.wait,
                rate=parse_rate(options.rate),
                limit=options.limit,
                on_progress=show,
            )
            tally = redrive.run(criteria, manager.now())
    return _report(cli, action.verb, options, tally)


def _report_outcomes(cli: Cli, outcomes: "Sequence[Outcome]") -> int:
    """Print the outcome for each dead letter and return the exit code."""
    for outcome in outcomes:
        cli.echo(f"dead letter {outcome.letter}: {cell(outcome.message)}")
    done = sum(outcome.done for outcome in outcomes)
    return OK if done == len(outcomes) else (PARTIAL if done else REFUSED)


def _preview_retry(cli: Cli, options: BulkOptions) -> int:
    with cli.runtime() as runtime:
        manager = runtime.dead_letter_manager()
        if options.all_matching:
            criteria = build_filter(cli, runtime, options.selection)
            records = iter_dead_letters(manager, criteria, options.limit or MAX_SHOWN, 0, oldest=True)
            ids = [record.id for record in records]
            total = manager.count(criteria)
        else:
            ids = options.ids()
            total = len(ids)
        previews = manager.dry_run(ids)
    cli.rows([asdict(preview) for preview in previews], PREVIEW_COLUMNS, empty="no dead letters match")
    cli.echo(f"dry run: showing {len(previews)} of {total} dead letters")
    return OK


def _new_body(old: bytes, file: Path | None) -> bytes | None:
    if file is not None:
        return sys.stdin.buffer.read(_MAX_BODY_BYTES) if str(file) == "-" else file.read_bytes()[:_MAX_BODY_BYTES]
    if not sys.stdin.isatty():
        raise Usage(
            "cannot open an editor without a terminal; use --file PATH to read the new message body from a file, "
            "or `--file -` to read standard input"
        )
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "message.json")
        path.write_bytes(old)
        editor = shlex.split(os.environ.get("VISUAL") or os.environ.get("EDITOR") or "vi")
        if subprocess.call([*editor, str(path)]) != 0:
            raise Usage(f"the editor {editor[0]} exited with an error; nothing was changed")
        new = path.read_bytes()
    return None if new == old else new


def _report(cli: Cli, verb: str, options: BulkOptions, tally: "RedriveProgress") -> int:
    for outcome in tally.refused[:MAX_SHOWN]:
        cli.echo(f"dead letter {outcome.letter}: {cell(outcome.message)}")
    if tally.not_done > MAX_SHOWN:
        cli.echo(f"... and {tally.not_done - MAX_SHOWN} more dead letters skipped")
    cli.echo(f"{verb}: {tally.done} of {counted(tally.total, 'dead letter')} processed, {tally.not_done} skipped")
    if tally.stopped:
        cli.echo(f"interrupted; to resume: {options.command(verb, tally.done)}")
        return INTERRUPTED
    if tally.not_done:
        return PARTIAL if tally.done else FAILED
    return OK


def _preview(cli: Cli, action: _Action, options: BulkOptions) -> int:
    with cli.runtime() as runtime:
        manager = runtime.dead_letter_manager()
        if not options.all_matching:
            records = manager.dead_letters.get(options.ids())
            total = len(records)
        else:
            criteria = build_filter(cli, runtime, options.selection, discarded=action.selects_discarded)
            total = min(manager.count(criteria), options.limit or 2**62)
            records = list(iter_dead_letters(manager, criteria, min(total, MAX_SHOWN) or 1, 0, oldest=True))
    cli.rows(
        [dead_letter_row(record) for record in records],
        ["id", "state", "where", "order_id", "reason"],
        empty="no dead letters match",
    )
    cli.echo(f"dry run: would {action.verb} {counted(total, 'dead letter')}")
    return OK
