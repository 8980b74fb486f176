"""One process's in-memory state for a circuit breaker.

The state has three parts:

- A copy of the breaker's database row.
- The results of recent calls to the external service.
- Pending calls: the breaker has allowed these calls, but the process has not made them yet.

The results decide when to open the breaker. A sliding window holds a limited number of calls and drops calls that are
too old. The breaker opens if either rule applies:

- High traffic: the window holds a minimum number of calls, and too many of those calls failed or were slow.
- Low traffic: no call has succeeded for a set time, and the latest failures involve at least two customer orders.

The low-traffic rule detects an outage even in a shop that gets only a few orders per hour. The rule requires two orders
so that one faulty order cannot open the breaker and block all other orders. `service_health` covers an outage that
affects only one order.

Times are seconds on a monotonic clock.
"""

import threading
from collections import Counter, deque
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from orderwright.application.breakers.model import Breaker, Changed, Limits, Permit, State
from orderwright.domain.errors import BreakerOpen
from orderwright.domain.process.core.jobs import Job, JobKey

MAX_TRACKED_ORDERS = 10
JobId = tuple[object, int]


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
        self.limits = limits
        self._calls: deque[_Call] = deque()
        self._failed = 0
        self._slow = 0
        self._succeeded_at = now
        self._first_failure_by_order: dict[str, float] = {}
        self._consecutive_failures = 0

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
        calls, limits = self._calls, self.limits
        while calls and (len(calls) >= limits.window_calls or now - calls[0].at > limits.window_s):
            call = calls.popleft()
            self._failed -= call.failed
            self._slow -= call.slow

    def _check_failure_rate(self) -> TripReason | None:
        count, rate = len(self._calls), self._failed / len(self._calls)
        if count < self.limits.minimum_calls or rate < self.limits.failure_rate:
            return None
        return self._trip_reason(f"{self._failed} of the last {count} calls failed", rate)

    def _check_slow_rate(self) -> TripReason | None:
        count = len(self._calls)
        if count < self.limits.minimum_calls or self._slow / count < self.limits.slow_rate:
            return None
        why = f"{self._slow} of the last {count} calls took {self.limits.slow_s:g} s or more"
        return self._trip_reason(why, self._failed / count)

    def _check_consecutive_failures(self, now: float) -> TripReason | None:
        limits = self.limits
        since_success_s = now - self._succeeded_at
        if (
            self._consecutive_failures < limits.few_calls
            or len(self._first_failure_by_order) < 2
            or since_success_s < limits.quiet_s
        ):
            return None
        since = min(self._first_failure_by_order.values())
        why = f"{self._consecutive_failures} calls in a row failed"  # the last success can be long before the outage
        return TripReason(reason=why, failure_rate=1.0, failing_since=since, orders=tuple(self._first_failure_by_order))

    def _trip_reason(self, why: str, rate: float) -> TripReason:
        first_failure_at = next((call.at for call in self._calls if call.failed), self._calls[0].at)
        return TripReason(
            reason=why, failure_rate=rate, failing_since=first_failure_at, orders=tuple(self._first_failure_by_order)
        )


