"""Health checks for the settings that operators can change at runtime.

The checks report these conditions:

- The settings store has lost changes that were saved earlier.
- A process still uses an old version of the settings.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Protocol

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.pipeline.ports.settings_store import Revision
from orderwright.application.pipeline.settings.editor import SettingsEditor
from orderwright.application.pipeline.settings.runtime_settings import EffectiveSettings
from orderwright.domain.errors import CommandRefused


class CachedRevision(Protocol):
    """The last settings revision that this host saved."""

    @property
    def path(self) -> Path: ...
    def load(self) -> Revision | None: ...


class SettingsStatus(Protocol):
    """The live settings. `process_versions` counts the processes at each version."""

    def editor(self) -> SettingsEditor: ...
    def effective(self, revision: Revision) -> EffectiveSettings: ...
    def process_versions(self) -> Mapping[int, int]: ...
    def cache(self) -> CachedRevision: ...


def examine(live: SettingsStatus, *, uses_etcd: bool) -> Iterator[Finding]:
    """Check that the current settings are valid and applied everywhere."""
    current = live.editor().current()
    yield from _lost_changes(live.cache(), current, uses_etcd=uses_etcd)
    try:
        live.effective(current)
    except CommandRefused as error:
        why = f"settings version {current.version} is not supported by this release: {error.reason}"
        fix = "upgrade Orderwright, or run `orderwright settings rollback VERSION --reason ...`"
        yield Finding.fail("settings", why, fix=fix)
        return
    behind = {version: count for version, count in live.process_versions().items() if version < current.version}
    yield _outdated_processes(current.version, behind)


def _lost_changes(cached: CachedRevision, current: Revision, *, uses_etcd: bool) -> Iterator[Finding]:
    saved = cached.load()
    if saved is not None and saved.version > current.version:
        why = (
            f"this host has seen version {saved.version}, the store has {current.version}: changes were "
            "lost from the settings store"
        )
        fix = (
            "restore the settings with `orderwright settings restore --reason ...`"
            if uses_etcd
            else f"reapply the lost changes until the stored version is newer than this host's, or remove {cached.path} "
            "(the cached settings) and restart Orderwright"
        )
        yield Finding.fail("lost settings", why, fix=fix)


def _outdated_processes(version: int, behind: dict[int, int]) -> Finding:
    """Report processes on an older version. One that stays behind has rejected the new version or is hung."""
    if behind:
        why = (
            f"{sum(behind.values())} processes have not loaded version {version} of the settings; the oldest "
            f"version in use is {min(behind)}"
        )
        fix = "if this persists, restart the outdated processes and check their logs"
        return Finding.warn("settings", why, fix=fix)
    why = f"version {version}" if version else "no setting has been changed with `orderwright settings set`"
    return Finding.ok("settings", why)
