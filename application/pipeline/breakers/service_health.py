"""Track when each external service last worked, to decide whether a failure belongs to the service or to the job.

Only another call can tell the two causes apart. The job is at fault if these three things happen one after the other,
without overlap:

1. The job fails.
2. A call to the same service succeeds, on any worker.
3. The job fails again.

A service that fails at random produces that sequence too, but its retries succeed, unlike those of a failing order.
For a while after a successful retry, step 2 therefore needs several jobs in a row that succeed without one.

Workers share what they observe through the database, so it survives a restart.
"""

import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from orderwright.domain.errors import StoreUnavailable

SYNC_INTERVAL_S = 1.0
UNRELIABLE_FOR = timedelta(minutes=15)
RELIABLE_STREAK = 8  # a service that fails two calls in three reaches this once in 6,561 jobs


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceHealth:
    """When a service's latest successful call began, and when the first call after that time failed.

    `retried_at` is when the latest successful retry began, and `streak` counts the successes since then.
    """

    succeeded_at: datetime | None = None
    failing_since: datetime | None = None
    retried_at: datetime | None = None
    streak: int = 0

    def has_worked_since(self, moment: datetime) -> bool:
        if self.succeeded_at is None or self.succeeded_at <= moment:
            return False
        has_recent_retry = self.retried_at is not None and self.succeeded_at - self.retried_at < UNRELIABLE_FOR
        return not has_recent_retry or self.streak >= RELIABLE_STREAK

    def merge(self, other: "ServiceHealth") -> "ServiceHealth":
        """Add a later observation."""
        succeeded_at = max(filter(None, (self.succeeded_at, other.succeeded_at)), default=None)
        failures = filter(None, (self.failing_since, other.failing_since))
        failing_since = min((at for at in failures if succeeded_at is None or at > succeeded_at), default=None)
        return ServiceHealth(
            succeeded_at=succeeded_at,
            failing_since=failing_since,
            retried_at=other.retried_at or self.retried_at,
            streak=other.streak if other.retried_at else self.streak + other.streak,
        )


UNOBSERVED = ServiceHealth()
MergeHealth = Callable[[Mapping[str, ServiceHealth]], Mapping[str, ServiceHealth]]


class ServiceHealthCache:
    """One process's view of the health of all services. Thread-safe; only `sync` accesses the store."""

    def __init__(self, merge_stored: MergeHealth) -> None:
        self._merge_stored = merge_stored
        self._lock = threading.Lock()
        self._stored: dict[str, ServiceHealth] = {}
        self._unsaved: dict[str, ServiceHealth] = {}
        self._successes: dict[str, tuple[datetime, int]] = {}  # the latest start and the count, not yet in `_unsaved`
        self._sync_at = float("-inf")

    def get(self, dependency: str) -> ServiceHealth:
        with self._lock:
            self._merge_successes()
            return self._stored.get(dependency, UNOBSERVED).merge(self._unsaved.get(dependency, UNOBSERVED))

    def record(self, dependency: str, observed: ServiceHealth) -> None:
        with self._lock:
            self._merge_successes()
            self._merge(dependency, observed)

    def record_success(self, dependency: str, began_at: datetime) -> None:
        """Record a successful first attempt. Nearly every call is one, so the cache merges them in bulk."""
        with self._lock:
            latest, count = self._successes.get(dependency, (began_at, 0))
            self._successes[dependency] = (max(latest, began_at), count + 1)

    def sync(self, now: float) -> None:
        """Save new observations if that is due, and load what other processes know about the same services."""
        with self._lock:
            self._merge_successes()
            if not self._unsaved or now < self._sync_at:
                return
            self._sync_at = now + SYNC_INTERVAL_S
            observations = self._unsaved
            self._unsaved = {}
        try:
            stored = self._merge_stored(observations)
        except StoreUnavailable:
            for dependency, observed in observations.items():
                self.record(dependency, observed)
            raise
        with self._lock:
            self._stored.update(stored)

    def _merge_successes(self) -> None:
        for dependency, (latest, count) in self._successes.items():
            self._merge(dependency, ServiceHealth(succeeded_at=latest, streak=count))
        self._successes.clear()

    def _merge(self, dependency: str, observed: ServiceHealth) -> None:
        self._unsaved[dependency] = self._unsaved.get(dependency, UNOBSERVED).merge(observed)
