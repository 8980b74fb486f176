"""`orderwright settings`: view, change and roll back runtime settings. Changes take effect without a restart."""

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Annotated, Any

import typer

from orderwright.entrypoints.cli.arguments import Reason, required_reason
from orderwright.entrypoints.cli.command_decorator import Cli, command, group
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.output import to_json

if TYPE_CHECKING:
    from orderwright.application.pipeline.ports.settings_store import Change
    from orderwright.application.pipeline.settings.editor import Difference, Edit, Values

app = group(
    "settings",
    """View, change and roll back live settings, which apply without a restart. For startup settings, use `config`.

    Every change appends a version to the table `settings_changes`, or to etcd if `coordination_url` is set. Concurrent
    changes to different settings are merged; with --expect, the command exits with code 3 instead. Workers, relays and
    the intake log `settings in force` with the version. With PostgreSQL, they receive notifications and also poll every
    ten seconds, or twice per second behind a connection pooler.

    While PostgreSQL or etcd is unavailable, processes keep their settings, and new processes read the cache
    `settings-*.json` in `data_dir`. The file's name depends on the server and database (or etcd members and prefix),
    not on passwords, TLS or member order.

    If a value comes from a newer release, an older process logs `rejected new settings` and uses the newest version
    that it fully understands.

    If a failover or restore loses changes, processes log `the settings store has lost versions`, even after a restart,
    and `doctor` gives details. After a failover, they switch to the stored settings: check `settings history` and
    repeat the lost changes.
    """,
)

LIST_COLUMNS = ["setting", "value", "origin", "version", "by", "since", "why"]
HISTORY_COLUMNS = ["version", "at", "who", "why", "changed"]
DIFF_COLUMNS = ["setting", "before", "after"]

Expect = Annotated[
    int | None,
    typer.Option(
        "--expect",
        help="apply the change only if the settings are still at this version number, to avoid overwriting a "
        "concurrent change",
        min=0,
    ),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="validate and show the change without storing it")]
Version = Annotated[
    int,
    typer.Argument(
        metavar="VERSION",
        help="settings version from `settings history`; version 0 is the configuration without any runtime changes",
        min=0,
    ),
]


@command(app, "get", data=True)
def get(
    cli: Cli, name: Annotated[str | None, typer.Argument(metavar="[NAME]", help="setting name (default: all)")] = None
) -> None:
    """Show each live setting with its value, source and last change."""
    from orderwright.application.pipeline.settings.runtime_settings import setting_descriptions

    names = setting_descriptions()
    if name is not None and name not in names:
        raise Usage(f"{name!r} is not a setting that can be changed at runtime; choose from {', '.join(names)}")
    with cli.runtime() as runtime:
        editor = runtime.live_settings.editor()
        current = editor.current()
        values, origins = runtime.live_settings.effective(current).live_values(), editor.origins(current)
    rows = [
        _setting_row(cli, setting, values[setting], origins.get(setting))
        for setting in names
        if name in (None, setting)
    ]
    if name is not None:
        cli.object(rows[0])
        return
    cli.rows(rows, LIST_COLUMNS)
    if cli.output_format == "table":
        cli.echo(
            f"settings version {current.version}; a row without a version shows the value from your local configuration"
        )


@command(app, "set", data=True)
def set_values(
    cli: Cli,
    assignments: Annotated[
        list[str],
        typer.Argument(
            metavar="NAME=VALUE...",
            help="settings to change, separated by spaces, such as `paused=label,capture batch=100 rates.payment=20`",
        ),
    ],
    reason: Reason,
    expect: Expect = None,
    *,
    dry_run: DryRun = False,
) -> None:
    """Change settings atomically. All processes apply them within a second."""
    from orderwright.application.pipeline.settings.editor import assign

    pairs = [_parse_assignment(text) for text in assignments]
    edits = [partial(assign, name=name, text=text) for name, text in pairs]
    _change(cli, edits, reason, expect, dry_run=dry_run)


@command(app, "unset", data=True)
def unset(
    cli: Cli,
    names: Annotated[
        list[str],
        typer.Argument(
            metavar="NAME...", help="settings to reset, separated by spaces, such as `paused rates.payment`"
        ),
    ],
    reason: Reason,
    expect: Expect = None,
    *,
    dry_run: DryRun = False,
) -> None:
    """Remove values set with `settings set`, so that each process uses its startup configuration again."""
    from orderwright.application.pipeline.settings.editor import remove

    edits = [partial(remove, name=name) for name in names]
    _change(cli, edits, reason, expect, dry_run=dry_run)


@command(app, "rollback", data=True)
def rollback(cli: Cli, version: Version, reason: Reason, expect: Expect = None, *, dry_run: DryRun = False) -> None:
    """Restore the settings of an earlier version. The rollback is recorded as a new version."""
    with cli.runtime() as runtime:
        old = runtime.live_settings.editor().at(version)
    _change(cli, [lambda _: old.values], reason, expect, dry_run=dry_run)


