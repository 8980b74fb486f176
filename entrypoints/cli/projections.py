"""`orderwright projections` and `orderwright replay`: monitor, manage and rebuild the read models."""

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated, Any, Literal

import typer

from orderwright.application.support.concurrency.waiting import wait_until
from orderwright.entrypoints.cli.app import app as root
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import FAILED, INTERRUPTED, PARTIAL, Usage
from orderwright.entrypoints.cli.output import progress
from orderwright.entrypoints.cli.signals import stopping

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime
    from orderwright.entrypoints.bootstrap.projections import Projections

app = group("projections", "Monitor and manage the projections that build read models from events.")

COLUMNS = ["name", "state", "partitions", "wanted", "position", "head", "lag_events", "lag_s", "reason", "version"]
REPLAY_COLUMNS = ["name", "position", "rows", "reason", "version", "resumed_from"]
POLL_INTERVAL_S = 0.1
BUILD_MESSAGES = {
    "running": "is at event log position {position}",
    "failed": "failed after event log position {position}. Run `orderwright replay {name}` to see the error, and "
    "again when you have fixed it",
    "idle": "is not running: its replay ended at event log position {position} without switching the tables. To "
    "finish the rebuild and switch them, run `orderwright replay {name}`",
}
Names = Annotated[list[str] | None, typer.Argument(help="projection names (default: all)", metavar="NAME")]
Name = Annotated[str, typer.Argument(help="projection name")]


@command(app, "status", data=True)
def status(cli: Cli, names: Names = None) -> None:
    """Show each projection's version, position and lag, and the event and traceback if it has stopped.

    All events up to `position` are applied. The state is `running` in normal operation, and `rebuilding` while `replay`
    builds a replacement. It is `repartitioning` while the partitions advance to `barrier`, where their number changes
    to `wanted`. It is `stopped` if an event cannot be applied or the code has the wrong version (see `reason`); the
    other partitions continue.
    """
    from orderwright.application.pipeline.projections.catalog import NO_PROJECTOR, advise_on_unassigned, unassigned

    with cli.runtime() as runtime:
        projections = runtime.maintenance.projections()
        lines = projections.status(names, configured=projections.configured_names())
        without_projector = unassigned(lines, runtime.coordination.held)
        builds = {line.name: projections.build_state(line.name) for line in lines if line.build_version}
    rows = [asdict(line) | {"lag_s": round(line.lag_s, 1)} for line in lines]
    for row in rows:
        if row["name"] in without_projector and row["state"] == "running":
            row["reason"] = NO_PROJECTOR
            row["state"] = "no projector" if cli.output_format == "table" else "running"
    cli.rows(rows, COLUMNS)
    for line in lines if cli.output_format == "table" else ():
        if line.version is None:
            cli.echo(f"projection {line.name} has no tables yet: run `orderwright replay {line.name}`")
        if line.name in without_projector:
            cli.echo(f"projection {line.name} is not being updated: {advise_on_unassigned(line.name)}")
        if line.build_version:
            message = BUILD_MESSAGES[builds[line.name]].format(name=line.name, position=line.build_position)
            cli.echo(f"{line.name}: the rebuild for version {line.build_version} {message}")
        if line.state == "stopped":
            cli.echo(f"{line.name} stopped: {line.reason}\n{line.traceback}".rstrip())


@command(app, "wait")
def wait(
    cli: Cli,
    names: Names = None,
    *,
    position: Annotated[
        int | None,
        typer.Option(
            min=0, help="wait until the projections reach this event log position (default: the newest event)"
        ),
    ] = None,
    timeout: Annotated[
        float, typer.Option(min=0, max=86_400, help="maximum number of seconds to wait for the projections")
    ] = 30.0,
) -> None:
    """Wait until projections have applied all events up to a position in the event log."""
    with cli.runtime() as runtime:
        projections = runtime.maintenance.projections()
        reached = projections.wait(names, position, timeout_s=timeout, configured=projections.configured_names())
        _warn_if_unassigned(cli, runtime, names)
        for line in projections.status(names, configured=projections.configured_names()):
            if line.state == "stopped":
                cli.echo(f"warning: {line.name} has stopped: {line.reason}")
    cli.echo(f"reached position {reached}")


@command(app, "diff", data=True)
def diff(
    cli: Cli,
    name: Name,
    limit: Annotated[int, typer.Option(min=0, max=10_000, help="number of differing rows to show per table")] = 20,
) -> None:
    """Compare the tables that `replay --no-switch` rebuilt with the tables in use, at the same event log position."""
    with cli.runtime() as runtime:
        tables = runtime.maintenance.projections().diff(name, limit=limit)
    cli.rows(
        map(asdict, tables), ["table", "position", "added", "removed", "changed", "columns_added", "columns_removed"]
    )
    examples = [_describe_change(table.table, example) for table in tables for example in table.examples]
    if examples and cli.output_format == "table":
        cli.rows(examples, ["table", "change", "key", "values"])


