"""Tests that database errors are classified correctly and do not leak data or passwords."""

import traceback
from collections.abc import Iterator
from contextlib import closing, contextmanager

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from orderwright.domain.errors import Misconfigured, Poison, StoreUnavailable
from orderwright.infrastructure.postgres.database import Connection, Database, validate_dsn
from tests.kit.waiting import await_that

GONE = "SELECT NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid = %s)"


@contextmanager
def connected(dsn: str, **settings: str) -> Iterator[Connection]:
    options = " ".join(f"-c {name}={value}" for name, value in settings.items())
    with closing(Database(make_conninfo(dsn, options=options))) as database, database.connection() as connection:
        yield connection


def test_idle_transaction_timeout_raises_store_unavailable(database: str) -> None:
    with pytest.raises(StoreUnavailable):
        freeze_in_a_transaction(database)


def freeze_in_a_transaction(dsn: str) -> None:
    """Stay idle in a transaction until the server ends the session, then run a statement."""
    timeout = {"idle_in_transaction_session_timeout": "50ms"}
    with connected(dsn, **timeout) as connection, connection.transaction():
        pid = connection.info.backend_pid
        connection.execute("SELECT 1")
        await_that(lambda: is_gone(dsn, pid), within_s=30)
        connection.execute("SELECT 1")


def is_gone(dsn: str, pid: int) -> bool:
    with psycopg.connect(dsn) as observer:
        return observer.execute(GONE, [pid]).fetchone() == (True,)


def test_read_only_server_raises_store_unavailable(database: str) -> None:
    with pytest.raises(StoreUnavailable), connected(database, default_transaction_read_only="on") as connection:
        connection.execute("INSERT INTO commands (id) VALUES ('a')")


def test_data_error_does_not_include_the_rejected_value(database: str) -> None:
    values = "text", '{"name": "Ada"'
    with closing(Database(database)) as store, pytest.raises(Poison) as raised, store.connection() as connection:
        connection.execute("SELECT %s::text, %s::jsonb", values)
    assert "Ada" not in "".join(traceback.format_exception(raised.value))


def test_invalid_dsn_error_does_not_include_the_password() -> None:
    with pytest.raises(Misconfigured) as raised:
        validate_dsn("mysql://u:secretpw@localhost/x")
    assert "secretpw" not in str(raised.value)
    assert raised.value.__suppress_context__
