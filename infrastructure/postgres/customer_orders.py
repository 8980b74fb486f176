"""Finds a customer's orders by pseudonym (the opaque ID that is stored in place of the real customer ID).

The lookup uses the `order_summary` read model. It first waits until that read model is up to date, so that the result
includes recent orders.
"""

import time
from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres import replica
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.postgres.store import PostgresStore

_EVENTS, _SQL = load("events"), load("read_models")
_APPEND_TIMEOUT_S = 40.0  # slightly longer than the statement timeout
_POLL_INTERVAL_S = 0.02


class CustomerOrder(NamedTuple):
    """One order. `owner` is the pseudonym of its customer."""

    order_id: str
    owner: str
    is_open: bool
    placed_at: datetime


class CustomerOrders:
    """Queries the primary server. `wait_s` is how long to wait for the read model."""

    def __init__(self, store: PostgresStore, dsn: str, *, wait_s: float) -> None:
        self._store = store
        self._dsn = dsn
        self._wait_s = wait_s

    def of(self, owners: Sequence[str]) -> list[CustomerOrder]:
        """Return the orders of these pseudonyms. Raises `StoreUnavailable` if the read model does not catch up."""
        head = self._head()
        replica.await_position(self._dsn, models=["order_summary"], at_least=head, wait_s=self._wait_s)
        with self._store.transaction() as transaction:
            rows = transaction.connection.execute(_SQL["of_customers"], {"owners": list(owners)}).fetchall()
        return [CustomerOrder(*row) for row in rows]

    def _head(self) -> int:
        """Wait for the appends in progress to finish, then return the head position."""
        deadline = time.monotonic() + _APPEND_TIMEOUT_S
        with self._store.transaction() as transaction:
            in_progress = _appenders(transaction.connection)
        while in_progress:
            if time.monotonic() > deadline:
                raise StoreUnavailable(
                    "timed out waiting for another transaction to finish storing events; look for a long-running "
                    "transaction in pg_stat_activity"
                )
            time.sleep(_POLL_INTERVAL_S)
            with self._store.transaction() as transaction:
                in_progress &= _appenders(transaction.connection)
        return self._store.head()


def _appenders(connection: Connection) -> set[str]:
    return {row[0] for row in connection.execute(_EVENTS["appenders"])}