@command(app, "switch", data=True)
def switch(cli: Cli, name: Name) -> int:
    """Apply new events to the tables that `replay --no-switch` rebuilt, and switch queries to them atomically.

    The old tables are kept for `projections rollback`.
    """
    with cli.runtime() as runtime:
        return _run_replay(cli, runtime, [name], resume="required")


@command(app, "rollback", data=True)
def rollback(cli: Cli, name: Name) -> None:
    """Restore a projection's tables from before the last rebuild, and drop its current tables.

    If the previous version of the projection's code is installed, this command first applies newer events to the
    restored tables. Otherwise the tables stay out of date until a projector runs that version.
    """
    with cli.runtime() as runtime:
        result = runtime.maintenance.projections().rollback(name)
    fields = asdict(result)
    if cli.output_format == "table":
        del fields["caught_up"]  # says whether this command had the earlier code, not whether the tables lag
    cli.object(fields)
    if result.caught_up:
        cli.echo(
            f"projection {name} is now version {result.version}: restart any projector that runs another version of "
            "this projection"
        )
    else:
        cli.echo(
            f"projection {name} was rolled back to event log position {result.position}. To process the newer "
            f"events, run the projector with version {result.version} of the projection's code"
        )


@command(app, "drop")
def drop(
    cli: Cli,
    name: Name,
    *,
    keep_live: Annotated[
        bool,
        typer.Option(
            "--keep-live",
            help="keep the projection's live tables, which serve queries; drop only the copies that exist for a "
            "rebuild or a rollback",
        ),
    ] = False,
) -> None:
    """Drop the tables and checkpoint of a projection that is no longer in the `projections` setting."""
    with cli.runtime() as runtime:
        runtime.maintenance.projections().drop(name, keep_live=keep_live)
    cli.echo(
        f"dropped the table copies that were kept for a rebuild or rollback of {name}"
        if keep_live
        else f"dropped {name}"
    )


@command(app, "partition", data=True)
def partition(
    cli: Cli,
    partitions: Annotated[int, typer.Argument(min=1, max=64, help="new number of partitions for each projection")],
    names: Names = None,
    *,
    wait_s: Annotated[
        float, typer.Option("--wait", min=0, max=3600, help="seconds to wait for repartitioning to finish")
    ] = 0.0,
) -> int:
    """Change the number of partitions into which projector processes divide their work, without downtime.

    The change takes effect when all partitions have reached the same event log position. The command is safe to
    repeat. To cancel a pending change, pass the current number of partitions. A stopped partition blocks the change
    until you fix its error. Crashes cannot skip or repeat events.

    A fixed hash of the order ID, or of the warehouse and SKU, selects the partition.
    """
    with cli.runtime() as runtime:
        projections = runtime.maintenance.projections()
        requests = projections.partition(partitions, names)
        done = all(projection.done for projection in requests) or _wait_for_repartition(projections, names, wait_s)
        rows = [asdict(projection) for projection in projections.status(names)]
    cli.rows(rows, ["name", "state", "partitions", "wanted", "position", "barrier"])
    if done:
        return 0
    cli.echo(
        "repartitioning is still pending: the new partition count takes effect when all partitions reach the "
        "same event log position; check progress with `orderwright projections status`"
    )
    for row in rows:
        if row["wanted"] and row["state"] == "stopped":
            cli.echo(f"{row['name']} has a stopped partition, which blocks repartitioning: {row['reason']}")
            cli.echo(
                "fix the error that stopped the partition, or cancel the repartitioning with: orderwright "
                f"projections partition {row['partitions']} {row['name']}"
            )
    return FAILED if wait_s else 0


