"""Run the `orderwright doctor` health checks and a disk space check to find problems that need an alert."""

from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from orderwright.application.attention import health_findings as attention_health_findings
from orderwright.application.diagnostics.logs import printable
from orderwright.application.doctor import Checks, examine, shop_code
from orderwright.application.doctor.disk_space import check_disks
from orderwright.application.doctor.findings import Finding
from orderwright.application.shops import shop_status
from orderwright.domain.errors import StoreUnavailable
from orderwright.workers.alerts.throttling import Alert

ALERTING_WARNINGS = frozenset(
    {
        *(check.check_id for check in attention_health_findings.CHECKS_BY_KIND.values()),
        "backup stream",
        "base backup",
        "dead messages",
        "late parcels",
        "oldest run",
        "orphans",
        "parcels under way",
        "planning",
        shop_code.CHECK,
    }
)
"""Other warnings are configuration advice and raise no alert."""
ALERTING_PREFIXES = ("breaker ", "projection ", "subscription ", shop_status.CHECK_PREFIX)
"""Prefixes of the checks that exist once per service, read model, subscription or shop."""
PREREQUISITE_CHECKS = frozenset({"database", "migrations"})
"""If one of these fails, the remaining checks are skipped."""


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
        alerts = select_alerts([*findings, *check_disks(directories)])
        return ScanResult(alerts=alerts, complete=all_checks_ran(findings))


def select_alerts(findings: Iterable[Finding]) -> Mapping[str, Alert]:
    """Return the alerts by check name. Escapes line breaks and bidirectional controls in untrusted text.

    A failure always raises an alert. A warning raises an alert only if an operator needs to act.
    """
    alerts = {}
    for finding in findings:
        is_persistent = finding.check in ALERTING_WARNINGS or finding.check.startswith(ALERTING_PREFIXES)
        if finding.state == "fail" or (finding.state == "warn" and is_persistent):
            alerts[finding.check] = Alert(why=printable(finding.why), fix=printable(finding.fix))
    return alerts


def all_checks_ran(findings: Iterable[Finding]) -> bool:
    """Return whether all checks ran, so that a missing alert means that the problem is absent."""
    return not any(finding.state == "fail" and finding.check in PREREQUISITE_CHECKS for finding in findings)
