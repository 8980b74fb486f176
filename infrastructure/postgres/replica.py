"""Checks whether a streaming replica is fresh enough to serve read model queries.

If the replica is unreachable or too far behind, the check raises `StoreUnavailable`, so that the caller can query the
primary instead.
"""

import time
from collections.abc import Sequence
from contextlib import closing
from typing import NamedTuple

from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.database import Connection, connect, translate_errors, with_timeout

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


def state(dsn: str) -> ReplicaState:
    """Return the replication status. Raises `StoreUnavailable`."""
    with closing(connect(dsn, application="orderwright replica", writable=False)) as connection:
        return _state(connection)


def require(dsn: str, *, lag_s: float, models: Sequence[str], at_least: int, wait_s: float) -> None:
    """Wait until the replica's read models are fresh enough. Raises `NotCaughtUp` or `StoreUnavailable`.

    Two checks run on the replica and need no special privileges:

    - Lag is zero if the WAL receiver is running and all received WAL is replayed; otherwise it is the age of the last
      replayed commit. A dead connection can go unnoticed for up to `wal_receiver_timeout`.
    - For read-your-writes consistency, the replica's checkpoints must have reached the position of the caller's write.

    Lag, outages and recovery conflicts all raise `StoreUnavailable`, so the caller can fall back to the primary.
    """
    with closing(connect(dsn, application="orderwright replica", writable=False)) as connection:
        status = _state(connection)
        if status.lag_s is None or status.lag_s > lag_s:
            raise NotCaughtUp(f"the replica is {'far' if status.lag_s is None else f'{status.lag_s:.0f} s'} behind")
        _wait_for_position(connection, models, at_least, wait_s)


def await_position(dsn: str, *, models: Sequence[str], at_least: int, wait_s: float) -> None:
    """Wait until the primary's read models reach a position. Raises `NotCaughtUp`."""
    with closing(connect(dsn, application="orderwright position")) as connection:
        _wait_for_position(connection, models, at_least, wait_s)


def _state(connection: Connection) -> ReplicaState:
    with translate_errors(), with_timeout(connection, _CALL_TIMEOUT_S):
        row = connection.execute(_STATE).fetchone()
    return ReplicaState(*row) if row else ReplicaState(is_standby=False, lag_s=None)


def _wait_for_position(connection: Connection, models: Sequence[str], at_least: int, wait_s: float) -> None:
    deadline = time.monotonic() + wait_s
    while (reached := _min_checkpoint(connection, models)) < at_least:
        if time.monotonic() > deadline:
            raise NotCaughtUp(
                f"read model {' or '.join(models)} has processed events only up to position {reached},"
                f" but the query needs position {at_least}; check that orderwright projector is running"
            )
        time.sleep(POLL_INTERVAL_S)


def _min_checkpoint(connection: Connection, models: Sequence[str]) -> int:
    with translate_errors(), with_timeout(connection, _CALL_TIMEOUT_S):
        row = connection.execute(_MIN_CHECKPOINT, [list(models)]).fetchone()
    return int(row[0]) if row else 0
