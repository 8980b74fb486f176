"""Helpers for read model tests on a real database."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import psycopg
from psycopg.sql import SQL, Identifier

from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.projections import READ_MODELS, PostgresProjector
from orderwright.infrastructure.postgres.projections.queries import ReadModelQueries

NAMES = list(READ_MODELS)
ORDER_MODEL_NAMES = [name for name, model in READ_MODELS.items() if "order" in model.categories]
STOCK_MODEL_NAMES = [name for name, model in READ_MODELS.items() if "stock" in model.categories]


def catch_up(dsn: str, *, page: int = 4000, models: list[Any] | None = None) -> None:
    """Run a projector until it has applied all events."""
    projector = PostgresProjector(dsn, models, page=page)
    try:
        while projector.advance().more:
            pass
    finally:
        projector.close()


def execute(dsn: str, statement: str, *arguments: object) -> list[tuple[Any, ...]]:
    with psycopg.connect(dsn, autocommit=True) as connection:
        cursor = connection.execute(statement.encode(), arguments or None)
        return cursor.fetchall() if cursor.description is not None else []


def tables(dsn: str) -> dict[str, list[tuple[Any, ...]]]:
    """Return the rows and checkpoints of all read models."""
    names = [table.name for model in READ_MODELS.values() for table in model.tables]
    with psycopg.connect(dsn) as connection:
        rows = {
            name: sorted(connection.execute(SQL("SELECT t::text FROM {} AS t").format(Identifier(name))).fetchall())
            for name in names
        }
        rows["checkpoints"] = sorted(connection.execute("SELECT name, position FROM checkpoints").fetchall())
        return rows


def row_versions(dsn: str) -> dict[str, list[tuple[Any, ...]]]:
    """Return all read model and checkpoint rows with xmin and ctid, to detect even writes that change no value."""
    names = [table.name for model in READ_MODELS.values() for table in model.tables]
    statement = "SELECT t.xmin::text, t.ctid::text, t::text FROM {} AS t ORDER BY t.ctid"
    with psycopg.connect(dsn) as connection:
        return {
            name: connection.execute(SQL(statement).format(Identifier(name))).fetchall()
            for name in [*names, "checkpoints"]
        }


def queries(dsn: str) -> ReadModelQueries:
    return ReadModelQueries(Database(dsn, size=1))


@contextmanager
def damaged_events(dsn: str, change: str, condition: str) -> Iterator[None]:
    """Apply an SQL assignment to the matching events, and repair them at the end of the block."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute("SET session_replication_role = replica")
        connection.execute(f"CREATE TEMP TABLE intact AS SELECT * FROM events WHERE {condition}".encode())
        assert connection.execute(f"UPDATE events SET {change} WHERE {condition}".encode()).rowcount
        yield
        connection.execute(
            "UPDATE events e SET type = i.type, schema = i.schema, data = i.data, meta = i.meta "
            "FROM intact i WHERE e.position = i.position"
        )


def insert_unknown_event(dsn: str, stream: str) -> int:
    """Insert an event of an unknown type and return its position. Its high version avoids conflicts with the test."""
    (row,) = execute(
        dsn,
        "INSERT INTO events (stream, version, type, schema, data, meta) "
        """VALUES (%s, 30000, 'OrderTeleported', 1, '{}', '{"command_id": "new"}') RETURNING position""",
        stream,
    )
    return int(row[0])
