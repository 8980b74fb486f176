"""Track recent calls to an external service, to decide when to open the service's circuit breaker.

A sliding window holds a limited number of calls and drops calls that are too old. The breaker opens if either rule
applies:

- High traffic: the window holds a minimum number of calls, and too many of those calls failed or were slow.
- Low traffic: no call has succeeded for a set time, and the latest failures involve at least two customer orders.

The low-traffic rule detects an outage even in a shop that gets only a few orders per hour. The rule requires two orders
so that one faulty order cannot open the breaker and block all other orders.

Times are seconds on a monotonic clock.
"""

from collections import deque
from dataclasses import dataclass
from typing import NamedTuple

from orderwright.application.breakers.model import Limits

MAX_TRACKED_ORDERS = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class TripReason:
    """The reason to open a breaker, with the time of the first relevant failure and a sample of failing orders."""

    reason: str
    failure_rate: float
    failing_since: float
    orders: tuple[str, ...]


class _Call(NamedTuple):
    at: float
    failed: bool
    slow: bool


class CallWindow:
    """Sliding window of call results. Not thread-safe; recording a call takes amortized constant time."""

    def __init__(self, limits: Limits, now: float) -> None:
        self._limits = limits
        self._calls: deque[_Call] = deque()
        self._failed = 0
        self._slow = 0
        self._succeeded_at = now
        self._first_failure_by_order: dict[str, float] = {}
        self._consecutive_failures = 0

    def set_limits(self, limits: Limits) -> None:
        """Apply new thresholds, keeping the recorded calls."""
        self._limits = limits

    def clear(self, now: float) -> None:
        """Discard all recorded calls."""
        self._calls.clear()
        self._failed = self._slow = 0
        self._record_success(now)

    def add(self, now: float, *, order_id: str, failed: bool, slow: bool) -> TripReason | None:
        """Record a call that ended at `now`. Return the reason to open the breaker, or None."""
        self._evict_old_calls(now)
        self._calls.append(_Call(now, failed, slow))
        self._failed += failed
        self._slow += slow
        if not failed:
            self._record_success(now)
            return self._check_slow_rate() if slow else None
        self._consecutive_failures += 1
        if len(self._first_failure_by_order) < MAX_TRACKED_ORDERS:
            self._first_failure_by_order.setdefault(order_id, now)
        return self._check_failure_rate() or self._check_consecutive_failures(now)

    @property
    def failing_since(self) -> float | None:
        """The time of the first failure since the last success, or None."""
        return min(self._first_failure_by_order.values()) if self._first_failure_by_order else None

    def _record_success(self, now: float) -> None:
        self._succeeded_at = now
        self._consecutive_failures = 0
        if self._first_failure_by_order:
            self._first_failure_by_order.clear()

    def _evict_old_calls(self, now: float) -> None:
        calls, limits = self._calls, self._limits
        while calls and (len(calls) >= limits.window_calls or now - calls[0].at > limits.window_s):
            call = calls.popleft()
            self._failed -= call.failed
            self._slow -= call.slow

    def _check_failure_rate(self) -> TripReason | None:
        count, rate = len(self._calls), self._failed / len(self._calls)
        if count < self._limits.minimum_calls or rate < self._limits.failure_rate:
            return None
        return self._trip_reason(f"{self._failed} of the last {count} calls failed", rate)

    def _check_slow_rate(self) -> TripReason | None:
        count = len(self._calls)
        if count < self._limits.minimum_calls or self._slow / count < self._limits.slow_rate:
            return None
        why = f"{self._slow} of the last {count} calls took {self._limits.slow_s:g} s or more"
        return self._trip_reason(why, self._failed / count)

    def _check_consecutive_failures(self, now: float) -> TripReason | None:
        limits = self._limits
        since_success_s = now - self._succeeded_at
        if (
            self._consecutive_failures < limits.few_calls
            or len(self._first_failure_by_order) < 2
            or since_success_s < limits.quiet_s
        ):
            return None
        since = min(self._first_failure_by_order.values())
        why = f"all calls have failed for {since_success_s:.0f} s"
        return TripReason(reason=why, failure_rate=1.0, failing_since=since, orders=tuple(self._first_failure_by_order))

    def _trip_reason(self, why: str, rate: float) -> TripReason:
        first_failure_at = next((call.at for call in self._calls if call.failed), self._calls[0].at)
        return TripReason(
            reason=why, failure_rate=rate, failing_since=first_failure_at, orders=tuple(self._first_failure_by_order)
        )
