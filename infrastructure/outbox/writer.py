"""Create, write and query the outbox table, in which the shop's application stores orders for Orderwright.

These functions run inside the application's own database transaction and do not commit it. Orderwright therefore
receives an order only if the application commits that transaction.
"""

import json
import re
import sys
from collections.abc import Mapping, Sequence
from typing import Any

import psycopg
from psycopg.rows import tuple_row

from orderwright.application.pipeline.intake.outbox_interface import OutboxStatus
from orderwright.application.pipeline.submission import FieldError
from orderwright.application.support.diagnostics.trace_context import current_traceparent

# Applications own this table, so Orderwright's migrations cannot change it. Every release must work with this schema.
SCHEMA = (
    """CREATE TABLE IF NOT EXISTS orderwright_outbox (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    order_id text NOT NULL,
    document bytea,
    traceparent text,
    state text NOT NULL DEFAULT 'pending' CHECK (state IN ('pending', 'accepted', 'rejected')),
    errors json NOT NULL DEFAULT '[]',
    dead_letter_id bigint,
    created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
    forwarded_at timestamptz,
    CHECK ((state = 'pending') = (document IS NOT NULL))
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 0)""",
    # ANALYZE would otherwise copy sample documents, with their personal data, into pg_statistic.
    "ALTER TABLE orderwright_outbox ALTER document SET STATISTICS 0",
    "CREATE INDEX IF NOT EXISTS orderwright_outbox_pending ON orderwright_outbox (id) WHERE state = 'pending'",
    "CREATE INDEX IF NOT EXISTS orderwright_outbox_order_id ON orderwright_outbox (order_id)",
    "CREATE INDEX IF NOT EXISTS orderwright_outbox_forwarded_at ON orderwright_outbox (forwarded_at)",
)
# Text is sent and received as UTF-8 bytes, so that the connection's client encoding does not matter.
_INSERT = """INSERT INTO orderwright_outbox (order_id, document, traceparent)
VALUES (convert_from(%(order_id)s, 'UTF8'), %(document)s, %(traceparent)s)"""
# The result of convert_from has the collation "C", with which the query could not use the index.
_STATUS = """SELECT convert_to(state, 'UTF8'), convert_to(CAST(errors AS text), 'UTF8'), dead_letter_id
FROM orderwright_outbox WHERE order_id = convert_from(%(order_id)s, 'UTF8') COLLATE "default"
ORDER BY id DESC LIMIT 1"""


def create_table(connection: object) -> None:
    for statement in SCHEMA:
        _execute(
            connection, statement, {}, "pass create_table to SQLAlchemy's run_sync, or open a synchronous connection"
        )


def insert(connection: object, order_id: str, document: bytes) -> None:
    _execute(connection, _INSERT, _row(order_id, document), "call submit_async")


async def insert_async(connection: object, order_id: str, document: bytes) -> None:
    await _execute_async(connection, _INSERT, _row(order_id, document), "submit")


def latest_status(connection: object, order_id: str) -> OutboxStatus | None:
    return _status(_execute(connection, _STATUS, {"order_id": order_id.encode()}, "call status_async"))


async def latest_status_async(connection: object, order_id: str) -> OutboxStatus | None:
    return _status(await _execute_async(connection, _STATUS, {"order_id": order_id.encode()}, "status"))


def _status(row: Sequence[Any] | None) -> OutboxStatus | None:
    if row is None:
        return None
    state: Any = str(row[0], "utf-8")  # psycopg2 returns a memoryview, which has no decode method
    errors = tuple(FieldError(**error) for error in json.loads(bytes(row[1])))
    return OutboxStatus(state=state, errors=errors, dead_letter_id=row[2])


def _row(order_id: str, document: bytes) -> dict[str, object]:
    return {"order_id": order_id.encode(), "document": document, "traceparent": current_traceparent() or None}


async def _execute_async(
    connection: Any,  # noqa: ANN401 - optional libraries
    statement: str,
    parameters: Mapping[str, object],
    sync_name: str,
) -> Sequence[Any] | None:
    if isinstance(connection, psycopg.AsyncConnection):
        async with psycopg.AsyncCursor(connection, row_factory=tuple_row) as cursor:
            await cursor.execute(statement, parameters)
            return await cursor.fetchone() if cursor.description else None
    if _is_instance(connection, "sqlalchemy.ext.asyncio", "AsyncSession", "AsyncConnection"):
        row: Sequence[Any] | None = await connection.run_sync(_execute, statement, parameters, "")
        return row
    raise TypeError(
        f"{sync_name}_async cannot use this {type(connection).__name__}: pass a psycopg AsyncConnection, or a "
        f"SQLAlchemy AsyncSession or AsyncConnection; with a synchronous connection, call {sync_name}"
    )


def _execute(connection: Any, statement: str, parameters: Mapping[str, object], async_advice: str) -> Any:  # noqa: ANN401
    """Execute the statement and return its first row, if any.

    Only known connection types are accepted. With a pool, an engine or an async connection, the statement could run
    outside the caller's transaction or not at all.
    """
    if _is_instance(connection, "sqlalchemy.orm", "Session", "scoped_session"):
        connection = _default_connection(connection)
    if _is_instance(connection, "sqlalchemy.engine", "Connection"):
        _require_postgres(connection.dialect.name)
        query = sys.modules["sqlalchemy"].text(re.sub(r"%\((\w+)\)s", r":\1", statement))
        result = connection.execute(query, parameters)
        return result.first() if result.returns_rows else None
    if isinstance(connection, psycopg.Connection):
        cursor = psycopg.Cursor(connection, row_factory=tuple_row)  # ignores the application's own factories
    elif hasattr(connection, "in_atomic_block"):  # Django's connection is a proxy, so isinstance does not work
        _require_postgres(connection.vendor)
        cursor = connection.cursor()
    elif _is_instance(connection, "sqlalchemy.engine.mock", "MockConnection"):
        raise TypeError("an offline migration has no connection; use the SQL from `orderwright migrate sql --outbox`")
    else:
        raise TypeError(
            f"the outbox cannot use this {type(connection).__name__}: pass a psycopg 3 Connection, "
            f"django.db.connection, or a SQLAlchemy Session or Connection; in async code, {async_advice}"
        )
    with cursor:
        cursor.execute(statement, parameters)
        return cursor.fetchone() if cursor.description else None


def _default_connection(session: Any) -> object:  # noqa: ANN401 - as above
    """Return the connection to a session's default engine. Other binds are allowed: they may hold unrelated models."""
    try:
        return session.connection()
    except sys.modules["sqlalchemy.exc"].UnboundExecutionError as error:
        raise TypeError(
            "this session has no default engine, so the outbox cannot tell which database to use: pass "
            'session.connection(bind_arguments={"mapper": Order}) with the model of your orders'
        ) from error


def _is_instance(value: object, module: str, *classes: str) -> bool:
    """Check against the classes of an optional library without importing it."""
    return module in sys.modules and isinstance(value, tuple(getattr(sys.modules[module], name) for name in classes))


def _require_postgres(vendor: str) -> None:
    if vendor != "postgresql":
        raise TypeError(f"the outbox needs PostgreSQL, but this connection uses {vendor}; use Client.submit instead")
