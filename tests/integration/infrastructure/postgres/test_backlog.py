"""Tests for the autoscaling SQL functions `orderwright_backlog` and `orderwright_load`."""

from collections.abc import Iterator
from contextlib import closing
from datetime import timedelta
from typing import Any

import psycopg
import pytest

from orderwright.domain.process.core.jobs import Step
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.contracts.store_helpers import AT, claim, enqueue, run_key

A_MINUTE = timedelta(minutes=1)


@pytest.fixture
def store(database: str) -> Iterator[PostgresStore]:
    with closing(PostgresStore(database)) as store:
        yield store


@pytest.fixture
def connection(database: str) -> Iterator[psycopg.Connection[Any]]:
    with psycopg.connect(database, autocommit=True) as connection:
        yield connection


def backlog(connection: psycopg.Connection[Any], step: Step | None = None) -> tuple[int, int]:
    row = connection.execute(
        "SELECT orderwright_backlog(%(step)s), orderwright_load(%(step)s)", {"step": step}
    ).fetchone()
    assert row is not None
    return row[0], row[1]


def test_empty_job_queue_has_no_backlog(connection: psycopg.Connection[Any]) -> None:
    assert backlog(connection) == (0, 0)


def test_due_jobs_are_counted_by_step(store: PostgresStore, connection: psycopg.Connection[Any]) -> None:
    enqueue(store, run_key("o1", Step.LABEL), run_key("o2", Step.LABEL), run_key("o3", Step.CAPTURE))
    assert backlog(connection) == (3, 3)
    assert backlog(connection, Step.LABEL) == (2, 2)
    assert backlog(connection, Step.VOID) == (0, 0)


def test_claimed_job_counts_as_load_but_not_backlog(store: PostgresStore, connection: psycopg.Connection[Any]) -> None:
    enqueue(store, run_key("o1"), run_key("o2"))
    claim(store, run_key("o1"), store.register("w", A_MINUTE))
    assert backlog(connection) == (1, 2)


def test_future_jobs_are_not_counted(store: PostgresStore, connection: psycopg.Connection[Any]) -> None:
    now = store.now()
    enqueue(store, run_key("soon"), due=now + timedelta(seconds=5))
    enqueue(store, run_key("later"), due=now + A_MINUTE)
    assert backlog(connection) == (0, 0)
    enqueue(store, run_key("overdue"), due=AT)
    assert backlog(connection) == (1, 1)


def test_unclaimed_job_stays_in_the_backlog_after_its_wakeup(
    store: PostgresStore, connection: psycopg.Connection[Any]
) -> None:
    enqueue(store, run_key("o1"), due=AT)
    assert store.take_due_wakeups(10, list(Step))
    assert backlog(connection) == (1, 1)


def test_autoscaler_role_needs_execute_and_cannot_read_tables(
    store: PostgresStore, connection: psycopg.Connection[Any], database: str
) -> None:
    enqueue(store, run_key("o1"))
    name = "scaler_" + connection.info.dbname
    connection.execute(f"CREATE ROLE {name}")
    try:
        with connection.transaction(force_rollback=True):
            connection.execute(f"SET LOCAL ROLE {name}")
            with pytest.raises(psycopg.errors.InsufficientPrivilege), connection.transaction():
                backlog(connection)
            connection.execute("RESET ROLE")
            connection.execute(f"GRANT EXECUTE ON FUNCTION orderwright_backlog(text), orderwright_load(text) TO {name}")
            connection.execute(f"SET LOCAL ROLE {name}")
            assert backlog(connection) == (1, 1)
            with pytest.raises(psycopg.errors.InsufficientPrivilege), connection.transaction():
                connection.execute("SELECT FROM step_runs")
    finally:
        connection.execute(f"DROP ROLE {name}")


def test_temporary_table_cannot_shadow_step_runs(store: PostgresStore, connection: psycopg.Connection[Any]) -> None:
    enqueue(store, run_key("o1"))
    connection.execute("CREATE TEMP TABLE step_runs AS SELECT * FROM step_runs WHERE false")
    assert backlog(connection) == (1, 1)


def test_backlog_query_uses_the_wakeup_index(store: PostgresStore, connection: psycopg.Connection[Any]) -> None:
    connection.execute(
        "INSERT INTO step_runs (order_id, step, part, ordinal, state, due_at, wake_at) "
        "SELECT 'later-' || n, 'label', 0, 1, 'ready', now() + interval '1 day', now() + interval '1 day' "
        "FROM generate_series(1, 20000) AS n"
    )
    enqueue(store, run_key("o1"))
    connection.execute("ANALYZE step_runs")
    row = connection.execute("SELECT prosrc FROM pg_proc WHERE proname = 'orderwright_backlog'").fetchone()
    assert row is not None
    body = str(row[0]).replace("of_step", "NULL::text")
    plan = "\n".join(str(line[0]) for line in connection.execute("EXPLAIN " + body))
    assert "step_runs_wake" in plan
    assert "Seq Scan" not in plan
