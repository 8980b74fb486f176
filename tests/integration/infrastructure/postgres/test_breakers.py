"""Tests for circuit breaker storage in PostgreSQL."""

from collections.abc import Iterator
from datetime import timedelta

import psycopg
import pytest

from orderwright.application.pipeline.breakers.model import Changed, State
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.core.jobs import DesiredJob, JobKey, Step
from orderwright.infrastructure.postgres.breakers import PostgresBreakers
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts import breakers
from tests.kit.contracts.store_helpers import claim


@pytest.fixture
def breaker_store(database: str) -> Iterator[PostgresBreakers]:
    pool = Database(database, size=8)
    yield PostgresBreakers(pool)
    pool.close()


class TestBoard(breakers.BreakerStoreContract):
    """Runs the contract against PostgreSQL."""


class TestFleet(breakers.SharedBreakerContract):
    """Runs the contract against PostgreSQL."""


def test_waiting_count_includes_only_due_unclaimed_jobs_of_the_steps(
    breaker_store: PostgresBreakers, database: str
) -> None:
    store = PostgresStore(database)
    later = store.now() + timedelta(hours=1)
    wants = [DesiredJob(JobKey(f"o-{number}", Step.CAPTURE)) for number in range(5)]
    store.enqueue_missing([*wants, DesiredJob(JobKey("o-1", Step.VOID), later), DesiredJob(JobKey("o-1", Step.NOTIFY))])
    claim(store, wants[0].key, store.register("w", timedelta(seconds=30)))
    assert breaker_store.count_waiting([Step.CAPTURE, Step.VOID], 100) == 4
    assert breaker_store.count_waiting([Step.CAPTURE, Step.VOID], 2) == 2
    store.close()


@pytest.mark.parametrize("statement", ["UPDATE breaker_transitions SET why = ''", "DELETE FROM breaker_transitions"])
def test_transition_log_is_append_only(breaker_store: PostgresBreakers, database: str, statement: str) -> None:
    changed = Changed(before=State.CLOSED, after=State.OPEN, why="x")
    breaker_store.compare_and_set(breakers.FULL_BREAKER, [changed], process="w")
    with psycopg.connect(database) as connection, pytest.raises(psycopg.errors.InsufficientPrivilege):
        connection.execute(statement)


def test_old_call_counts_are_deleted(breaker_store: PostgresBreakers, database: str) -> None:
    slot = int(breaker_store.read()[0].timestamp() // 2)
    breaker_store.add_call_counts({("payment", slot - 5000): 1}, slot_s=2.0)
    breaker_store.add_call_counts({("payment", slot): 1}, slot_s=2.0)
    with psycopg.connect(database) as connection:
        rows = connection.execute("SELECT slot FROM breaker_calls").fetchall()
    assert rows == [(slot,)]


def test_closed_pool_raises_store_unavailable(database: str) -> None:
    pool = Database(database, size=1)
    pool.close()
    with pytest.raises(StoreUnavailable):
        PostgresBreakers(pool).read()
