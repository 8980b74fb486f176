"""Decide which health check results raise an alert.

A failure always raises an alert. A warning raises an alert only if an operator needs to act.
"""

from collections.abc import Iterable, Mapping

from orderwright.application.diagnostics.logs import printable
from orderwright.application.doctor import Finding
from orderwright.application.queries import attention_health_findings
from orderwright.workers.alerts.throttling import Alert

ALERTING_WARNINGS = frozenset(
    {
        *(check.check_id for check in attention_health_findings.CHECKS_BY_KIND.values()),
        "dead messages",
        "late parcels",
        "oldest run",
        "orphans",
        "parcels under way",
        "planning",
    }
)
"""Other warnings are configuration advice and raise no alert."""
ALERTING_PREFIXES = ("breaker ", "projection ")
"""Prefixes of the checks that exist once per service or read model."""
PREREQUISITE_CHECKS = frozenset({"database", "migrations"})
"""If one of these fails, the remaining checks are skipped."""


def select_alerts(findings: Iterable[Finding]) -> Mapping[str, Alert]:
    """Return the alerts by check name. Escapes line breaks and bidirectional controls in untrusted text."""
    return {
        finding.check: Alert(why=printable(finding.why), fix=printable(finding.fix))
        for finding in findings
        if _should_alert(finding)
    }


def all_checks_ran(findings: Iterable[Finding]) -> bool:
    """Return whether all checks ran, so that a missing alert means that the problem is absent."""
    return not any(finding.state == "fail" and finding.check in PREREQUISITE_CHECKS for finding in findings)


def _should_alert(finding: Finding) -> bool:
    is_persistent = finding.check in ALERTING_WARNINGS or finding.check.startswith(ALERTING_PREFIXES)
    return finding.state == "fail" or (finding.state == "warn" and is_persistent)
