"""Choose the database server for read model queries.

Queries normally go to the read replica. They go to the primary if the replica is unconfigured, unreachable or lagging.
"""

from collections.abc import Callable, Sequence
from threading import Lock
from typing import TYPE_CHECKING, TypeVar

import structlog

from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres import replica
from orderwright.infrastructure.postgres.database import Database, validate_dsn

if TYPE_CHECKING:
    from contextlib import ExitStack

    from orderwright.application.settings.startup_settings import Settings
    from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries

T = TypeVar("T")
log = structlog.get_logger()


class ReplicaRouter:
    """Opens connection pools to the replica and the primary on first use. They close with `exit_stack`."""

    def __init__(self, settings: "Settings", primary: str, exit_stack: "ExitStack", supplied: Sequence[str]) -> None:
        self._supplied = supplied
        self._settings = settings
        self._primary = primary
        self._exit_stack = exit_stack
        self._lock = Lock()  # concurrent first requests must share their connections
        self._warned = False
        self._queries: dict[str, ReadModelQueries] = {}
        url = settings.replica_url
        self.replica = validate_dsn(url.get_secret_value(), "replica_url") if url else None

    def query(self, query: Callable[["ReadModelQueries"], T], *, models: Sequence[str], at_least: int = 0) -> T:
        """Run `query` on the replica once `models` have reached position `at_least`, falling back to the primary.

        Raises `replica.NotCaughtUp` if they do not reach it in time on the primary either.
        """
        wait_s = self._settings.replica_wait_s
        if self.replica is not None:
            try:
                lag_s = self._settings.replica_lag_s
                replica.require(self.replica, lag_s=lag_s, models=models, at_least=at_least, wait_s=wait_s)
                return query(self.queries(self.replica))
            except StoreUnavailable as error:
                if not self._warned:
                    log.warning("querying the primary instead of the replica", why=str(error))
                self._warned = True
        if at_least:
            replica.await_position(self._primary, models=models, at_least=at_least, wait_s=wait_s)
        return query(self.on_primary())

    def lag(self) -> tuple[bool, float | None] | None:
        """Return whether the replica is a standby and its lag in seconds, or None if there is no replica."""
        return None if self.replica is None else replica.state(self.replica)

    def on_primary(self) -> "ReadModelQueries":
        """Return the query interface for the primary."""
        return self.queries(self._primary)

    def queries(self, dsn: str) -> "ReadModelQueries":
        """Return the query interface for one server."""
        from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries

        with self._lock:
            if dsn not in self._queries:
                writable = dsn != self.replica
                database = Database(dsn, application="orderwright queries", size=2, writable=writable)
                self._exit_stack.callback(database.close)
                self._queries[dsn] = ReadModelQueries(database, self._supplied)
        return self._queries[dsn]
