"""Scan the installation for alerts by running the `doctor` health checks and checking disk space."""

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
    """The active alerts, and whether all checks could run."""

    troubles: Mapping[str, Alert]
    all: bool


class ScanTarget(NamedTuple):
    """The health checks, and a function that finds the database's data directory if it is on this host."""

    checks: Checks
    server_folder: Callable[[], Path | None]


class HealthScanner:
    """Runs scans. Caches the database's data directory, which cannot be queried once its disk is full."""

    def __init__(self, connect: Callable[[], AbstractContextManager[ScanTarget]], data_dir: Path) -> None:
        self._connect = connect
        self._data_dir = data_dir
        self._database_dir: Path | None = None

    def look(self) -> ScanResult:
        """Run one scan on new connections and close them afterwards."""
        with self._connect() as target:
            findings = list(examine(target.checks))
            if saw_all(findings):
                with suppress(StoreUnavailable):
                    self._database_dir = target.server_folder()
        directories = filter(None, (self._data_dir, self._database_dir))
        return ScanResult(troubles=troubles([*findings, *disks(directories)]), all=saw_all(findings))
