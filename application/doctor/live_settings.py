"""What somebody has set while the program runs: what stands still because of it, and who does not go by it."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Protocol

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.settings_store import Change, Revision
from orderwright.application.settings.editor import SettingsEditor
from orderwright.application.settings.live import Effective
from orderwright.domain.errors import CommandRefused


class CachedRevision(Protocol):
    """The last settings revision that this host saved."""

    @property
    def path(self) -> Path: ...
    def load(self) -> Revision | None: ...


class SettingsStatus(Protocol):
    """The live settings. `followers` counts the processes at each version."""

    def changes(self) -> SettingsEditor: ...
    def effective(self, revision: Revision) -> Effective: ...
    def followers(self) -> Mapping[int, int]: ...
    def kept(self) -> CachedRevision: ...


def examine(live: SettingsStatus, *, uses_etcd: bool) -> Iterator[Finding]:
    """The version in force, pauses, and processes that are behind."""
    changes = live.changes()
    now = changes.now()
    yield from _lost(live.kept(), now, uses_etcd=uses_etcd)
    try:
        effective = live.effective(now)
    except CommandRefused as refused:
        why = f"version {now.version} is not understood by this version of the program: {refused.reason}"
        fix = "upgrade, or orderwright settings rollback VERSION --reason ..."
        yield Finding(check="settings", state="fail", why=why, fix=fix)
        return
    yield from _standing_still(effective, changes.origins(now))
    yield _followers(now.version, {known: count for known, count in live.followers().items() if known < now.version})


def _lost(cached: CachedRevision, now: Revision, *, uses_etcd: bool) -> Iterator[Finding]:
    kept = cached.load()
    if kept is not None and kept.version > now.version:
        why = f"this host has seen version {kept.version}, the store has {now.version}: changes were lost"
        path = cached.path
        fix = (
            "orderwright settings restore --reason ..."
            if uses_etcd
            else f"set them again until they are newer, or remove {path} and restart"
        )
        yield Finding(check="lost settings", state="fail", why=why, fix=fix)


def _standing_still(effective: Effective, origins: dict[str, Change]) -> Iterator[Finding]:
    if effective.paused:
        why = f"{', '.join(sorted(effective.paused))}: paused {_by(origins['paused'])}"
        fix = "orderwright settings unset paused --reason ..."
        yield Finding(check="paused steps", state="warn", why=why, fix=fix)
    if not effective.intake_open:
        why = f"no new orders are taken in: closed {_by(origins['intake_open'])}"
        fix = "orderwright settings unset intake_open --reason ..."
        yield Finding(check="intake", state="warn", why=why, fix=fix)


def _followers(version: int, behind: dict[int, int]) -> Finding:
    """Whoever is behind for longer than a moment refused the version, or hangs."""
    if behind:
        why = f"{sum(behind.values())} processes do not know version {version} yet, the oldest knows {min(behind)}"
        return Finding(
            check="settings", state="warn", why=why, fix="look again; then restart them, and look into their logs"
        )
    return Finding(check="settings", state="ok", why=f"version {version}" if version else "as each process was told")


def _by(change: Change) -> str:
    return f"since {change.at:%Y-%m-%d %H:%M} UTC by {change.who}: {change.why}"
