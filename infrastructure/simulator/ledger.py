"""The SQLite database in which the fake external services record their operations.

WAL mode with `synchronous=FULL` makes commits survive a crash.

The simulator has one database connection, which only one thread uses at a time. A lock file stops a second simulator
process from using the same database. Other programs can still read the database.
"""

import fcntl
import sqlite3
import weakref
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import cache
from importlib.resources import files
from pathlib import Path
from typing import IO, Any

Row = tuple[Any, ...]


class LedgerInUse(Exception):
    """Another simulator holds the lock on this ledger."""


class Ledger:
    """Named SQL statements, which callers group in `transaction`. Without a path, the ledger is in memory."""

    def __init__(self, path: Path | None) -> None:
        self._lock = _lock(path) if path else None
        self._db = sqlite3.connect(
            path or ":memory:", isolation_level=None, cached_statements=256, timeout=10, check_same_thread=False
        )
        if path is None:  # in-process services have no `close`, and Python 3.13 warns about an unclosed connection
            weakref.finalize(self, self._db.close).atexit = False  # a daemon thread may still use it at exit
        self._db.execute("PRAGMA journal_mode = WAL")
        self._db.execute("PRAGMA synchronous = FULL")
        self._db.execute("PRAGMA foreign_keys = ON")
        self._create_tables()

    @contextmanager
    def transaction(self) -> Iterator[None]:
        """Run a block in a transaction that is on disk when the block exits."""
        self._db.execute("BEGIN IMMEDIATE")
        try:
            yield
        except BaseException:
            self._db.execute("ROLLBACK")
            raise
        self._db.execute("COMMIT")

    def run(self, name: str, **values: object) -> None:
        self._db.execute(_queries()[name], values)

    def row(self, name: str, **values: object) -> Row | None:
        row: Row | None = self._db.execute(_queries()[name], values).fetchone()
        return row

    def rows(self, name: str, **values: object) -> list[Row]:
        return self._db.execute(_queries()[name], values).fetchall()

    def sql(self, statement: str, *values: object) -> list[Row]:
        """Run an ad hoc statement: no second connection can open an in-memory ledger."""
        return self._db.execute(statement, values).fetchall()

    def close(self) -> None:
        self._db.close()
        if self._lock:
            self._lock.close()

    def _create_tables(self) -> None:
        self._db.executescript(_read_resource("schema.sql"))


def iso_timestamp(at_ms: int) -> str:
    """Format a time of the ledger, which stores Unix milliseconds."""
    return datetime.fromtimestamp(at_ms / 1000, UTC).isoformat(timespec="milliseconds")


def _lock(path: Path) -> IO[str]:
    path.parent.mkdir(parents=True, exist_ok=True)
    lock = path.with_name(path.name + ".lock").open("w")
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        lock.close()
        raise LedgerInUse(f"another simulator is running on {path}; stop it or choose another --ledger file") from error
    return lock


@cache
def _read_resource(name: str) -> str:
    return files("orderwright.infrastructure.simulator").joinpath(name).read_text(encoding="utf-8")


@cache
def _queries() -> Mapping[str, str]:
    blocks = _read_resource("queries.sql").split("-- name: ")[1:]
    return {name.strip(): body for name, _, body in (block.partition("\n") for block in blocks)}
