"""Replica promotion: clients switch to the new primary, avoid the old one, and never reuse fencing tokens."""

from collections.abc import Iterator
from contextlib import closing, suppress
from datetime import timedelta
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orderwright.application.pipeline.ports.messaging import Outbound
from orderwright.application.pipeline.ports.store import LeaseOwner
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.messaging.broker import connect as connect_broker
from orderwright.infrastructure.messaging.settings import BrokerSettings
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.database import Database, connect
from orderwright.infrastructure.postgres.leases import PostgresLeases
from orderwright.infrastructure.postgres.projections.projector import PostgresProjector
from orderwright.infrastructure.postgres.settings_store import PostgresSettings
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.store_helpers import append_request
from tests.kit.servers.pgbouncer import PgBouncer
from tests.kit.servers.postgres_pair import PrimaryAndReplica
from tests.kit.waiting import await_that

LEASE_DURATION = timedelta(seconds=10)


@pytest.fixture
def store(pair: PrimaryAndReplica) -> Iterator[PostgresStore]:
    migrate.up(pair.dsn)
    pair.await_replica()
    store = PostgresStore(pair.dsn)
    yield store
    store.close()


def fail_over(pair: PrimaryAndReplica) -> None:
    pair.kill_primary()
    pair.promote()


def port_of(database: Database) -> int:
    """Return the port of the server that the pool connects to."""
    with database.connection() as connection:
        connection.execute("SELECT 1")
        return connection.info.port


def connects_to(database: Database, port: int) -> bool:
    """Return whether the pool connects to this port, tolerating errors from connections to the dead server."""
    with suppress(StoreUnavailable):
        return port_of(database) == port
    return False


def is_available(store: PostgresStore) -> bool:
    with suppress(StoreUnavailable):
        store.head()
        return True
    return False


def test_all_writers_switch_to_the_promoted_replica(pair: PrimaryAndReplica, store: PostgresStore) -> None:
    broker = connect_broker(BrokerSettings(url="pgmq://", dsn=pair.dsn))
    database = Database(pair.dsn)
    assert port_of(database) == pair.primary.port
    fail_over(pair)
    await_that(lambda: connects_to(database, pair.primary.port))
    await_that(lambda: is_available(store))
    broker.declare(["ow_after"])
    store.append([append_request({}, ("after", "x"))])
    assert [migration.name for migration in migrate.status(pair.dsn) if migration.state == "pending"] == []
    database.close()


def test_resumed_old_primary_is_rejected_once_the_new_one_is_known(
    pair: PrimaryAndReplica, store: PostgresStore
) -> None:
    former = pair.primary
    old = Database(pair.dsn)
    leases = PostgresLeases(former.dsn)
    holder = leases.register("old", LEASE_DURATION)
    assert port_of(old) == former.port
    with former.frozen():
        pair.promote()
        with closing(connect(pair.dsn, application="test")) as connection:
            assert connection.info.port == pair.primary.port
    with psycopg.connect(former.dsn) as alive:
        assert alive.execute("SELECT pg_is_in_recovery()").fetchone() == (False,)
    await_that(lambda: connects_to(old, pair.primary.port))
    assert leases.renew(holder, LEASE_DURATION) is None
    leases.abandon(holder)
    with pytest.raises(StoreUnavailable):
        connect(former.dsn, application="test")
    old.close()


@pytest.mark.night
def test_idle_connections_leave_the_old_primary(pair: PrimaryAndReplica, store: PostgresStore) -> None:
    """The old primary would confirm messages and settings changes that no other process receives."""
    former = pair.primary
    broker = connect_broker(BrokerSettings(url="pgmq://", dsn=pair.dsn))
    settings, projector = PostgresSettings(pair.dsn), PostgresProjector(pair.dsn)
    broker.declare(["ow_after"])
    with broker.publisher() as publisher:
        publisher.publish([Outbound(queue="ow_after", body=b"1")])
        settings.read()
        projector.advance()
        pair.await_replica()
        with former.frozen():
            pair.promote()
            connect(pair.dsn, application="test").close()
        publisher.publish([Outbound(queue="ow_after", body=b"1")])
        changed = settings.change(settings.read().version, {"batch": 7}, who="ada", why="a test", request="r")
        store.append([append_request({}, ("after", "x"))])
        projector.advance()
    with closing(connect(pair.dsn, application="test")) as promoted, psycopg.connect(former.dsn) as alive:
        for connection, messages, versions in ((promoted, 2, [(changed.version,)]), (alive, 1, [])):
            assert connection.execute("SELECT count(*) FROM pgmq.q_ow_after").fetchone() == (messages,)
            assert connection.execute("SELECT version FROM settings_changes WHERE who = 'ada'").fetchall() == versions
    projector.close()
    settings.close()


@pytest.mark.night
def test_read_only_connection_is_discarded(pair: PrimaryAndReplica) -> None:
    with pytest.raises(StoreUnavailable):
        connect(pair.replica_dsn, application="test")
    database = Database(pair.dsn, size=1)
    with suppress(StoreUnavailable), database.connection() as connection:
        connection.execute("SET default_transaction_read_only = on")
        connection.execute("CREATE TABLE refused ()")
    with database.connection() as connection:
        connection.execute("CREATE TABLE taken ()")
    database.close()