@command(root, "replay", data=True, example="replay --verify")
def replay(  # noqa: PLR0913 - one parameter per option
    cli: Cli,
    names: Names = None,
    *,
    changed: Annotated[
        bool,
        typer.Option(
            "--changed",
            help="rebuild only the projections that are new, or whose `version` or source code has changed",
        ),
    ] = False,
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
    interrupted replay resumes where it stopped, unless the projection's source code has changed. If only a library or a
    data file has changed, pass --restart. After a custom projection has failed, its replay starts over.

    To run failed jobs again, use `dlq retry`.
    """
    if verify and (no_switch or restart or changed):
        raise Usage(
            "--verify cannot be combined with --changed, --no-switch or --restart, because --verify does not "
            "rebuild anything"
        )
    with cli.runtime() as runtime:
        projections = runtime.maintenance.projections()
        if changed:
            names = projections.new_or_changed(names)
            if not names:
                cli.rows([], REPLAY_COLUMNS, empty="nothing to do: no projection is new or changed")
                return 0
        if dry_run:
            lines = projections.status(names, configured=projections.configured_names())
            cli.rows(map(asdict, lines), ["name", "position", "head", "state", "rebuilds"])
            cli.echo("dry run: a replay would rebuild these read models from all events")
            return 0
        if verify:
            return _verify(cli, projections, names)
        return _run_replay(cli, runtime, names, resume="never" if restart else "if_possible", build_only=no_switch)


def _wait_for_repartition(projections: "Projections", names: list[str] | None, wait_s: float) -> bool:
    def is_done() -> bool:
        return all(projection.wanted is None for projection in projections.status(names))

    return wait_s > 0 and wait_until(is_done, timeout_s=wait_s, interval_s=POLL_INTERVAL_S)


def _describe_change(table: str, example: dict[str, Any]) -> dict[str, str]:
    key, live, new = example["key"], example["live"], example["new"]
    if live and new:
        values = [f"{name}: {live[name]} -> {new[name]}" for name in new if name in live and live[name] != new[name]]
    else:
        values = [f"{name}: {value}" for name, value in (live or new).items() if name not in key]
    key_text = ", ".join(f"{name}={value}" for name, value in key.items())
    return {"table": table, "change": example["change"], "key": key_text, "values": ", ".join(values)}


def _verify(cli: Cli, projections: "Projections", names: list[str] | None) -> int:
    with progress("verifying read models") as show:
        differences = projections.verify(names, on_progress=show)
    rows = [asdict(difference) for difference in differences]
    if cli.output_format == "table":
        rows = [row | {"side": "expected"} if row["side"] == "folded" else row for row in rows]
    cli.rows(rows, ["projection", "table", "side", "row"], empty="all rows match the events")
    return FAILED if differences else 0


def _run_replay(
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
    new_or_changed = projections.new_or_changed(names)
    with stopping() as stopper, progress("replaying events") as show:
        outcomes = projections.replay(
            names, on_progress=show, stopping=stopper.is_set, resume=resume, build_only=build_only
        )
    if outcomes is None:
        cli.echo("interrupted: queries still use the old read models; repeat the command to resume")
        return INTERRUPTED
    cli.rows(map(asdict, outcomes), REPLAY_COLUMNS)
    for outcome in outcomes:
        name = outcome.name
        if outcome.resumed_from and resume == "if_possible" and name in projections.configured_names():
            cli.echo(
                f"projection {name} resumed an earlier replay at position {outcome.resumed_from}. If you have since "
                f"changed a library or a data file that it uses, run `orderwright replay {name} --restart`"
            )
        if outcome.reason:
            cli.echo(outcome.traceback or outcome.reason)
        elif build_only:
            cli.echo(f"next: `orderwright projections diff {name}`, then `orderwright projections switch {name}`")
        elif before.get(name) not in {None, outcome.version}:
            cli.echo(
                f"projection {name} is now version {outcome.version}: restart any projector that runs another "
                "version of this projection"
            )
        if not outcome.reason and name not in new_or_changed and name in projections.configured_names():
            cli.echo(
                f"warning: {name} is still version {outcome.version}. If you changed only a library or a data file, a "
                "running projector still uses the old code and may write wrong rows. In that case, increase the "
                f"projection's `version`, run `orderwright replay {name}` again, and restart the projector"
            )
    if not build_only:
        _warn_if_unassigned(cli, runtime, [outcome.name for outcome in outcomes if not outcome.reason])
    damaged = {order_id: reason for outcome in outcomes for order_id, reason in outcome.damaged_orders.items()}
    for reason in damaged.values():
        cli.echo(f"set aside until it is repaired: {reason}")
    failed = [projection for projection in outcomes if projection.reason]
    if failed and len(failed) == len(outcomes):
        return FAILED
    return PARTIAL if failed or damaged else 0


def _warn_if_unassigned(cli: Cli, runtime: "Runtime", names: list[str] | None) -> None:
    """Warn about each named custom projection that no projector updates."""
    from orderwright.application.pipeline.projections.catalog import NO_PROJECTOR, advise_on_unassigned, unassigned

    projections = runtime.maintenance.projections()
    lines = projections.status(names, configured=projections.configured_names())
    for name in unassigned(lines, runtime.coordination.held):
        cli.echo(f"warning: {name} is not being updated, because {NO_PROJECTOR}: {advise_on_unassigned(name)}")
