"""The checker's result: the status of each invariant, and order counts named as in RabbitMQ's Jepsen tests.

attempts       orders that clients tried to submit
acknowledged   orders reported as accepted
ok             acknowledged and stored
lost           acknowledged but not stored
unexpected     stored but never submitted
recovered      stored although the client received no response
duplicated     orders or side effects that exist twice
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from typing import Literal

from tests.kit.checker.evidence import Evidence, MissingEvidence, Row

Findings = Iterable[tuple[str, str]]
Check = Callable[[Evidence], Findings]
MAX_FINDINGS_SHOWN = 20
EVENT_LOG_INVARIANTS = {"K4", "K5", "K6", "K7"}


@dataclass(frozen=True, slots=True)
class Invariant:
    """A property that must hold in every test run.

    `check` yields (subject, problem) for each violation. `needs` names the evidence required besides the tables.
    """

    name: str
    description: str
    check: Check
    needs: frozenset[str] = frozenset()


@dataclass(slots=True)
class InvariantResult:
    """The result of checking one invariant."""

    name: str
    description: str
    state: Literal["kept", "broken", "not judged", "not asked"]
    findings: list[tuple[str, str]] = field(default_factory=list)


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    counts: dict[str, int]
    results: list[InvariantResult]
    open_orders: dict[str, str]

    @property
    def valid(self) -> bool | None:
        """Whether all invariants hold. None if none is violated but a required one could not be checked."""
        states = {judgement.state for judgement in self.results}
        if "broken" in states:
            return False
        return None if "not judged" in states else True

    def broken(self) -> list[str]:
        return [judgement.name for judgement in self.results if judgement.state == "broken"]

    def as_json(self) -> Row:
        valid = {True: True, False: False, None: "unknown"}[self.valid]
        invariants = {
            j.name: {
                "promise": j.description,
                "state": j.state,
                "count": len(j.findings),
                "findings": j.findings[:MAX_FINDINGS_SHOWN],
            }
            for j in self.results
        }
        return {"valid?": valid, **self.counts, "open_orders": self.open_orders, "invariants": invariants}

    def as_text(self) -> str:
        """Format the verdict with one line per invariant, followed by its findings."""
        lines = [f"{name:14}{count:>9,}" for name, count in self.counts.items()] + [""]
        for judgement in self.results:
            lines.append(f"{judgement.name:5}{judgement.state:12}{judgement.description}")
            lines += [f"       {subject}: {problem}" for subject, problem in judgement.findings[:MAX_FINDINGS_SHOWN]]
            if len(judgement.findings) > MAX_FINDINGS_SHOWN:
                lines.append(f"       and {len(judgement.findings) - MAX_FINDINGS_SHOWN} more")
        lines += [f"open  {order_id}: {why}" for order_id, why in list(self.open_orders.items())[:MAX_FINDINGS_SHOWN]]
        return "\n".join([*lines, "", f"valid? {str(self.as_json()['valid?']).lower()}"])


def check_all(evidence: Evidence, invariants: Iterable[Invariant], required: Collection[str]) -> list[InvariantResult]:
    """Check the invariants in order.

    If the event log is invalid, a check that raises an exception is marked "not judged". Otherwise the exception is a
    bug in the checker and propagates.
    """
    judgements: list[InvariantResult] = []
    log_is_broken = False
    for invariant in invariants:
        judgement = _check_invariant(evidence, invariant, tolerate_errors=log_is_broken)
        if judgement.state == "not judged" and invariant.needs and not invariant.needs & set(required):
            judgement.state = "not asked"
        log_is_broken = log_is_broken or (invariant.name in EVENT_LOG_INVARIANTS and judgement.state == "broken")
        judgements.append(judgement)
    return judgements


def _check_invariant(evidence: Evidence, invariant: Invariant, *, tolerate_errors: bool) -> InvariantResult:
    judgement = InvariantResult(invariant.name, invariant.description, "kept")
    try:
        for finding in invariant.check(evidence):
            judgement.findings.append(finding)
    except MissingEvidence as missing:
        if not judgement.findings:
            judgement.state, judgement.findings = "not judged", [("evidence", str(missing))]
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        if not tolerate_errors:
            raise
        if not judgement.findings:
            judgement.state, judgement.findings = "not judged", [("invalid event log", repr(error))]
    if judgement.state == "kept" and judgement.findings:
        judgement.state = "broken"
    return judgement


def counts(evidence: Evidence) -> dict[str, int]:
    """Return the Jepsen-style counts and the size of the test run."""
    submissions = [line for line in evidence.history or [] if "order_id" in line]
    attempted = {line["order_id"] for line in submissions}
    acknowledged = {line["order_id"] for line in submissions if line["outcome"] == "acknowledged"}
    placed = Counter(event.subject for event in evidence.of_type("OrderPlaced"))
    replacements = {event.subject for event in evidence.of_type("ReplacementLinked")}
    effects = [*placed.elements(), *(("captures", row["key"]) for row in (evidence.ledger or {}).get("captures", []))]
    return {
        "attempts": len(attempted),
        "acknowledged": len(acknowledged),
        "ok": len(acknowledged & placed.keys()),
        "lost": len(acknowledged - placed.keys()),
        "unexpected": len(placed.keys() - attempted - replacements) if submissions else 0,
        "duplicated": len(effects) - len(set(effects)),
        "recovered": len((attempted - acknowledged) & placed.keys()),
        "orders": len(placed),
        "closed": len(evidence.of_type("OrderClosed")),
        "events": len(evidence.events),
    }
