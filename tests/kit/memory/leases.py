"""In-memory fake of the lease store.

A guarded transaction holds the table lock, so no lease can change owner during it. Dropping an owner without releasing
its leases simulates a killed process.
"""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import count

from orderwright.application.pipeline.ports.leases import Grant, LeaseLost, LeaseRow
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.errors import StoreUnavailable


@dataclass(frozen=True, slots=True, kw_only=True)
class _Lease:
    grant: Grant
    since: datetime
    expires_at: datetime
    outside: bool


class MemoryLeases:
    """A thread-safe lease table."""

    def __init__(self, clock: Callable[[], datetime]) -> None:
        self._clock = clock
        self._lock = threading.RLock()
        self._numbers = count(1)
        self._holders: dict[int, tuple[str, datetime]] = {}
        self._leases: dict[str, _Lease] = {}

    def register(self, name: str, time: timedelta) -> LeaseOwner:
        with self._lock:
            number = next(self._numbers)
            self._holders[number] = name, self._clock() + time
            return LeaseOwner(id=number, epoch=next(self._numbers))

    def acquire(self, name: str, holder: LeaseOwner, time: timedelta, *, outside: bool = False) -> Grant | None:
        with self._lock:
            if holder.id not in self._holders:
                raise StoreUnavailable("the lease owner is no longer registered")
            if self._is_held(self._leases.get(name)):
                return None
            now, grant = self._clock(), Grant(name=name, holder=holder.id, epoch=next(self._numbers))
            self._leases[name] = _Lease(grant=grant, since=now, expires_at=now + time, outside=outside)
            return grant

    def renew(self, holder: LeaseOwner, time: timedelta) -> frozenset[int] | None:
        with self._lock:
            now = self._clock()
            name, expires_at = self._holders.get(holder.id, ("", now))
            if expires_at <= now:
                return None
            self._holders[holder.id] = name, now + time
            active = [
                lease for lease in self._leases.values() if lease.grant.holder == holder.id and lease.expires_at > now
            ]
            self._leases |= {lease.grant.name: replace(lease, expires_at=now + time) for lease in active}
            return frozenset(lease.grant.epoch for lease in active)

    def is_connected(self, holder: LeaseOwner) -> bool:
        return holder.id in self._holders

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Open a transaction in which `guard` can be called."""
        with self._lock:
            yield

    def guard(self, transaction: object, grant: Grant) -> None:
        with self._lock:
            held = self._leases.get(grant.name)
            if held is None or held.grant != grant or held.expires_at <= self._clock():
                raise LeaseLost(grant.name, grant.epoch)

    def release(self, grant: Grant) -> bool:
        with self._lock:
            held = self._leases.get(grant.name)
            if held is None or held.grant != grant:
                return False
            del self._leases[grant.name]
            return True

    def unregister(self, holder: LeaseOwner) -> None:
        with self._lock:
            self._leases = {name: lease for name, lease in self._leases.items() if lease.grant.holder != holder.id}
            self.abandon(holder)

    def abandon(self, holder: LeaseOwner) -> None:
        with self._lock:
            self._holders.pop(holder.id, None)

    def rows(self) -> Sequence[LeaseRow]:
        with self._lock:
            return [self._row(self._leases[name]) for name in sorted(self._leases)]

    def _is_held(self, held: _Lease | None) -> bool:
        if held is None or held.expires_at <= self._clock():
            return False
        return held.outside or held.grant.holder in self._holders

    def _row(self, held: _Lease) -> LeaseRow:
        grant = held.grant
        name, _ = self._holders.get(grant.holder, (f"holder {grant.holder}", None))
        return LeaseRow(
            name=grant.name,
            holder=name,
            epoch=grant.epoch,
            since=held.since,
            expires_at=held.expires_at,
            outside=held.outside,
            beacon=grant.holder in self._holders,
            held=self._is_held(held),
        )
