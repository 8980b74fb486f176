"""`orderwright steps`: list the unfinished custom steps, complete one, and add, repeat, skip or retry one or many."""

import json
from itertools import islice
from typing import Annotated, Any

import typer

from orderwright.entrypoints.cli.arguments import OrderId, checked_id, parse_note, required_reason
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.step_selection import BulkAction, Target, configured_step, execute_matching
from orderwright.entrypoints.cli.write_commands import WRITE_OPTIONS, execute

app = group(
    "steps",
    """List, complete, add, repeat, skip and retry the custom steps of orders.

    With --all-matching, `add`, `repeat`, `skip` and `retry` change the open orders that match every filter. The last
    three then need --key. With the same key, you can run an interrupted command again, and it changes no step twice.

    \b
    step=erp            the step's name (required)
    order=A-1,A-2       the order ID; a comma means "or", and `~` means "contains"
    status=failed       the step's status; each command's help gives the default
    since=2h until=30m  when the step started or, if it has not, when the order
                        was placed, as an age or a date and time

    Use `!=` to exclude an order or a status.
    """,
)

Name = Annotated[str, typer.Argument(metavar="NAME", help="the step's name")]
Parcel = Annotated[
    int | None, typer.Option(help="the parcel's number, for a step before dispatch of an order with several", min=1)
]
Reason = Annotated[str, typer.Option(help="an explanation, stored in the order's history")]
COLUMNS = ["order_id", "name", "parcel", "status", "started_at", "deadline", "reason"]


@command(app, "list", data=True)
def list_steps(
    cli: Cli,
    *,
    name: Annotated[str | None, typer.Argument(metavar="NAME", help="list only this step")] = None,
    include_planned: Annotated[bool, typer.Option("--all", help="also list the steps that have not started")] = False,
    limit: Annotated[int, typer.Option(help="maximum number of steps to list", min=1)] = 100,
) -> None:
    """List the custom steps that have started and are not finished, by order ID.

    The status `failed` or `undo_failed` means that the call is a dead letter.
    """
    with cli.runtime() as runtime:
        steps = (step for step in runtime.queries.unfinished_step_rows() if name in {None, step["name"]})
        found = list(islice((step for step in steps if include_planned or step["status"] != "planned"), limit + 1))
    cli.rows(found[:limit], COLUMNS, empty="no order waits for a custom step")
    if len(found) > limit:
        cli.echo("more steps are unfinished; raise --limit to list them")


@command(app, "complete", options=WRITE_OPTIONS)
def complete(  # noqa: PLR0913 - one argument per option
    cli: Cli,
    *,
    order_id: OrderId,
    name: Name,
    parcel: Parcel = None,
    data: Annotated[str | None, typer.Option(help="a JSON object for the step's undo and for later steps")] = None,
    refused: Annotated[
        str | None, typer.Option(metavar="REASON", help="report that the step failed; the order then needs attention")
    ] = None,
    step_key: Annotated[
        str | None, typer.Option(help="the key that the step's code received; a report for an earlier run is too late")
    ] = None,
) -> int:
    """End the wait of a custom step. The report may arrive before the step starts, or twice."""
    from orderwright.application.back_office.custom_steps.commands import CompleteStep

    request = CompleteStep(
        checked_id(order_id), name=name, parcel=parcel, data=_parse_data(data), refused=refused, step_key=step_key
    )
    return execute(cli, request)


@command(app, "add", options=WRITE_OPTIONS, example="steps add --all-matching step=erp --reason 'new ERP' --dry-run")
def add(cli: Cli, target: Target, *, reason: Reason) -> int:
    """Add a step of the setting custom_steps to open orders that its `when` selects and that have not passed its point.

    An order's unshipped parcels then wait for the step, even if they are being picked.
    """
    from orderwright.application.back_office.custom_steps.commands import AddStep

    if target.all_matching:
        action = BulkAction(verb="add", participle="added", statuses=("missing",))
        return execute_matching(cli, action, target, reason=reason)
    order_id, name = target.single()
    return execute(cli, AddStep(order_id, step=configured_step(cli, name), note=required_reason(reason)))


@command(app, "repeat", options=WRITE_OPTIONS)
def repeat(cli: Cli, target: Target, *, reason: Reason, parcel: Parcel = None) -> int:
    """Undo a finished step of an open order, and run it again with a new key. Unshipped parcels wait for it.

    --all-matching selects the status done, and skipped only if you name it.
    """
    from orderwright.application.back_office.custom_steps.commands import RepeatStep

    if target.all_matching:
        action = BulkAction(
            verb="repeat", participle="repeated", kind=RepeatStep, statuses=("done",), on_request=("skipped",)
        )
        return execute_matching(cli, action, target, reason=reason, parcel=parcel)
    order_id, name = target.single()
    return execute(cli, RepeatStep(order_id, name=name, parcel=parcel, note=required_reason(reason)))


@command(app, "skip", options=WRITE_OPTIONS)
def skip(cli: Cli, target: Target, *, reason: Reason, parcel: Parcel = None) -> int:
    """Let an order continue without a custom step, or without the step's failing undo.

    --all-matching selects the statuses running, waiting, failed and timed_out. It selects refused, planned, undoing and
    undo_failed only if you name them.
    """
    from orderwright.application.back_office.custom_steps.commands import SkipStep

    if target.all_matching:
        action = BulkAction(
            verb="skip",
            participle="skipped",
            kind=SkipStep,
            statuses=("running", "waiting", "failed", "timed_out"),
            on_request=("refused", "planned", "undoing", "undo_failed"),
        )
        return execute_matching(cli, action, target, reason=reason, parcel=parcel)
    order_id, name = target.single()
    return execute(cli, SkipStep(order_id, name=name, parcel=parcel, note=parse_note(reason, "--reason")))


@command(app, "retry", options=WRITE_OPTIONS)
def retry(cli: Cli, target: Target, *, reason: Reason = "", parcel: Parcel = None) -> int:
    """Undo a step that was refused or timed out, and run it again with a new key. For errors, use `dlq retry`.

    --all-matching selects the statuses refused and timed_out, and needs --reason.
    """
    from orderwright.application.back_office.custom_steps.commands import RetryStep

    if target.all_matching:
        action = BulkAction(verb="retry", participle="retried", kind=RetryStep, statuses=("refused", "timed_out"))
        return execute_matching(cli, action, target, reason=reason, parcel=parcel)
    order_id, name = target.single()
    return execute(cli, RetryStep(order_id, name=name, parcel=parcel, note=parse_note(reason, "--reason")))


def _parse_data(text: str | None) -> Any:  # noqa: ANN401 - the command validates it
    try:
        return None if text is None else json.loads(text)
    except (ValueError, RecursionError) as error:
        raise Usage(f"""--data: expected a JSON object, such as '{{"number": "SO-17"}}' ({error})""") from None