@command(app, "restore", data=True)
def restore(cli: Cli, reason: Reason) -> None:
    """Restore settings from this host's cache after etcd was wiped or rolled back.

    Run this on a host that had received the latest version.
    """
    explanation = required_reason(reason)
    with cli.runtime() as runtime:
        revision = runtime.live_settings.restore(who=cli.actor, why=explanation)
    cli.object({"version": revision.version, "values": revision.values})


@command(app, "history", data=True)
def history(
    cli: Cli,
    limit: Annotated[int, typer.Option(help="maximum number of settings changes to show", min=1, max=100_000)] = 50,
    before: Annotated[
        int | None, typer.Option(help="list only settings versions below this number, for pagination", min=1)
    ] = None,
) -> None:
    """List settings changes with their author, time and reason, newest first."""
    with cli.runtime() as runtime:
        rows = [_history_row(cli, *entry) for entry in runtime.live_settings.editor().history(limit, before)]
    cli.rows(rows, HISTORY_COLUMNS, empty="no settings changes recorded")


@command(app, "diff", data=True)
def diff(
    cli: Cli,
    first: Annotated[
        int | None,
        typer.Argument(
            metavar="[V1]",
            help="settings version to compare from; version 0 is the configuration without any runtime changes",
            min=0,
        ),
    ] = None,
    second: Annotated[
        int | None, typer.Argument(metavar="[V2]", help="settings version to compare to (default: current)", min=0)
    ] = None,
) -> None:
    """Compare two versions of the settings. Without arguments, show the values that override the startup settings."""
    from orderwright.application.pipeline.settings.editor import differences

    with cli.runtime() as runtime:
        editor = runtime.live_settings.editor()
        before = editor.at(first or 0)
        after = editor.current() if second is None else editor.at(second)
    cli.rows(_diff_rows(differences(before.values, after.values)), DIFF_COLUMNS, empty="no difference")


@command(app, "watch", data=True)
def watch(
    cli: Cli,
    until: Annotated[
        int | None, typer.Option("--until", help="stop watching when the settings reach this version number", min=1)
    ] = None,
) -> None:
    """Print the current settings version and each later change, until Ctrl-C."""
    with cli.runtime() as runtime:
        editor = runtime.live_settings.editor()
        next_revision = runtime.live_settings.subscribe()
        last_version = max(0, editor.current().version - 1)
        while until is None or last_version < until:
            revision = next_revision(last_version, 5.0)
            if revision is None:
                continue
            entries = editor.history(revision.version - last_version, revision.version + 1)
            new = [(change, changed) for change, changed in entries if change.version > last_version]
            for change, changed in reversed(new):
                row = _history_row(cli, change, changed)
                line = f"version {change.version} by {change.who}: {row['changed']} ({change.why})"
                print(line if cli.output_format == "table" else to_json(row), flush=True)
            last_version = revision.version


def _change(cli: Cli, edits: Sequence["Edit"], reason: str, expect: int | None, *, dry_run: bool) -> None:
    from orderwright.application.pipeline.settings.editor import differences

    def edit(values: "Values") -> "Values":
        for apply in edits:
            values = apply(values)
        return values

    explanation = required_reason(reason)
    with cli.runtime() as runtime:
        editor = runtime.live_settings.editor()
        if dry_run:
            before, values = editor.dry_run(edit)
            changed, version = differences(before.values, values), before.version
        else:
            before, after = editor.change(edit, who=cli.actor, why=explanation, expect=expect)
            changed, version = differences(before.values, after.values), after.version
    if cli.output_format == "table":
        cli.rows(_diff_rows(changed), DIFF_COLUMNS, empty="nothing changes")
        cli.echo(f"dry run: version {version} remains active" if dry_run else f"version {version} is active")
    else:
        cli.object({"version": version, "stored": not dry_run and bool(changed), "changed": _diff_rows(changed)})


def _parse_assignment(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals or not name.strip():
        raise Usage(f"{text!r}: expected NAME=VALUE")
    return name.strip(), value.strip()


def _setting_row(cli: Cli, name: str, value: object, change: "Change | None") -> dict[str, Any]:
    set_by = {"version": change.version, "by": change.who, "since": change.at, "why": change.why} if change else {}
    origin = "live" if change else cli.loaded[1].get(name, "default")
    return {"setting": name, "value": value, "origin": origin, **dict.fromkeys(LIST_COLUMNS[3:]), **set_by}


def _history_row(cli: Cli, change: "Change", changed: Sequence["Difference"]) -> dict[str, Any]:
    from orderwright.application.pipeline.settings.editor import format_differences

    description: object = format_differences(changed) if cli.output_format == "table" else _diff_rows(changed)
    row = {"version": change.version, "at": change.at, "who": change.who, "why": change.why, "changed": description}
    return row if cli.output_format == "table" else {**row, "values": change.values}


def _diff_rows(changed: Sequence["Difference"]) -> list[dict[str, Any]]:
    return [{"setting": entry.name, "before": entry.before, "after": entry.after} for entry in changed]
