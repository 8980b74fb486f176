"""`orderwright steps`: list the unfinished custom steps, and complete, skip or retry one."""

import json
from dataclasses import asdict
from itertools import islice
from typing import Annotated, Any

import typer

from orderwright.entrypoints.cli.arguments import OrderId, checked_id, parse_note
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.write_commands import WRITE_OPTIONS, execute

app = group("steps", "List, complete, skip and retry the custom steps of orders.")

Name = Annotated[str, typer.Argument(metavar="NAME", help="the step's name")]
Parcel = Annotated[
    int | None, typer.Option(help="the parcel's number, for a step before dispatch of an order with several", min=1)
]
COLUMNS = ["order_id", "name", "parcel", "status", "started_at", "deadline", "reason"]


@command(app, "list", data=True)
def list_steps(
    cli: Cli,
    *,
    name: Annotated[str | None, typer.Argument(metavar="NAME", help="list only this step")] = None,
    include_planned: Annotated[bool, typer.Option("--all", help="also list the steps that have not started")] = False,
    limit: Annotated[int, typer.Option(help="maximum number of steps to list", min=1)] = 100,
) -> None:
    """List the custom steps that have started and are not finished, by order ID."""
    with cli.runtime() as runtime:
        steps = (step for step in runtime.queries.unfinished_steps() if name in {None, step.name})
        found = list(islice((step for step in steps if include_planned or step.status != "planned"), limit + 1))
    cli.rows([asdict(step) for step in found[:limit]], COLUMNS, empty="no order waits for a custom step")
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
    from orderwright.application.custom_steps.commands import CompleteStep

    request = CompleteStep(
        checked_id(order_id), name=name, parcel=parcel, data=_parse_data(data), refused=refused, step_key=step_key
    )
    return execute(cli, request)


@command(app, "skip", options=WRITE_OPTIONS)
def skip(
    cli: Cli,
    *,
    order_id: OrderId,
    name: Name,
    reason: Annotated[str, typer.Option("--reason", "--note", help="an explanation, stored in the order's history")],
    parcel: Parcel = None,
) -> int:
    """Let an order continue without a custom step, or without the step's failing undo."""
    from orderwright.application.custom_steps.commands import SkipStep

    return execute(cli, SkipStep(checked_id(order_id), name=name, parcel=parcel, note=parse_note(reason, "--reason")))


@command(app, "retry", options=WRITE_OPTIONS)
def retry(cli: Cli, *, order_id: OrderId, name: Name, parcel: Parcel = None) -> int:
    """Undo a step that was refused or timed out, and run it again with a new key. For errors, use `dlq retry`."""
    from orderwright.application.custom_steps.commands import RetryStep

    return execute(cli, RetryStep(checked_id(order_id), name=name, parcel=parcel))


def _parse_data(text: str | None) -> Any:  # noqa: ANN401 - the command validates it
    try:
        return None if text is None else json.loads(text)
    except (ValueError, RecursionError) as error:
        raise Usage(f"""--data: expected a JSON object, such as '{{"number": "SO-17"}}' ({error})""") from None