class LocalBreakerState:
    """Local state for one service.

    Float times are monotonic.

    `_lock` is held only briefly; `update_lock` is held for a database round trip. While the breaker is closed, only the
    call window needs a lock.
    """

    def __init__(self, dependency: str, limits: Limits, now: float) -> None:
        self.breaker = Breaker(dependency=dependency)
        self.update_lock = threading.Lock()
        self._unsaved: Sequence[Changed] | None = None
        self._lock = threading.Lock()
        self._window = CallWindow(limits, now)
        self._state_observed_at = self._cached_at = now
        self._permits: list[Permit] = []
        self._probing: dict[JobId, Permit] = {}
        self._tokens = 0
        self.debt = 0  # the number of requests made in excess of the granted tokens
        self._successes_by_slot: Counter[int] = Counter()
        self._reported_outage_start: float | None = None
        self._last_failed_retry: tuple[JobKey, int] | None = None

    @property
    def unsynced(self) -> bool:
        """Whether the cached breaker is not stored yet."""
        return self._unsaved is not None

    def snapshot(self) -> tuple[Breaker, Sequence[Changed]]:
        """Return the cached breaker, and the transitions that must be stored with it."""
        with self._lock:
            return self.breaker, self._unsaved or ()

    def update(
        self, breaker: Breaker, now: float, *, requested_at: float, unsaved: Sequence[Changed] | None = None
    ) -> Breaker | None:
        """Cache `breaker`. Return the previous breaker if the state changed, otherwise None.

        For a breaker that could not be stored, `unsaved` lists its transitions since the stored version.

        An older version normally comes from a slow read and is ignored. If the read began after the newer version was
        cached, the store has lost that version, and the older one is accepted.
        """
        with self._lock:
            before = self.breaker
            if breaker.version < before.version and requested_at <= self._cached_at and not self.unsynced:
                return None
            self.breaker, self._unsaved, self._cached_at = breaker, unsaved, now
            if (before.state, before.since) == (breaker.state, breaker.since):
                return None
            self._state_observed_at = now
            self._window.clear(now)
            self._permits.clear()
            self._probing.clear()
            self._tokens = self.debt = 0
            return before

    def set_limits(self, limits: Limits) -> None:
        """Apply new thresholds to the call window, keeping the recorded calls."""
        with self._lock:
            self._window.limits = limits

    def add_grants(self, count: int, permits: tuple[Permit, ...]) -> int:
        """Add grants, one per job. Return how many remain after deducting `debt`."""
        with self._lock:
            self._permits += permits
            if self.breaker.state is not State.RECOVERING:
                return count
            paid = min(count, self.debt)
            self.debt -= paid
            self._tokens += count - paid
            return count - paid

    def take_unused_grants(self, count: int) -> tuple[frozenset[int], int]:
        """Remove up to `count` unused grants. Return their permit IDs and the number of tokens."""
        with self._lock:
            permits = frozenset(self._permits.pop().id for _ in range(min(count, len(self._permits))))
            tokens = min(count, self._tokens)
            self._tokens -= tokens
            return permits, tokens

    def admit(self, job: Job, requests: int, now: datetime) -> None:
        """Consume a grant for the job. Raises `BreakerOpen` if there is none."""
        with self._lock:
            breaker = self.breaker
            if breaker.state is State.CLOSED:
                return
            if not breaker.is_paused(now):
                self._permits = [permit for permit in self._permits if permit.expires_at > now]
                if breaker.state is State.HALF_OPEN and self._permits:
                    self._probing[job.key, job.epoch] = self._permits.pop(0)
                    return
                if breaker.state is State.RECOVERING and self._tokens > 0:
                    self._tokens -= 1
                    self.debt += requests - 1
                    return
        raise BreakerOpen(breaker.dependency)

    def pop_probe_permit(self, job: Job) -> Permit | None:
        """Remove and return the permit that the job's call used, if any."""
        if not self._probing:
            return None
        with self._lock:
            return self._probing.pop((job.key, job.epoch), None)

    def record_call(
        self, job: Job, *, failed: bool, slow: bool, began: float, now: float, slot: int
    ) -> TripReason | None:
        """Add a call to the window, unless it began before the breaker entered its current state.

        A job that keeps repeating its last attempt counts once. With a short backoff, it would otherwise open the
        breaker alone, which suspends its retry deadline.
        """
        with self._lock:
            if began < self._state_observed_at:
                return None
            failed_retry = (job.key, job.attempts) if failed and job.suspects_outage else None
            if failed_retry and failed_retry == self._last_failed_retry:
                return None
            self._last_failed_retry = failed_retry
            if not failed and self.breaker.state is State.CLOSED:
                self._successes_by_slot[slot] += 1
            return self._window.add(now, order_id=job.key.order_id, failed=failed, slow=slow)

    def take_outage_start(self) -> float | None:
        """Return when the current series of failures began, once per series. Called when the service is unreachable."""
        with self._lock:
            since = self._window.failing_since
            if since is None or since == self._reported_outage_start:
                return None
            self._reported_outage_start = since
            return since

    def take_success_counts(self, slot: int) -> dict[int, int]:
        """Remove and return the success counts of the time slots before `slot`."""
        with self._lock:
            completed = {past_slot: count for past_slot, count in self._successes_by_slot.items() if past_slot < slot}
            for past_slot in completed:
                del self._successes_by_slot[past_slot]
            return completed

    def restore_success_counts(self, counts: dict[int, int]) -> None:
        """Put back counts that could not be stored."""
        with self._lock:
            self._successes_by_slot.update(counts)
