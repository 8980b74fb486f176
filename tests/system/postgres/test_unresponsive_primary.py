"""A statement that waits for an unresponsive primary ends soon after another server is promoted, and not before."""

import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.infrastructure.postgres.database import Connection, connect, with_timeout
from orderwright.infrastructure.postgres_failover import PROMOTION_CHECK_INTERVAL_S, StalePrimary
from tests.kit.servers.postgres_pair import PrimaryAndReplica
from tests.kit.waiting import await_that

DEADLINE_S = 30.0
WAITING_FOR_REPLICA = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


@pytest.fixture
def connection(pair: PrimaryAndReplica) -> Iterator[Connection]:
    """A connection whose statements fail with an error other than `StalePrimary` after the deadline."""
    with closing(connect(pair.dsn, application="test")) as connection, with_timeout(connection, DEADLINE_S):
        yield connection


@pytest.mark.night
def test_statement_on_a_frozen_primary_ends_after_a_promotion(pair: PrimaryAndReplica, connection: Connection) -> None:
    with pair.primary.frozen():
        pair.promote()
        with pytest.raises(StalePrimary):
            connection.execute("SELECT")
        assert connection.closed


def test_unreplicated_commit_waits_beyond_the_statement_timeout_and_fails_after_a_promotion(
    pair: PrimaryAndReplica, connection: Connection
) -> None:
    """PostgreSQL reports success if a wait for the replica is cancelled, so no timeout may cancel it."""
    pair.cut_replica()
    pair.primary.alter(synchronous_standby_names="*")
    with ThreadPoolExecutor() as threads, pair.primary.connect() as observer:
        # The checkpointer applies the setting, so a completed checkpoint shows that it is in effect.
        await_that(lambda: observer.execute("SHOW synchronous_standby_names").fetchone() == ("*",))
        observer.execute("CHECKPOINT")
        connection.execute("SET statement_timeout = '1s'")
        commit = threads.submit(connection.execute, "CREATE TABLE unreplicated ()")
        await_that(lambda: observer.execute(f"{WAITING_FOR_REPLICA} AND now() - query_start > '1.5s'").rowcount)
        assert not commit.done()
        pair.promote()
        assert isinstance(commit.exception(DEADLINE_S), StalePrimary)


def test_slow_statement_is_not_delayed_by_an_unresponsive_replica(empty_database: str) -> None:
    primary = conninfo_to_dict(empty_database)
    with socket.create_server(("127.0.0.1", 0)) as replica:
        dsn = make_conninfo(
            empty_database,
            host=f"{primary['host']},127.0.0.1",
            port=f"{primary.get('port', 5432)},{replica.getsockname()[1]}",
            connect_timeout=round(DEADLINE_S),
        )
        with closing(connect(dsn, application="test")) as connection, with_timeout(connection, DEADLINE_S / 2):
            connection.execute("SELECT pg_sleep(%s)", [1.5 * PROMOTION_CHECK_INTERVAL_S])
        replica.settimeout(DEADLINE_S)
        replica.accept()[0].close()  # the check for a promotion
