"""Run the `orderwright doctor` health checks and a disk space check to find problems that need an alert."""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from orderwright.application.doctor import Checks, examine
from orderwright.domain.errors import StoreUnavailable
from orderwright.workers.alerts.disk_usage import check_disks
from orderwright.workers.alerts.rules import all_checks_ran, select_alerts
from orderwright.workers.alerts.throttling import Alert


@dataclass(frozen=True, slots=True, kw_only=True)
class ScanResult:
    """The active alerts, and whether all checks could run."""

    alerts: Mapping[str, Alert]
    complete: bool


class ScanTarget(NamedTuple):
    """The health checks, and a function that finds the database's data directory if it is on this host."""

    checks: Checks
    database_directory: Callable[[], Path | None]


class HealthScanner:
    """Runs scans. Caches the database's data directory, which cannot be queried once its disk is full."""

    def __init__(self, connect: Callable[[], AbstractContextManager[ScanTarget]], data_dir: Path) -> None:
        self._connect = connect
        self._data_dir = data_dir
        self._database_dir: Path | None = None

    def scan(self) -> ScanResult:
        """Run one scan on new connections and close them afterwards."""
        with self._connect() as target:
            findings = list(examine(target.checks))
            if all_checks_ran(findings):
                with suppress(StoreUnavailable):
                    self._database_dir = target.database_directory()
        directories = filter(None, (self._data_dir, self._database_dir))
        return ScanResult(
            alerts=select_alerts([*findings, *check_disks(directories)]), complete=all_checks_ran(findings)
        )
