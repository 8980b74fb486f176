"""Settings store contract tests and PostgreSQL-specific failure tests."""

from collections.abc import Iterator
from contextlib import closing
from uuid import uuid4

import psycopg
import pytest

from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.settings_store import PostgresSettings
from tests.kit.contracts import settings
from tests.kit.contracts.settings import put
from tests.kit.contracts.settings_state_machine import run_settings_machine

SESSIONS = (
    "SELECT pid FROM pg_stat_activity "
    "WHERE application_name LIKE 'orderwright settings%%' AND datname = current_database()"
)


@pytest.fixture
def store(module_database: str) -> Iterator[PostgresSettings]:
    with closing(PostgresSettings(module_database)) as store:
        yield store


@pytest.fixture
def other(module_database: str) -> Iterator[PostgresSettings]:
    with closing(PostgresSettings(module_database)) as store:
        yield store


class TestChanging(settings.UpdateContract):
    """Runs the contract against PostgreSQL."""


class TestHistory(settings.HistoryContract):
    """Runs the contract against PostgreSQL."""


class TestWaiting(settings.WatchContract):
    """Runs the contract against PostgreSQL."""


class TestConcurrency(settings.ConcurrencyContract):
    """Runs the contract against PostgreSQL."""


def test_random_operation_sequences_match_the_model(store: PostgresSettings, other: PostgresSettings) -> None:
    run_settings_machine(store, other, max_examples=15, stateful_step_count=15)


@pytest.mark.parametrize(
    "statement",
    ["UPDATE settings_changes SET who = 'nobody'", "DELETE FROM settings_changes", "TRUNCATE settings_changes"],
)
def test_settings_history_is_append_only(module_database: str, store: PostgresSettings, statement: str) -> None:
    put(store, {"batch": 5})
    with (
        psycopg.connect(module_database) as connection,
        pytest.raises(psycopg.errors.InsufficientPrivilege, match="append-only"),
    ):
        connection.execute(statement)


def test_store_reconnects_after_a_lost_connection(module_database: str, store: PostgresSettings) -> None:
    revision = put(store, {"batch": 5})
    with psycopg.connect(module_database) as connection:
        connection.execute(f"SELECT pg_terminate_backend(p.pid, 5000) FROM ({SESSIONS}) p")
    with pytest.raises(StoreUnavailable):
        store.read()
    assert store.read() == revision


def test_unreachable_server_raises_store_unavailable(tmp_path) -> None:
    with closing(PostgresSettings(f"host={tmp_path} dbname=none")) as store:
        with pytest.raises(StoreUnavailable):
            store.wait(0, 0.0)
        with pytest.raises(StoreUnavailable):
            store.change(0, {}, who="cli:ada", why="why", request=uuid4().hex)


def test_a_closed_store_opens_no_more_connections(module_database: str) -> None:
    store = PostgresSettings(module_database)
    store.read()
    store.close()
    with pytest.raises(StoreUnavailable, match="closed"):
        store.read()


def test_changes_are_polled_for_behind_a_pooler(database: str, pooled: str) -> None:
    with closing(PostgresSettings(pooled)) as store, closing(PostgresSettings(database)) as other:
        revision = put(other, {"batch": 5})
        assert store.wait(0, 5.0) == revision
        assert store.wait(revision.version, 0.6) is None
        assert put(store, {"batch": 6}) == other.wait(revision.version, 0.0)
