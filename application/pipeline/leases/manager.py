"""Acquire leases (locks that expire unless renewed) and renew them in a background thread.

Use `with leases.hold("projector:order_summary") as lease:` to hold a lease for the duration of a block.

A process can lose a lease at any time, for example during a long pause. Call `lease.guard(connection)` in each database
transaction that the lease protects. The call raises `LeaseLost` if the lease has a new owner. Before a side effect
outside the database, check `lease.trusted()`. That method returns False once the lease is close to expiring.
"""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from typing import Any

from orderwright.application.pipeline.ports.leases import Grant, LeaseLost, LeaseStore, LeaseTaken
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.application.support.concurrency.randomness import default_rng
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import Logger, get_logger
from orderwright.domain.errors import StoreUnavailable

log = get_logger()

POLL_INTERVAL_S = 0.25
TRUSTED_FRACTION = 0.9
_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def boot_clock() -> float:
    """Return monotonic seconds, including time spent in system suspend where the platform supports it."""
    return time.clock_gettime(_CLOCK)


class Lease:
    """A lease that this process holds or used to hold.

    `epoch` is the fencing token, which is greater than that of every previous owner.

    `guard` is sufficient for database writes. To protect an external resource, pass `outside=True`: such a lease is
    never reassigned before it expires, even if the owner's liveness lock is gone, so `trusted` stays correct when
    connections fail. For other leases, `trusted` can be wrong until the process notices the lost lock: up to 250 ms if
    the connection closes visibly, or until the next renewal if the network hides the failure.
    """

    def __init__(
        self,
        grant: Grant,
        table: LeaseStore,
        clock: Callable[[], float],
        on_lost: Callable[[], object],
        log: Logger = log,
    ) -> None:
        self.grant = grant
        self.name = grant.name
        self.epoch = grant.epoch
        self._table = table
        self._clock = clock
        self._on_lost = on_lost
        self._log = log
        self._trusted_until = float("-inf")
        self._ended = False

    def trusted(self) -> bool:
        """Return whether the lease is still valid according to the local clock."""
        return not self._ended and self._clock() < self._trusted_until

    def has_ended(self) -> bool:
        """Return whether the lease was released or lost. If not, a late renewal can make it trusted again."""
        return self._ended

    def check(self) -> None:
        """Raise `LeaseLost` unless the lease is trusted."""
        if not self.trusted():
            raise LeaseLost(self.name, self.epoch)

    def guard(self, transaction: Any) -> None:  # noqa: ANN401 - the type depends on the lease backend
        """Fence a transaction so that it commits only under this lease. Raises `LeaseLost`."""
        self._table.guard(transaction, self.grant)

    def trust(self, until: float) -> None:
        """Extend local validity. Never shorten it: the lease may have been acquired during an earlier renewal."""
        self._trusted_until = max(self._trusted_until, until)

    def end(self) -> None:
        """Mark the lease as released."""
        self._ended = True

    def mark_lost(self) -> None:
        """Mark the lease as lost and call `on_lost` once."""
        if not self._ended:
            self._ended = True
            self._log.warning("lease lost", lease=self.name, epoch=self.epoch)
            self._on_lost()


