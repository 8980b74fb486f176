"""Leases (locks that expire unless renewed) stored as PostgreSQL rows.

When a write requires a lease, the write's transaction checks that the process still owns the lease. The write fails if
the process has lost the lease. Expiry times use the database clock.
"""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any

from psycopg.errors import InsufficientPrivilege

from orderwright.application.pipeline.ports.leases import Grant, LeaseLost, LeaseRow
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.database import Connection, open_session
from orderwright.infrastructure.postgres.liveness_lock import LivenessLock
from orderwright.infrastructure.postgres.queries import load

_SQL = load("leases")
_JOB_QUEUE_SQL = load("job_queue")


class PostgresLeases:
    """Implements `LeaseStore`. Thread-safe. Liveness locks require a DSN that bypasses any pooler.

    Each lease owner holds an advisory lock that PostgreSQL releases when the owner dies. Another process can then take
    over the lease immediately. An owner sends its statements over that lock's connection, so it can renew only while it
    holds the lock. A write that needs a lease checks it in the same transaction, on any connection:

    - That transaction locks the lease row, so a concurrent takeover fails and is retried later.
    - A transaction that starts after a takeover finds no row with its token and raises `LeaseLost`.
    - If the owner freezes mid-transaction, the server ends its session when the lease would have expired.
    """

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn
        self._liveness_locks: dict[int, LivenessLock] = {}

    def register(self, name: str, time: timedelta) -> LeaseOwner:
        lock = LivenessLock(self._dsn, name, time)
        self._liveness_locks[lock.owner.id] = lock
        return lock.owner

    def acquire(self, name: str, holder: LeaseOwner, time: timedelta, *, outside: bool = False) -> Grant | None:
        arguments = {"name": name, "holder": holder.id, "time": time, "outside": outside}
        [(epoch,)] = self._lock_of(holder).rows(_SQL["take"], arguments)
        return None if epoch is None else Grant(name=name, holder=holder.id, epoch=epoch)

    def renew(self, holder: LeaseOwner, time: timedelta) -> frozenset[int] | None:
        lock = self._liveness_locks.get(holder.id)
        if lock is None or lock.is_closed:
            return None
        rows = lock.rows(_SQL["renew"], {"holder": holder.id, "time": time})
        if not rows:
            return None
        return frozenset(epoch for _, epoch in rows if epoch is not None)

    def is_connected(self, holder: LeaseOwner) -> bool:
        lock = self._liveness_locks.get(holder.id)
        return lock is not None and lock.is_held

    def guard(self, transaction: Connection, grant: Grant) -> None:
        """Verify the lease on `transaction`, a connection with an open transaction. Raises `LeaseLost`."""
        guard(transaction, grant)

    def release(self, grant: Grant) -> bool:
        arguments = {"name": grant.name, "epoch": grant.epoch, "holder": grant.holder}
        lock = self._liveness_locks.get(grant.holder)
        if lock is None or not lock.is_held:
            return bool(self._rows("release", arguments))
        return bool(lock.rows(_SQL["release"], arguments))

    def unregister(self, holder: LeaseOwner) -> None:
        try:
            self._lock_of(holder).rows(_SQL["release_all"], {"holder": holder.id})
            self._lock_of(holder).run(_JOB_QUEUE_SQL["unregister"], {"holder": holder.id})
        finally:
            self.abandon(holder)

    def abandon(self, holder: LeaseOwner) -> None:
        lock = self._liveness_locks.pop(holder.id, None)
        if lock is not None:
            lock.close()

    def rows(self) -> Sequence[LeaseRow]:
        return [
            LeaseRow(
                name=name,
                holder=holder,
                epoch=epoch,
                since=since,
                expires_at=expires_at,
                outside=outside,
                beacon=has_liveness_lock,
                held=held,
            )
            for name, holder, epoch, since, expires_at, outside, has_liveness_lock, held in self._lease_rows()
        ]

    def _lease_rows(self) -> list[tuple[Any, ...]]:
        """Read all leases, reusing an open connection if possible, because partition balancers poll often."""
        for lock in list(self._liveness_locks.values()):
            if lock.is_held:
                return lock.rows(_SQL["rows"], {})
        return self._rows("rows", {})

    def _lock_of(self, holder: LeaseOwner) -> LivenessLock:
        lock = self._liveness_locks.get(holder.id)
        if lock is None or lock.is_closed:
            raise StoreUnavailable("the database connection that holds this process's leases is closed")
        return lock

    def _rows(self, name: str, arguments: dict[str, Any]) -> list[tuple[Any, ...]]:
        with open_session(self._dsn, application="orderwright leases") as connection:
            return connection.execute(_SQL[name], arguments).fetchall()


def process_leases(dsn: str) -> list[LeaseRow]:
    """Return the registrations of workers and standby processes. Omit dead processes that own no jobs."""
    with open_session(dsn, application="orderwright leases") as connection:
        processes = connection.execute(_SQL["process_leases"]).fetchall()
        try:
            jobs = dict(connection.execute(_SQL["running_jobs"]).fetchall())
        except InsufficientPrivilege:  # the projector's database role cannot read the job queue
            jobs = {}
    return [
        LeaseRow(
            name=f"process:{owner}",
            holder=name,
            epoch=epoch,
            since=since,
            expires_at=expires_at,
            outside=False,
            beacon=beacon,
            held=held,
            jobs=jobs.get(owner),
        )
        for owner, name, epoch, since, expires_at, beacon, held in processes
        if held or jobs.get(owner)
    ]


def guard(connection: Connection, grant: Grant) -> None:
    """Verify the lease, and prevent a takeover until the connection's transaction ends. Raises `LeaseLost`."""
    if connection.execute(_SQL["guard"], {"name": grant.name, "epoch": grant.epoch}).fetchone() is None:
        raise LeaseLost(grant.name, grant.epoch)
