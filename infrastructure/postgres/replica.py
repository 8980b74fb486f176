"""Chooses the database server for read model queries.

Queries normally go to the read replica. They go to the primary if the replica is unconfigured, unreachable or lagging.
"""

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, nullcontext
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.database import Connection, Database, open_session, validate_dsn, with_timeout

if TYPE_CHECKING:
    from orderwright.application.pipeline.settings.startup_settings import Settings
    from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries

T = TypeVar("T")
log = get_logger()

POLL_INTERVAL_S = 0.02
_CALL_TIMEOUT_S = 3.0
_STATE = """SELECT pg_is_in_recovery(), CASE
    WHEN NOT pg_is_in_recovery() THEN 0
    WHEN EXISTS (SELECT FROM pg_stat_wal_receiver) AND pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0
    ELSE extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp()) END::double precision"""
_MIN_CHECKPOINT = """SELECT min(coalesce(p.position, 0))
FROM unnest(%s::text[]) AS m(name)
LEFT JOIN (SELECT c.model, min(c.position) AS position FROM checkpoints c GROUP BY c.model) AS p ON p.model = m.name"""


class NotCaughtUp(StoreUnavailable):
    """The server has not yet caught up with the data that the caller needs."""


class ReplicaState(NamedTuple):
    """Replication status. `lag_s` is None if nothing has been replayed yet."""

    is_standby: bool
    lag_s: float | None


class ReplicaRouter:
    """Opens connection pools to the replica and the primary on first use. They close with `exit_stack`."""

    def __init__(
        self,
        settings: "Settings",
        primary: str,
        exit_stack: ExitStack,
        supplied: Sequence[str],
        primary_pool: Database | None = None,
    ) -> None:
        self._primary_pool = primary_pool
        self._supplied = supplied
        self._settings = settings
        self._primary = primary
        self._exit_stack = exit_stack
        self._lock = threading.Lock()  # concurrent first requests must share their connections
        self._warned = False
        self._queries: dict[str, ReadModelQueries] = {}
        url = settings.replica_url
        self.replica = validate_dsn(url.get_secret_value(), "replica_url") if url else None

    def query(self, query: Callable[["ReadModelQueries"], T], *, models: Sequence[str], at_least: int = 0) -> T:
        """Run `query` on the replica once `models` have reached position `at_least`, falling back to the primary.

        Raises `NotCaughtUp` if they do not reach it in time on the primary either.
        """
        if self.replica is not None:
            try:
                self._require_fresh(self.replica, models, at_least)
                return query(self.queries(self.replica))
            except StoreUnavailable as error:
                if not self._warned:
                    log.warning("querying the primary instead of the replica", why=str(error))
                self._warned = True
        if at_least:
            self._await_primary(models, at_least)
        return query(self.on_primary())

    def lag(self) -> tuple[bool, float | None] | None:
        """Return whether the replica is a standby and its lag in seconds, or None if there is no replica."""
        return None if self.replica is None else state(self.replica)

    def on_primary(self) -> "ReadModelQueries":
        """Return the query interface for the primary."""
        return self.queries(self._primary)

    def queries(self, dsn: str) -> "ReadModelQueries":
        """Return the query interface for one server."""
        from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries

        with self._lock:
            if dsn not in self._queries:
                self._queries[dsn] = ReadModelQueries(
                    self._open_pool(dsn), self._supplied, self._settings.parcel_overdue_after_s
                )
        return self._queries[dsn]

    def _open_pool(self, dsn: str) -> Database:
        if self._primary_pool and dsn == self._primary:
            return self._primary_pool
        database = Database(dsn, application="orderwright queries", size=2, writable=dsn != self.replica)
        self._exit_stack.callback(database.close)
        return database

    def _await_primary(self, models: Sequence[str], at_least: int) -> None:
        wait_s = self._settings.replica_wait_s
        if self._primary_pool:  # other queries need its connections between the polls
            _wait_for_position(self._primary_pool, models, at_least, wait_s)
        else:
            with open_session(self._primary, application="orderwright position") as connection:
                _wait_for_position(connection, models, at_least, wait_s)

    def _require_fresh(self, dsn: str, models: Sequence[str], at_least: int) -> None:
        """Wait until the replica's read models are fresh enough. Raises `NotCaughtUp` or `StoreUnavailable`.

        Two checks run on the replica and need no special privileges:

        - Lag is zero if the WAL receiver is running and all received WAL is replayed; otherwise it is the age of the
          last replayed commit. A dead connection can go unnoticed for up to `wal_receiver_timeout`.
        - For read-your-writes consistency, the replica's checkpoints must have reached the position of the caller's
          write.

        Lag, outages and recovery conflicts all raise `StoreUnavailable`, so the caller can fall back to the primary.
        """
        with open_session(dsn, application="orderwright replica", writable=False) as connection:
            status = _state(connection)
            if status.lag_s is None or status.lag_s > self._settings.replica_lag_s:
                raise NotCaughtUp(f"the replica is {'far' if status.lag_s is None else f'{status.lag_s:.0f} s'} behind")
            _wait_for_position(connection, models, at_least, self._settings.replica_wait_s)


def state(dsn: str) -> ReplicaState:
    """Return the replication status. Raises `StoreUnavailable`."""
    with open_session(dsn, application="orderwright replica", writable=False) as connection:
        return _state(connection)


def _state(connection: Connection) -> ReplicaState:
    with with_timeout(connection, _CALL_TIMEOUT_S):
        [row] = connection.execute(_STATE)
    return ReplicaState(*row)


def _wait_for_position(source: Connection | Database, models: Sequence[str], at_least: int, wait_s: float) -> None:
    deadline = time.monotonic() + wait_s
    while (reached := _min_checkpoint(source, models)) < at_least:
        if time.monotonic() > deadline:
            raise NotCaughtUp(
                f"read model {' or '.join(models)} has processed events only up to position {reached},"
                f" but the query needs position {at_least}; check that orderwright projector is running"
            )
        time.sleep(POLL_INTERVAL_S)


def _min_checkpoint(source: Connection | Database, models: Sequence[str]) -> int:
    borrowed = source.connection() if isinstance(source, Database) else nullcontext(source)
    with borrowed as connection, with_timeout(connection, _CALL_TIMEOUT_S):
        [(position,)] = connection.execute(_MIN_CHECKPOINT, [list(models)])
    return int(position)