@pytest.fixture
def poolers(pair: PrimaryAndReplica, pgbouncer_program: str, tmp_path: Path) -> Iterator[list[PgBouncer]]:
    """Start one PgBouncer per server, and connect through each before the failover."""
    started = []
    for number, server in enumerate((pair.primary.dsn, pair.replica.dsn)):
        (tmp_path / str(number)).mkdir()
        started.append(PgBouncer(tmp_path / str(number), pgbouncer_program, server))
        started[-1].start()
        psycopg.connect(started[-1].dsn_for(server)).close()
    yield started
    for pooler in started:
        pooler.stop()


def is_writable(dsn: str) -> bool:
    with suppress(StoreUnavailable), closing(connect(dsn, application="test")) as connection:
        connection.execute("CREATE TABLE IF NOT EXISTS written ()")
        return True
    return False


@pytest.mark.night
def test_stale_standby_flag_from_pgbouncer_is_ignored(pair: PrimaryAndReplica, poolers: list[PgBouncer]) -> None:
    """PgBouncer caches `in_hot_standby` from its first server connection (PgBouncer issue 859)."""
    pooled_dsn = poolers[1].dsn_for(pair.dsn)
    assert not is_writable(pooled_dsn)
    pair.kill_primary()
    pair.promote()
    with pytest.raises(psycopg.OperationalError, match="read-only"):
        psycopg.connect(pooled_dsn, target_session_attrs="read-write")
    await_that(lambda: is_writable(pooled_dsn))
    with closing(Database(pooled_dsn)) as database, database.connection() as connection:
        connection.execute("CREATE TABLE from_a_pool ()")


def test_primary_is_found_among_several_poolers(pair: PrimaryAndReplica, poolers: list[PgBouncer]) -> None:
    ports = ",".join(str(pooler.port) for pooler in poolers)
    both = make_conninfo(poolers[0].dsn_for(pair.dsn), host="127.0.0.1,127.0.0.1", port=ports)
    assert is_writable(both)
    pair.kill_primary()
    pair.promote()
    pair.rejoin()
    await_that(lambda: is_writable(both))


@pytest.mark.night
def test_clone_does_not_mark_its_original_as_stale(pair: PrimaryAndReplica) -> None:
    """A restored base backup keeps the system identifier but starts a new timeline."""
    pair.cut_replica()
    pair.promote()
    clone, original = pair.primary.dsn, pair.replica.dsn
    for dsn in (original, clone, original):
        assert is_writable(dsn)


def register_owner(dsn: str) -> tuple[int, int]:
    """Register a lease owner and return its ID and fencing token."""
    leases = PostgresLeases(dsn)
    holder = leases.register("test", LEASE_DURATION)
    leases.abandon(holder)
    return holder.id, holder.epoch


def test_lost_fencing_tokens_and_owner_ids_are_not_reused(pair: PrimaryAndReplica, store: PostgresStore) -> None:
    register_owner(pair.dsn)
    pair.await_replica()
    pair.cut_replica()
    lost = [register_owner(pair.dsn) for _ in range(80)]
    fail_over(pair)
    with psycopg.connect(pair.dsn) as connection:
        row = connection.execute("SELECT nextval('epochs')").fetchone()
    assert row is not None
    assert row[0] <= lost[-1][1], "the test requires the replica's sequence to be behind"
    fresh = [register_owner(pair.dsn) for _ in range(3)]
    assert min(number for number, _ in fresh) > max(number for number, _ in lost)
    assert min(epoch for _, epoch in fresh) > max(epoch for _, epoch in lost)


@pytest.mark.night
def test_lost_settings_change_is_reverted_with_a_newer_version(pair: PrimaryAndReplica, store: PostgresStore) -> None:
    with closing(PostgresSettings(pair.dsn)) as settings:
        kept = settings.change(0, {"a": 1}, who="test", why="kept", request="1")
        pair.await_replica()
        pair.cut_replica()
        lost = settings.change(kept.version, {"a": 2}, who="test", why="lost", request="2")
    fail_over(pair)
    register_owner(pair.dsn)
    with closing(PostgresSettings(pair.dsn)) as settings:
        now = settings.read()
    assert now.version > lost.version
    assert now.values == {"a": 1}


def test_low_water_mark_resets_after_lossy_failover(pair: PrimaryAndReplica, store: PostgresStore) -> None:
    store.append([append_request({}, ("kept", "x"))])
    pair.await_replica()
    pair.cut_replica()
    store.append([append_request({}, (f"lost-{number}", "x")) for number in range(50)])
    before = store.low_water_mark()
    fail_over(pair)
    await_that(lambda: is_available(store))
    assert store.low_water_mark() == store.head() < before
    assert [event.stream for event in store.read_all(after=0)] == ["kept"]


def test_lease_lost_in_failover_cannot_be_renewed(pair: PrimaryAndReplica, store: PostgresStore) -> None:
    pair.cut_replica()
    holder = store.register("worker", LEASE_DURATION)
    fail_over(pair)
    with suppress(StoreUnavailable):
        assert not store.renew(holder, LEASE_DURATION)
    fresh = store.register("worker", LEASE_DURATION)
    assert fresh.id != holder.id
    assert isinstance(fresh, LeaseOwner)
