"""One look at the whole installation: what the doctor finds, and how full the disks are."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from orderwright.application.doctor import Checks, examine
from orderwright.domain.errors import StoreUnavailable
from orderwright.workers.alerts.disk_usage import disks
from orderwright.workers.alerts.rules import saw_all, troubles
from orderwright.workers.alerts.state import Alert


@dataclass(frozen=True, slots=True, kw_only=True)
class ScanResult:
    """`all`: what is not among the troubles is well."""

    troubles: Mapping[str, Alert]
    all: bool


class ScanTarget(NamedTuple):
    """The health checks, and a function that finds the database's data directory if it is on this host."""

    checks: Checks
    server_folder: Callable[[], Path | None]


class HealthScanner:
    """Remembers where the database is, which nobody can ask for when its disk is full."""

    def __init__(self, connect: Callable[[], AbstractContextManager[ScanTarget]], data_dir: Path) -> None:
        self._connect = connect
        self._data_dir = data_dir
        self._server: Path | None = None

    def look(self) -> ScanResult:
        """With connections of its own, which end with the look."""
        with self._connect() as target:
            findings = list(examine(target.checks))
            if saw_all(findings):
                with suppress(StoreUnavailable):
                    self._server = target.server_folder()
        folders = filter(None, (self._data_dir, self._server))
        return ScanResult(troubles=troubles([*findings, *disks(folders)]), all=saw_all(findings))
