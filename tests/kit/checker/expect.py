"""Per-test limits and allowed failures for the invariant checker."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class Expect:
    """The limits that a test run must meet and the failures that it may contain.

    Attributes:
        all_closed: The operator has resolved everything, so an open order is a violation.
        required: Evidence without which the verdict is unknown: `ledger`, `history`, `watched`, `logs`, `server` or
        `calm`. Evidence that is present is always checked.
        letters: Allow dead letters other than the injected ones, because the faults may cause some.
        errors: Regular expressions for allowed log lines. Any other error or traceback is a violation.
        attempts: Attempts allowed before a job becomes a dead letter.
        crashes: Worker crashes allowed before a job becomes a dead letter.
        backoff_cap_s: Maximum retry delay.
        lease_s: How long an unresponsive lease owner keeps its jobs.
        late_s: How late a timer may fire.
        quiet_within_s: Time allowed for the system to become idle after the `calm` mark.
        outage_s: Maximum time without progress.
        permits: Calls allowed through a half-open circuit breaker.
        blind_s: How long a process may take to learn that a circuit breaker has opened.
        doubled_numbers: The carrier was configured to issue duplicate tracking numbers.
        canaries: Strings that must not appear in any log or dead letter listing.
    """

    all_closed: bool = False
    required: frozenset[str] = frozenset({"ledger", "history"})
    letters: bool = False
    errors: tuple[str, ...] = ()
    attempts: int = 8
    crashes: int = 5
    backoff_cap_s: float = 60.0
    lease_s: float = 10.0
    late_s: float = 30.0
    quiet_within_s: float = 60.0
    outage_s: float = 60.0
    permits: int = 3
    blind_s: float = 1.5
    doubled_numbers: bool = False
    canaries: tuple[str, ...] = ()
