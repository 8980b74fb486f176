"""One process's in-memory state for a circuit breaker.

The state has three parts:

- A copy of the breaker's database row.
- The results of recent calls to the external service.
- Pending calls: the breaker has allowed these calls, but the process has not made them yet.

The results decide when to open the breaker: too many of the recent calls have failed, for at least two orders. The recent
calls are those in a sliding window. In a shop whose traffic never fills that window, a few failures in a row suffice.
Slow calls open the breaker only if the shop has set a threshold for them.

Times are seconds on a monotonic clock.
"""

import threading
from collections import Counter, deque
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from msgspec import Struct

from orderwright.application.pipeline.breakers.model import Breaker, Changed, Limits, Permit, State
from orderwright.domain.errors import BreakerOpen
from orderwright.domain.process.core.jobs import Job

POISON_CRASH_THRESHOLD = 2  # as in claim_jobs.sql
JobId = tuple[object, int]


@dataclass(frozen=True, slots=True, kw_only=True)
class TripReason:
    """The reason to open a breaker."""

    reason: str
    failure_rate: float


class _Call(Struct, frozen=True):
    at: float
    order_id: str
    failed: bool
    slow: bool


class CallWindow:
    """Sliding window of call results. Not thread-safe; recording a success takes amortized constant time."""

    def __init__(self, limits: Limits, now: float) -> None:
        self.limits = limits
        self._calls: deque[_Call] = deque()
        self._since_success: deque[_Call] = deque(maxlen=limits.window_calls)
        self._succeeded_at = now

    def clear(self, now: float) -> None:
        """Discard all recorded calls."""
        self._calls.clear()
        self._since_success.clear()
        self._succeeded_at = now

    def add(self, now: float, *, order_id: str, failed: bool, slow: bool) -> TripReason | None:
        """Record a call that ended at `now`. Return the reason to open the breaker, or None."""
        self._evict_old_calls(now)
        call = _Call(now, order_id, failed, slow)
        self._calls.append(call)
        if not failed:
            self._since_success.clear()
            self._succeeded_at = now
            return self._check_slow_rate() if slow else None
        self._since_success.append(call)
        is_quiet = now - self._succeeded_at >= self.limits.quiet_s
        if is_quiet and len(self._since_success) >= self.limits.few_calls:
            return self._check_failure_rate(self._since_success)
        return self._check_failure_rate(self._calls) if len(self._calls) >= self.limits.minimum_calls else None

    def _evict_old_calls(self, now: float) -> None:
        calls, limits = self._calls, self.limits
        while calls and (len(calls) >= limits.window_calls or now - calls[0].at > limits.window_s):
            calls.popleft()

    def _check_failure_rate(self, calls: Sequence[_Call]) -> TripReason | None:
        failed = [call.order_id for call in calls if call.failed]
        rate = len(failed) / len(calls)
        if rate < self.limits.failure_rate or len(set(failed)) < min(2, self.limits.minimum_calls):
            return None
        return TripReason(reason=f"{len(failed)} of the last {len(calls)} calls failed", failure_rate=rate)

    def _check_slow_rate(self) -> TripReason | None:
        count = len(self._calls)
        slow = sum(call.slow for call in self._calls)
        if count < self.limits.minimum_calls or slow / count < self.limits.slow_rate:
            return None
        why = f"{slow} of the last {count} calls took {self.limits.slow_s:g} s or more"
        return TripReason(reason=why, failure_rate=sum(call.failed for call in self._calls) / count)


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
        self._passed_tokens = 0
        self.debt = 0  # the number of requests made in excess of the granted tokens
        self._successes_by_slot: Counter[int] = Counter()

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
            self._tokens = self._passed_tokens = self.debt = 0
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

    def pass_token(self) -> None:
        """During a recovery, keep a failed call's token for another job, and cancel the debt of its status lookup."""
        with self._lock:
            if self.breaker.state is State.RECOVERING:
                self._passed_tokens += 1
                self.debt = max(0, self.debt - 1)

    def grant_passed_tokens(self, requested: int) -> int:
        """Turn up to `requested` of those tokens into grants, and return their number."""
        with self._lock:
            count = min(requested, self._passed_tokens)
            self._passed_tokens -= count
            self._tokens += count
            return count

    def take_unused_grants(self, count: int) -> tuple[frozenset[int], int]:
        """Remove up to `count` unused grants. Return their permit IDs and the number of tokens."""
        with self._lock:
            permits = frozenset(self._permits.pop().id for _ in range(min(count, len(self._permits))))
            tokens = min(count, self._tokens)
            self._tokens -= tokens
            return permits, tokens

    def admit(self, job: Job, requests: int, now: datetime) -> None:
        """Consume a grant for the job, or raise `BreakerOpen`. A suspected poison job may borrow its token."""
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
                if breaker.state is State.RECOVERING and job.crashes >= POISON_CRASH_THRESHOLD:
                    self.debt += requests
                    return
        raise BreakerOpen(breaker.dependency)

    def held_permits(self) -> tuple[Permit, ...]:
        """Return the permits of the probes that are pending or running."""
        with self._lock:
            return (*self._permits, *self._probing.values())

    def pop_probe_permit(self, job: Job) -> Permit | None:
        """Remove and return the permit that the job's call used, if any."""
        if not self._probing:
            return None
        with self._lock:
            return self._probing.pop((job.key, job.epoch), None)

    def record_call(
        self, job: Job, *, failed: bool, slow: bool, began: float, now: float, slot: int
    ) -> TripReason | None:
        """Add a call to the window, unless it began before the breaker entered its current state."""
        with self._lock:
            if began < self._state_observed_at:
                return None
            if not failed and self.breaker.state is State.CLOSED:
                self._successes_by_slot[slot] += 1
            return self._window.add(now, order_id=job.key.order_id, failed=failed, slow=slow)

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
