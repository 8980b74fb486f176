"""`orderwright replay`: rebuild or verify read models from the event log."""

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from orderwright.entrypoints.cli.app import app
from orderwright.entrypoints.cli.command_decorator import Cli, command
from orderwright.entrypoints.cli.exit_codes import FAILED, INTERRUPTED, PARTIAL, Usage
from orderwright.entrypoints.cli.progress import progress
from orderwright.entrypoints.cli.signals import stopping

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime
    from orderwright.entrypoints.bootstrap.projections import Projections


@command(app, "replay", data=True)
def replay(
    cli: Cli,
    names: Annotated[list[str] | None, typer.Argument(help="projection names (default: all)", metavar="NAME")] = None,
    *,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="list the read models that would be rebuilt, without changing them")
    ] = False,
    verify: Annotated[
        bool, typer.Option("--verify", help="compare read models with the events, without rebuilding")
    ] = False,
    no_switch: Annotated[
        bool,
        typer.Option(
            "--no-switch",
            help="build new projection tables, but keep serving queries from the old tables; you can then compare "
            "the tables with `projections diff` and activate the new ones with `projections switch`",
        ),
    ] = False,
    restart: Annotated[
        bool,
        typer.Option(
            "--restart", help="start the rebuild from the first event instead of resuming an unfinished rebuild"
        ),
    ] = False,
) -> int:
    """Rebuild read models from the event log in new tables, and switch queries to those tables when they are ready.

    Readers see no change until the switch. A replay repeats no side effects, such as payments or emails. An
    interrupted replay resumes where it stopped, unless the projection's source file has changed. If only a module that
    it imports has changed, pass --restart.
    """
    if verify and (no_switch or restart):
        raise Usage(
            "--verify cannot be combined with --no-switch or --restart, because --verify does not rebuild anything"
        )
    with cli.runtime() as runtime:
        projections = runtime.maintenance.projections()
        if dry_run:
            lines = projections.status(names, configured=projections.configured_names())
            cli.rows(map(asdict, lines), ["name", "position", "head", "state", "rebuilds"])
            cli.echo("dry run: a replay would rebuild these read models from all events")
            return 0
        if verify:
            return _verify(cli, projections, names)
        return run_replay(cli, runtime, names, resume="never" if restart else "if_possible", build_only=no_switch)


def _verify(cli: Cli, projections: "Projections", names: list[str] | None) -> int:
    with progress("verifying read models") as show:
        differences = projections.verify(names, on_progress=show)
    rows = [asdict(difference) for difference in differences]
    if cli.output_format == "table":
        rows = [row | {"side": "expected"} if row["side"] == "folded" else row for row in rows]
    cli.rows(rows, ["projection", "table", "side", "row"], empty="all rows match the events")
    return FAILED if differences else 0


def run_replay(
    cli: Cli,
    runtime: "Runtime",
    names: list[str] | None,
    *,
    resume: Literal["if_possible", "never", "required"],
    build_only: bool = False,
) -> int:
    """Run the replay, print each projection's outcome and the next step, and return the exit code."""
    projections = runtime.maintenance.projections()
    before = {line.name: line.version for line in projections.status()}
    with stopping() as stopper, progress("replaying events") as show:
        outcomes = projections.replay(
            names, on_progress=show, stopping=stopper.is_set, resume=resume, build_only=build_only
        ).run()
    if outcomes is None:
        cli.echo("interrupted: queries still use the old read models; repeat the command to resume")
        return INTERRUPTED
    cli.rows(map(asdict, outcomes), ["name", "position", "rows", "reason", "version", "resumed_from"])
    for outcome in outcomes:
        name = outcome.name
        if outcome.reason:
            cli.echo(outcome.traceback or outcome.reason)
        elif build_only:
            cli.echo(f"next: `orderwright projections diff {name}`, then `orderwright projections switch {name}`")
        elif before.get(name) not in {None, outcome.version}:
            cli.echo(
                f"projection {name} is now version {outcome.version}: restart any projector that runs another "
                "version of this projection"
            )
        if not outcome.reason and before.get(name) == outcome.version and name in projections.configured_names():
            cli.echo(
                f"warning: {name} is still version {outcome.version}. If you changed this projection's code, a "
                "running projector still uses the old code and may write wrong rows. In that case, increase the "
                f"projection's `version`, run `orderwright replay {name}` again, and restart the projector"
            )
    if not build_only:
        warn_if_unassigned(cli, runtime, [outcome.name for outcome in outcomes if not outcome.reason])
    failed = [projection for projection in outcomes if projection.reason]
    return 0 if not failed else (FAILED if len(failed) == len(outcomes) else PARTIAL)


def warn_if_unassigned(cli: Cli, runtime: "Runtime", names: list[str] | None) -> None:
    """Warn about each named custom projection that no projector updates."""
    from orderwright.application.projections.catalog import NO_PROJECTOR, RESTART_ADVICE, unassigned

    projections = runtime.maintenance.projections()
    lines = projections.status(names, configured=projections.configured_names())
    for name in unassigned(lines, runtime.coordination.held):
        cli.echo(f"warning: {name} is not being updated, because {NO_PROJECTOR}: {RESTART_ADVICE}")
