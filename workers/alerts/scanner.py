"""One look at the whole installation: what the doctor finds, and how full the disks are."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from orderwright.application.doctor import examine
from orderwright.application.settings.model import Settings
from orderwright.domain.errors import StoreUnavailable
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.workers.alerts.disk_usage import disks
from orderwright.workers.alerts.rules import saw_all, troubles
from orderwright.workers.alerts.state import Alert

if TYPE_CHECKING:
    from pathlib import Path


@dataclass(frozen=True, slots=True, kw_only=True)
class ScanResult:
    """`all`: what is not among the troubles is well."""

    troubles: Mapping[str, Alert]
    all: bool


class HealthScanner:
    """Remembers where the database is, which nobody can ask for when its disk is full."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._server: Path | None = None

    def look(self) -> ScanResult:
        """With connections of its own, which end with the look."""
        with Runtime(self._settings) as runtime:
            findings = list(examine(runtime))
            if saw_all(findings):
                self._find_server(runtime)
        folders = filter(None, (self._settings.data_dir, self._server))
        return ScanResult(troubles=troubles([*findings, *disks(folders)]), all=saw_all(findings))

    def _find_server(self, runtime: Runtime) -> None:
        try:
            self._server = runtime.staff.server_folder()
        except StoreUnavailable:
            return
