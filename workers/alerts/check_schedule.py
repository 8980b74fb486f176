"""Decide which health checks a scan repeats, so that monitoring costs little at the providers and in the database.

A check runs in every scan unless this module gives it an interval. In between, its last findings stay in effect.

A check that has found a problem runs in every scan until the email is due, so that a brief fault sends none. After
that, the pause doubles until it reaches the normal interval.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

from orderwright.application.back_office.doctor import Check, integrity, run_check
from orderwright.application.back_office.doctor.findings import Finding
from orderwright.workers.alerts.throttling import MIN_DURATION

HOUR_S = 3_600.0
DAY_S = 24 * HOUR_S
PROBE_INTERVAL_S = HOUR_S / 2
"""With the daily permission check, this makes about 1,800 of the 10,000 monthly reads of a quiet Stripe account."""
HOURLY_CHECKS = frozenset(
    {
        "custom steps",
        "etcd fencing tokens",
        "master key",
        "migrations",
        "projectors",
        "replica",
        "schema",
        "settings",
        "step queues",
        integrity.SAMPLE_CHECK,
    }
)


class _Result(NamedTuple):
    findings: list[Finding]
    due_at: float
    problem_since: float | None


class CheckSchedule:
    """Keeps the last findings of each check, and the time on `clock` at which it runs again."""

    def __init__(self, is_problem: Callable[[Finding], bool], clock: Callable[[], float]) -> None:
        self._is_problem = is_problem
        self._clock = clock
        self._results: dict[str, _Result] = {}

    def run(self, name: str, check: Check) -> list[Finding]:
        """Run the check if it is due, and return its newest findings."""
        now = self._clock()
        last = self._results.get(name)
        if last and now < last.due_at:
            return last.findings
        findings = run_check(name, check)
        pause_s = _interval_s(name)
        problem_since = None
        if any(map(self._is_problem, findings)):
            problem_since = now if last is None or last.problem_since is None else last.problem_since
            age_s = now - problem_since
            pause_s = 0.0 if age_s < MIN_DURATION.total_seconds() else min(age_s, pause_s)
        self._results[name] = _Result(findings, now + pause_s, problem_since)
        return findings

    def expire(self, names: Iterable[str]) -> None:
        """Make these checks run in the next scan."""
        for name in names:
            self._results.pop(name, None)


def _interval_s(name: str) -> float:
    if name == "simulated services" or name.endswith(" permissions"):
        return DAY_S
    if name == "gateway" or name.endswith(" service"):
        return PROBE_INTERVAL_S
    return HOUR_S if name in HOURLY_CHECKS else 0.0