class LeaseManager:
    """The leases of the process `name`, each valid for `time` and stored in `table`. Thread-safe.

    One thread renews all leases of the process three times per lease duration, and checks the liveness lock's
    connection every 250 ms. A lease is trusted for 90% of its duration, measured from just before the last renewal
    request on a monotonic clock that includes system suspend. The wall clock is never used.

    A lease presumed lost may still be assigned to this process in the table, where renewals would keep it forever,
    unused. It is therefore released one lease duration later, when it is certain to be out of use.
    """

    def __init__(
        self,
        table: LeaseStore,
        name: str,
        time: timedelta = timedelta(seconds=10),
        *,
        clock: Callable[[], float] = boot_clock,
        log: Logger = log,
    ) -> None:
        self.table = table
        self.time = time
        self._name = name
        self._log = log
        self._clock = clock
        self._lock = threading.RLock()
        self._owner: LeaseOwner | None = None
        self._held: dict[int, Lease] = {}  # by epoch
        self._lost: list[tuple[float, Lease]] = []  # leases still to release in the table, each with the earliest time
        self._renewed_at = float("-inf")
        self._failed_renewals = 0
        self._stop = threading.Event()
        self._thread: threading.Thread | None = None

    @contextmanager
    def hold(
        self,
        name: str,
        *,
        wait_s: float = 0.0,
        outside: bool = False,
        on_lost: Callable[[], object] = lambda: None,
    ) -> Iterator[Lease]:
        """Hold a lease for the duration of the block.

        Raises `LeaseTaken` if it does not become free within `wait_s` seconds, or `StoreUnavailable`.
        """
        lease = self._wait_for(name, wait_s, outside=outside, on_lost=on_lost)
        try:
            yield lease
        finally:
            self.release(lease)

    def take(self, name: str, *, outside: bool = False, on_lost: Callable[[], object] = lambda: None) -> Lease | None:
        """Acquire a lease, or return None if it is taken. The caller must `release` it. Raises `StoreUnavailable`."""
        owner = self._ensure_registered()
        requested_at = self._clock()
        grant = self.table.acquire(name, owner, self.time, outside=outside)
        if grant is None:
            return None
        lease = Lease(grant, self.table, self._clock, on_lost, self._log)
        lease.trust(requested_at + self._trust_s)
        with self._lock:
            self._held[lease.epoch] = lease
        self._log.info("lease taken", lease=name, epoch=lease.epoch)
        return lease

    def release(self, lease: Lease) -> None:
        """Release a lease. Never raises: if the store is unavailable, it is released later or expires."""
        was_trusted = lease.trusted()
        lease.end()
        with self._lock:
            self._held.pop(lease.epoch, None)
        try:
            was_owned = self.table.release(lease.grant)
        except StoreUnavailable as error:
            self._log.warning("failed to release lease; it will expire", lease=lease.name, reason=error.reason)
            self._lost.append((self._clock(), lease))  # retry, or this owner's renewals would keep it forever
            return
        if was_trusted and not was_owned:
            self._log.error("lease was lost while still considered valid", lease=lease.name, epoch=lease.epoch)

    def close(self) -> None:
        """Release all leases and deregister as a lease owner."""
        self._stop.set()
        with self._lock:
            owner = self._owner
            self._owner = None
            held = list(self._held.values())
            self._held = {}
        for lease in held:
            lease.end()
        if owner is not None:
            with suppress(StoreUnavailable):
                self.table.unregister(owner)
        if self._thread is not None and self._thread is not threading.current_thread():
            self._thread.join(1.0)

    @property
    def _trust_s(self) -> float:
        return TRUSTED_FRACTION * self.time.total_seconds()

    def _wait_for(self, name: str, wait_s: float, *, outside: bool, on_lost: Callable[[], object]) -> Lease:
        deadline = time.monotonic() + wait_s
        while True:  # no backoff, so that even after a long wait the lease is acquired soon after it is free
            problem: LeaseTaken | StoreUnavailable = LeaseTaken(name)
            try:
                if lease := self.take(name, outside=outside, on_lost=on_lost):
                    return lease
            except StoreUnavailable as error:
                problem = error
            remaining_s = deadline - time.monotonic()
            if remaining_s <= 0:
                raise problem
            is_closed = self._stop.wait(min(remaining_s, POLL_INTERVAL_S * default_rng.uniform(0.5, 1.0)))
            if is_closed:
                raise problem

    def _ensure_registered(self) -> LeaseOwner:
        """Return this process's lease owner registration, registering again if it was lost."""
        if self._stop.is_set():
            raise StoreUnavailable("cannot acquire a lease: the lease manager is closed")
        with self._lock:
            if self._owner is not None and not self.table.is_connected(self._owner):
                self._renew(self._owner)  # a mere notice from the server also makes `is_connected` false
            if self._owner is not None and not self.table.is_connected(self._owner):
                self._lose_all()
            if self._owner is None:
                requested_at = self._clock()
                self._owner = self.table.register(self._name, self.time)
                self._renewed_at = requested_at
            if self._thread is None:
                self._thread = OwnThread(target=self._renewal_loop, name="leases", daemon=True)
                self._thread.start()
            return self._owner

    def _renewal_loop(self) -> None:
        renew_interval_s = self.time.total_seconds() / 3
        while not self._stop.wait(min(POLL_INTERVAL_S, renew_interval_s)):
            owner = self._owner
            if owner is None:
                continue
            is_due = self._clock() - self._renewed_at >= renew_interval_s
            if is_due or not self.table.is_connected(owner):
                try:
                    self._renew(owner)
                except Exception:  # noqa: BLE001 - the renewal thread must survive any error
                    self._log.exception("leases not renewed")
            self._lose_untrusted()
            self._release_lost()

    def _renew(self, owner: LeaseOwner) -> None:
        """Renew all leases. A lease acquired during the request is not lost just because the response omits it."""
        held_before_request = list(self._held.values())
        requested_at = self._clock()
        try:
            renewed_epochs = self.table.renew(owner, self.time)
        except StoreUnavailable as error:
            self._failed_renewals += 1
            if self._failed_renewals == 1:
                self._log.warning("leases not renewed", reason=error.reason)
            return
        self._failed_renewals = 0
        with self._lock:
            if owner is not self._owner:
                return
            if renewed_epochs is None:  # the owner's registration has expired
                self._lose_all()
                return
            self._renewed_at = requested_at
            for lease in list(self._held.values()):
                if lease.epoch in renewed_epochs:
                    lease.trust(requested_at + self._trust_s)
                elif lease in held_before_request:
                    self._lose(lease)

    def _lose_untrusted(self) -> None:
        with self._lock:
            for lease in list(self._held.values()):
                if not lease.trusted():
                    self._lose(lease)

    def _lose_all(self) -> None:
        """Give up every lease and the registration, because the liveness lock is gone."""
        owner = self._owner
        self._owner = None
        for lease in list(self._held.values()):
            self._lose(lease)
        if owner is not None:
            self.table.abandon(owner)

    def _lose(self, lease: Lease) -> None:
        was_held = self._held.pop(lease.epoch, None) is not None
        if was_held:
            self._lost.append((self._clock() + self.time.total_seconds(), lease))
            lease.mark_lost()

    def _release_lost(self) -> None:
        """Release leases lost at least one lease duration ago. If the store is unavailable, retry later."""
        with self._lock:
            due = [(release_at, lease) for release_at, lease in self._lost if release_at <= self._clock()]
        for release_at, lease in due:
            try:
                self.table.release(lease.grant)
            except StoreUnavailable:
                return
            self._lost.remove((release_at, lease))
