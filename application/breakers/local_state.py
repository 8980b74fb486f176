"""One process's in-memory state for a circuit breaker.

The state has three parts:

- A copy of the breaker's database row.
- The results of recent calls to the external service.
- Pending calls: the breaker has allowed these calls, but the process has not made them yet.
"""

import threading
from collections import Counter
from collections.abc import Sequence
from datetime import datetime

from orderwright.application.breakers.call_window import CallWindow, TripReason
from orderwright.application.breakers.model import Breaker, Changed, Limits, Permit, State
from orderwright.domain.errors import BreakerOpen
from orderwright.domain.process.core.jobs import Job

JobId = tuple[object, int]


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
        self._debt = 0
        self._successes_by_slot: Counter[int] = Counter()
        self._reported_outage_start: float | None = None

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
            self._tokens = self._debt = 0
            return before

    def set_limits(self, limits: Limits) -> None:
        """Apply new thresholds to the call window."""
        with self._lock:
            self._window.set_limits(limits)

    @property
    def debt(self) -> int:
        """The number of requests made in excess of the granted tokens."""
        return self._debt

    def add_grants(self, count: int, permits: tuple[Permit, ...]) -> int:
        """Add grants, one per job. Return how many remain after deducting `debt`."""
        with self._lock:
            self._permits += permits
            if self.breaker.state is not State.RECOVERING:
                return count
            paid = min(count, self._debt)
            self._debt -= paid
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
                    self._debt += requests - 1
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
        """Add a call to the window, unless it began before the breaker entered its current state."""
        with self._lock:
            if began < self._state_observed_at:
                return None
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
