"""`orderwright replay`: rebuild or verify read models from the event log."""

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

import typer

from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command import Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED, INTERRUPTED, PARTIAL
from orderwright.entrypoints.cli.progress import progress
from orderwright.entrypoints.cli.signals import stopping

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Projections


@command(app, "replay", data=True)
def replay(
    cli: Cli,
    names: Annotated[list[str] | None, typer.Argument(help="projection names (default: all)", metavar="NAME")] = None,
    *,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="show what would be rebuilt")] = False,
    verify: Annotated[
        bool, typer.Option("--verify", help="compare read models with the events, without rebuilding")
    ] = False,
) -> int:
    """Rebuild read models in shadow tables, and switch to them once they have caught up.

    Readers see no change until the switch. A replay repeats no side effects, such as payments or emails.
    """
    with cli.runtime() as runtime:
        projections = runtime.maintenance.projections()
        if dry_run:
            return _dry_run(cli, projections, names)
        return _verify(cli, projections, names) if verify else _replay(cli, projections, names)


def _dry_run(cli: Cli, projections: "Projections", names: list[str] | None) -> int:
    cli.rows(
        [asdict(projection) for projection in projections.status(names)],
        ["name", "position", "head", "state", "rebuilds"],
    )
    cli.echo("dry run: a replay would rebuild these read models from all events")
    return 0


def _verify(cli: Cli, projections: "Projections", names: list[str] | None) -> int:
    with progress("verifying read models") as show:
        differences = projections.verify(names, on_progress=show)
    rows = [asdict(difference) for difference in differences]
    cli.rows(rows, ["projection", "table", "side", "row"], empty="all rows match the events")
    return FAILED if differences else 0


def _replay(cli: Cli, projections: "Projections", names: list[str] | None) -> int:
    with stopping() as stopper, progress("replaying events") as show:
        outcomes = projections.replay(names, on_progress=show, stopping=stopper.is_set).run()
    if outcomes is None:
        cli.echo("interrupted: nothing was switched, the old read models are in place")
        return INTERRUPTED
    cli.rows([asdict(projection) for projection in outcomes], ["name", "position", "rows", "reason"])
    failed = [projection for projection in outcomes if projection.reason]
    return 0 if not failed else (FAILED if len(failed) == len(outcomes) else PARTIAL)
