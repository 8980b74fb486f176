"""Prevents a process from writing to PostgreSQL after it has lost its etcd lease (an expiring lock).

A fencing token is a number that increases each time a lease gets a new owner. The new owner stores its token in
PostgreSQL. Transactions of the previous owner then fail, because their token is lower than the stored token.
"""

from datetime import timedelta
from enum import Enum, auto

from orderwright.application.pipeline.ports.leases import Grant, LeaseLost
from orderwright.infrastructure.postgres.database import Connection, open_session
from orderwright.infrastructure.postgres.queries import load

_SQL = load("fencing_tokens")


class Fence(Enum):
    """The outcome of storing a token. `LOCKED` means that a transaction of the previous owner is still open."""

    RAISED = auto()
    TOKEN_TOO_OLD = auto()
    LOCKED = auto()


class FencingTokens:
    """Stores the current fencing token of each lease. Connects per call, because calls are rare.

    - A transaction that needs a lease locks the row that stores its token, so no other process can take the lease over.
    - A transaction that starts after a takeover finds a different token and raises `LeaseLost`.
    - If the lease owner freezes mid-transaction, the server ends its session when the lease would have expired.
    - If etcd is wiped or restored, new tokens continue from the highest one stored in PostgreSQL.

    See `migrations/0008_fences.sql`.
    """

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn

    def raise_to(self, name: str, epoch: int) -> Fence:
        """Block writes with tokens older than `epoch`, which must be higher than the stored token."""
        arguments = {"name": name, "epoch": epoch}
        with open_session(self._dsn, application="orderwright fences") as connection:
            connection.execute(_SQL["begin"], arguments)
            accepted: bool | None = connection.execute(_SQL["raise"], arguments).fetchall()[0][0]
        if accepted is None:
            return Fence.LOCKED
        return Fence.RAISED if accepted else Fence.TOKEN_TOO_OLD

    def token_upper_bound(self) -> int:
        """Return an upper bound on all fencing tokens ever issued. This consumes a token."""
        return self._value("greatest")

    def highest_external_token(self) -> int:
        """Return the highest token issued by an external lease store, or 0. Read-only."""
        return self._value("highest")

    def _value(self, name: str) -> int:
        with open_session(self._dsn, application="orderwright fences") as connection:
            [(value,)] = connection.execute(_SQL[name], {}).fetchall()
        return int(value)


def guard(connection: Connection, grant: Grant, time: timedelta) -> None:
    """Verify the token in the open transaction and limit its duration to `time`. Raises `LeaseLost`."""
    arguments = {"name": grant.name, "epoch": grant.epoch, "time_ms": max(1000, int(time.total_seconds() * 1000))}
    if connection.execute(_SQL["guard"], arguments).fetchone() is None:
        raise LeaseLost(grant.name, grant.epoch)
