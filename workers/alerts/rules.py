"""Which findings of the doctor are a matter for a person, day or night: whatever fails, and the warnings that will not go away by themselves."""

from collections.abc import Iterable, Mapping

from orderwright.application.doctor import Finding
from orderwright.application.support.logs import printable
from orderwright.workers.alerts.state import Alert

WARNINGS = frozenset(
    {
        "dead letters",
        "dead messages",
        "discarded letters",
        "late parcels",
        "oldest run",
        "orphans",
        "parcels under way",
        "planning",
    }
)
"""Other warnings are advice for whoever sets the installation up."""
KINDS = ("breaker ", "projection ")
"""Of these there is one for each service and read model."""
BLINDING = frozenset({"database", "migrations"})
"""After one of these fails, the doctor looks no further."""


def troubles(findings: Iterable[Finding]) -> Mapping[str, Alert]:
    """By the names of their checks. What outsiders wrote can neither break a line nor turn it."""
    return {
        one.check: Alert(why=printable(one.why), fix=printable(one.fix)) for one in findings if _concerns_a_person(one)
    }


def saw_all(findings: Iterable[Finding]) -> bool:
    """Whether what was not found is not there."""
    return not any(one.state == "fail" and one.check in BLINDING for one in findings)


def _concerns_a_person(finding: Finding) -> bool:
    is_lasting = finding.check in WARNINGS or finding.check.startswith(KINDS)
    return finding.state == "fail" or (finding.state == "warn" and is_lasting)
