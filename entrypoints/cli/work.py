"""`orderwright work`: the work list, which follows from the events."""

from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.domain.keys import decode_id
from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED
from orderwright.entrypoints.cli.ids import parse_id
from orderwright.entrypoints.cli.progress import progress

if TYPE_CHECKING:
    from orderwright.domain.process.runs import RunRow

app = group("jobs", "The work list: what is wanted, due, running or dead.")

COLUMNS = ["order_id", "step", "part", "ordinal", "state", "attempts", "due_at", "last_error"]


@command(app, "list", data=True)
def list_runs(
    cli: Cli,
    order: Annotated[str | None, typer.Option(help="only of this order")] = None,
    state: Annotated[str | None, typer.Option(help="only ready, running or dead")] = None,
    limit: Annotated[int, typer.Option(help="at most so many", min=1)] = 200,
) -> None:
    """List runs."""
    with cli.runtime() as runtime:
        runs = runtime.queries.jobs.find(order_id=parse_id(order, "--order") if order else None, state=state)
    cli.rows([run_row(run) for run in runs[:limit]], COLUMNS, empty="nothing is wanted")
    if len(runs) > limit:
        cli.say(f"{limit} of {len(runs)}; --limit shows more")


def run_row(run: "RunRow") -> dict[str, Any]:
    """A run as plain data."""
    key = run.key
    identity = {"order_id": decode_id(key.order_id), "step": key.step.value, "part": key.part, "ordinal": key.ordinal}
    return {**identity, **{name: value for name, value in run._asdict().items() if name != "key"}}


@command(app, "rebuild", data=True)
def rebuild(cli: Cli) -> None:
    """Derive every run from the events and insert what is missing; safe while everything runs."""
    from dataclasses import asdict

    with cli.runtime() as runtime, progress("reading events") as show:
        done = runtime.maintenance.rebuild_job_queue(show)
    cli.object(asdict(done))


@command(app, "audit", data=True)
def audit(cli: Cli) -> int:
    """List open orders that nothing will ever move; exit code 1 if there are any."""
    from dataclasses import asdict

    with cli.runtime() as runtime, progress("reading events") as show:
        found = runtime.queries.jobs.stuck_orders(show)
    rows = [asdict(one) for one in found]
    cli.rows(rows, ["order_id", "why"], empty="every open order has something that moves it")
    return FAILED if found else 0
