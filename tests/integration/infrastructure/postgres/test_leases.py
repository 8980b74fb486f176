"""Lease contract tests and PostgreSQL-specific lease failure tests."""

import threading
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import timedelta
from functools import partial

import psycopg
import pytest

from orderwright.application.pipeline.ports.leases import Grant
from orderwright.infrastructure.postgres.database import connect
from orderwright.infrastructure.postgres.leases import PostgresLeases
from tests.integration.infrastructure.postgres.lease_aging import age
from tests.kit.contracts import leases
from tests.kit.contracts.leases import TTL, FencedWrite
from tests.kit.contracts.leases import acquire as take
from tests.kit.contracts.store_helpers import Advance
from tests.kit.waiting import await_that

LIVENESS_SESSIONS = (
    "SELECT pid FROM pg_stat_activity WHERE application_name = 'orderwright beacon' AND datname = current_database()"
)


@pytest.fixture
def table(database: str) -> Iterator[PostgresLeases]:
    table = PostgresLeases(database)
    yield table
    for holder in list(table._liveness_locks.values()):
        table.abandon(holder.owner)


@pytest.fixture
def advance(database: str) -> Advance:
    return partial(age, database)


@pytest.fixture
def write(database: str, table: PostgresLeases) -> FencedWrite:
    def write(grant: Grant, meanwhile: Callable[[], object] = lambda: None) -> None:
        with closing(connect(database, application="test")) as connection, connection.transaction():
            table.guard(connection, grant)
            meanwhile()

    return write


holder, rival, crash_owner = leases.holder, leases.rival, leases.crash_owner


class TestAcquisition(leases.AcquisitionContract):
    """Runs the contract against PostgreSQL."""


class TestRenewal(leases.RenewalContract):
    """Runs the contract against PostgreSQL."""


class TestGuarding(leases.FencingContract):
    """Runs the contract against PostgreSQL."""


def test_lease_cannot_be_taken_over_during_a_guarded_transaction(
    database: str, table: PostgresLeases, write: FencedWrite
) -> None:
    holder, rival = table.register("first", TTL), table.register("second", TTL)
    grant = take(table, holder)

    def expire_and_try_takeover() -> None:
        age(database, TTL)
        assert table.acquire("thing", rival, TTL) is None

    write(grant, expire_and_try_takeover)
    rival = table.register("third", TTL)
    assert table.acquire("thing", rival, TTL) is not None


def test_frozen_guarded_transaction_is_terminated_when_the_lease_expires(database: str, table: PostgresLeases) -> None:
    short = timedelta(seconds=1)
    holder, rival = table.register("first", short), table.register("second", TTL)
    grant = table.acquire("thing", holder, short)
    assert grant is not None
    with closing(connect(database, application="test")) as frozen:
        frozen.execute("BEGIN")
        table.guard(frozen, grant)
        await_that(lambda: table.acquire("thing", rival, TTL))
        with pytest.raises(psycopg.errors.IdleInTransactionSessionTimeout):
            frozen.execute("COMMIT")


def test_terminated_session_loses_its_liveness_lock_and_lease(database: str, table: PostgresLeases) -> None:
    holder = table.register("first", TTL)
    grant = take(table, holder)
    with psycopg.connect(database, autocommit=True) as operator:
        operator.execute(f"SELECT pg_terminate_backend(pid) FROM ({LIVENESS_SESSIONS}) AS b")
    await_that(lambda: not table.is_connected(holder))
    rival = table.register("second", TTL)
    await_that(lambda: table.acquire("thing", rival, TTL))
    assert table.release(grant) is False


def test_exactly_one_concurrent_acquisition_succeeds(table: PostgresLeases) -> None:
    holders = [table.register(f"holder {number}", TTL) for number in range(8)]
    grants: list[Grant | None] = []
    gate = threading.Barrier(len(holders))

    def acquire(number: int) -> None:
        gate.wait(10)
        grants.append(table.acquire("thing", holders[number], TTL))

    threads = [threading.Thread(target=acquire, args=(number,)) for number in range(len(holders))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(10)
    assert len(grants) == 8
    assert len([grant for grant in grants if grant]) == 1


def test_unregistering_deletes_the_owner_and_closes_its_session(database: str, table: PostgresLeases) -> None:
    holder = table.register("first", TTL)
    take(table, holder)
    table.unregister(holder)
    with psycopg.connect(database) as observer:
        assert observer.execute("SELECT count(*) FROM holders").fetchone() == (0,)
        await_that(lambda: observer.execute(LIVENESS_SESSIONS).fetchall() == [])


def test_guard_sets_a_transaction_timeout(database: str, table: PostgresLeases) -> None:
    grant = take(table, table.register("first", TTL))
    with closing(connect(database, application="test")) as connection, connection.transaction():
        if connection.info.server_version < 170_000:
            pytest.skip("the server has no time-out for transactions")
        table.guard(connection, grant)
        row = connection.execute(
            "SELECT setting::integer FROM pg_settings WHERE name = 'transaction_timeout'"
        ).fetchone()
        assert row is not None
        assert TTL.total_seconds() < row[0] / 1000 <= TTL.total_seconds() + 20
