"""Acquire and renew a worker's lease, which is its time-limited ownership of the jobs that it has claimed.

A background thread renews the lease. If renewals keep failing until the lease expires, the worker must assume that
other workers have taken over its jobs.
"""

import threading
from collections.abc import Callable, Sequence
from datetime import timedelta

from orderwright.application.pipeline.leases.manager import boot_clock
from orderwright.application.pipeline.ports.store import LeaseOwner, LeaseOwnerRegistry
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import StoreUnavailable

log = get_logger()


class WorkerLease:
    """A worker's registration as a lease owner. The worker registers again each time it loses the lease.

    Other processes use the database clock to decide that the lease has expired. The worker uses a monotonic clock that
    includes time spent in system suspend.
    """

    def __init__(
        self,
        registry: LeaseOwnerRegistry,
        name: str,
        lease: timedelta,
        on_lost: Callable[[], None],
        clock: Callable[[], float] = boot_clock,
    ) -> None:
        self._registry = registry
        self._name = name
        self._lease = lease
        self._lease_s = lease.total_seconds()
        self._on_lost = on_lost
        self._clock = clock
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._renewed_at = float("-inf")
        self._current: LeaseOwner | None = None
        self._former: list[LeaseOwner] = []
        self._clearing_lock = threading.Lock()
        self.on_acquired: Callable[[], object] = lambda: None

    @property
    def current(self) -> LeaseOwner:
        """The current registration. Raises `StoreUnavailable` if the worker is not registered."""
        owner = self._current
        if owner is None:
            raise StoreUnavailable("the worker is not registered as a lease owner")
        return owner

    def acquire(self, reclaim: Callable[[LeaseOwner, Sequence[LeaseOwner]], None] | None = None) -> LeaseOwner:
        """Register as a new lease owner, replacing any previous registration. Raises `StoreUnavailable`.

        `reclaim` gets the new and the former registrations, before the jobs of the former ones are released.
        """
        if self._current is not None:
            former = self._current
            self._current = None
            self._retire(former)
        requested_at = self._clock()
        reach("before_register")
        owner = self._registry.register(self._name, self._lease)
        try:
            self.on_acquired()  # if it fails, the worker must not use the lease
            if reclaim:
                reclaim(owner, tuple(self._former))
        except StoreUnavailable:
            self._retire(owner)
            raise
        with self._lock:
            self._current = owner
            self._renewed_at = requested_at
        self._clear_false_crashes()
        return owner

    def is_lost(self) -> bool:
        """Return whether the lease may have expired, in which case the worker must assume that it owns no jobs."""
        return self._current is None or self._clock() - self._renewed_at > self._lease_s

    def current_epoch(self) -> int | None:
        """Return the fencing token of the current lease, or None if there is no valid lease."""
        owner = self._current
        return None if owner is None or self.is_lost() else owner.epoch

    def release(self) -> None:
        """Release all jobs and deregister, unless the lease is already lost. Raises `StoreUnavailable`."""
        self._stop.set()
        reach("before_release")
        if self._current is not None and not self.is_lost():
            self._registry.release(self._current)

    def stop(self) -> None:
        """Stop renewing. The registration remains until it is released or expires."""
        self._stop.set()

    def renew_until_stopped(self) -> None:
        """Renew the lease three times per lease duration until stopped."""
        while not self._stop.wait(self._lease_s / 3):
            self.renew()

    def renew(self) -> None:
        """Renew the lease, if any. Store errors are logged and not raised."""
        owner = self._current
        if owner is not None:
            renewed, requested_at = self._renew(owner)
            self._record_renewal(owner, renewed=renewed, requested_at=requested_at)
            self._clear_false_crashes()  # after the renewal, because this can be slow
            reach("after_renew")

    def _retire(self, owner: LeaseOwner) -> None:
        self._former.append(owner)
        self._registry.abandon(owner)

    def _clear_false_crashes(self) -> None:
        """Release the jobs of earlier registrations and undo their crash count, since this worker did not crash."""
        if not self._clearing_lock.acquire(blocking=False):
            return
        try:
            while self._former:
                released = self._registry.clear_false_crashes(self._former[-1])
                log.info("released jobs of a previous lease", runs=released)
                self._former.pop()
        except StoreUnavailable as error:
            log.warning("failed to release jobs of a previous lease; will retry", reason=error.reason)
        finally:
            self._clearing_lock.release()

    def _renew(self, owner: LeaseOwner) -> tuple[bool, float]:
        """Try to renew. Return whether the lease is presumed held, and when that was last confirmed."""
        requested_at = self._clock()
        try:
            reach("before_renew")
            return self._registry.renew(owner, self._lease), requested_at
        except StoreUnavailable as error:
            log.warning("lease not renewed", reason=error.reason, throttle=True)
            return True, self._renewed_at  # presumed held until it expires
        except Exception:  # the renewal thread must survive any error
            log.exception("lease not renewed")
            return False, requested_at

    def _record_renewal(self, owner: LeaseOwner, *, renewed: bool, requested_at: float) -> None:
        with self._lock:
            if owner is not self._current:
                return
            self._renewed_at = requested_at if renewed else float("-inf")
        if self.is_lost():
            self._on_lost()
