"""Tests for `lock_keys`, which takes one lock per key or escalates to a single exclusive lock."""

import psycopg
import pytest
from psycopg.errors import LockNotAvailable


def lock(connection: psycopg.Connection, *keys: str) -> None:
    connection.execute("SET lock_timeout = '100ms'")
    connection.execute("SELECT lock_keys(%s)", [list(keys)])


def locks(connection: psycopg.Connection) -> int:
    row = connection.execute("SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()")
    return int(row.fetchone()[0])


def lock_capacity(connection: psycopg.Connection) -> int:
    names = ("max_locks_per_transaction", "max_connections")
    first, second = (int(connection.execute(f"SHOW {name}").fetchone()[0]) for name in names)
    return first * second


def test_different_keys_do_not_block_each_other(database: str) -> None:
    with psycopg.connect(database) as first, psycopg.connect(database) as second:
        lock(first, "A", "B")
        lock(second, "C")
        with pytest.raises(LockNotAvailable):
            lock(second, "B")


def test_too_many_keys_escalate_to_one_exclusive_lock(database: str) -> None:
    with psycopg.connect(database) as first, psycopg.connect(database) as second:
        lock(first, *map(str, range(2 * lock_capacity(first))))
        lock(first, "A")
        assert locks(first) < 5
        with pytest.raises(LockNotAvailable):
            lock(second, "B")
        second.rollback()
        first.rollback()
        lock(second, "B")
        with pytest.raises(LockNotAvailable):
            lock(first, *map(str, range(2 * lock_capacity(second))))
