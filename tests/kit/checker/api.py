"""Python API of the invariant checker: collect the evidence of a test run and check it."""

from pathlib import Path

from tests.kit.checker.completion import open_orders
from tests.kit.checker.evidence import Evidence
from tests.kit.checker.expect import Expect
from tests.kit.checker.invariants import invariants
from tests.kit.checker.sources import read_database, read_history, read_ledger, read_logs
from tests.kit.checker.verdict import EVENT_LOG_INVARIANTS, Verdict, check_all, counts


def check_invariants(evidence: Evidence, *, expect: Expect | None = None) -> Verdict:
    """Check all invariants. The verdict's `valid` is True, False, or None if required evidence is missing."""
    expect = expect or Expect()
    judgements = check_all(evidence, invariants(expect), expect.required)
    broken = {judgement.name for judgement in judgements if judgement.state == "broken"}
    still_open = {} if broken & EVENT_LOG_INVARIANTS else open_orders(evidence)
    return Verdict(counts=counts(evidence), results=judgements, open_orders=still_open)


def collect_evidence(
    dsn: str,
    *,
    ledger: Path | None = None,
    history: Path | None = None,
    watched: Path | None = None,
    logs: Path | None = None,
) -> Evidence:
    """Collect the current evidence. `watched` is the observer's output file, `logs` a directory of *.log files."""
    return Evidence(
        read_database(dsn),
        read_ledger(ledger) if ledger else None,
        read_history(history) if history else None,
        watched=read_history(watched) if watched and watched.exists() else None,
        logs=read_logs(logs) if logs else None,
    )
