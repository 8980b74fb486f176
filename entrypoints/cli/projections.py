"""`orderwright projections`: show read model lag and change partition counts."""

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.entrypoints.cli.app import group
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Projections

app = group("projections", "Show read model lag and change partition counts.")

COLUMNS = ["name", "state", "partitions", "wanted", "position", "head", "lag_events", "lag_s", "reason"]
POLL_INTERVAL_S = 0.1
Names = Annotated[list[str] | None, typer.Argument(help="projection names (default: all)", metavar="NAME")]


@command(app, "status", data=True)
def status(cli: Cli, names: Names = None) -> None:
    """Show the position and lag of each read model's slowest partition."""
    with cli.runtime() as runtime:
        rows = [
            asdict(projection) | {"lag_s": round(projection.lag_s, 1)}
            for projection in runtime.queries.projection_status(names)
        ]
    cli.rows(rows, COLUMNS)


@command(app, "partition", data=True)
def partition(
    cli: Cli,
    partitions: Annotated[int, typer.Argument(min=1, max=64, help="new number of partitions")],
    names: Names = None,
    *,
    wait_s: Annotated[float, typer.Option("--wait", min=0, max=3600, help="seconds to wait for completion")] = 0.0,
) -> int:
    """Change the number of partitions that projectors share, without downtime.

    All partitions must first reach a common position (the barrier), so lagging projectors delay the change. The command
    is safe to repeat. Requesting the current number cancels a pending change.
    """
    with cli.runtime() as runtime:
        projections = runtime.maintenance.projections()
        requests = projections.partition(partitions, names)
        done = all(projection.done for projection in requests) or _wait_for_repartition(projections, names, wait_s)
        rows = [asdict(projection) for projection in projections.status(names)]
    cli.rows(rows, ["name", "state", "partitions", "wanted", "position", "barrier"])
    if done:
        return 0
    cli.echo("the change takes effect once the projectors have advanced every partition to the same event")
    for row in rows:
        if row["wanted"] and row["state"] == "stopped":
            cli.echo(f"{row['name']} has a stopped partition, which blocks repartitioning: {row['reason']}")
            cli.echo(
                f"fix the error, or cancel with: orderwright projections partition {row['partitions']} {row['name']}"
            )
    return FAILED if wait_s else 0


def _wait_for_repartition(projections: "Projections", names: list[str] | None, wait_s: float) -> bool:
    from time import monotonic, sleep

    deadline = monotonic() + wait_s
    while monotonic() < deadline:
        if all(projection.wanted is None for projection in projections.status(names)):
            return True
        sleep(POLL_INTERVAL_S)
    return False
