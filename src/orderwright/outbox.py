"""Submit orders inside your application's own database transaction.

    with transaction.atomic():
        order.save()
        outbox.submit(connection, {...})

These functions read no settings and use only the connection that you pass. They never commit or roll back.
"""

from collections.abc import Callable
from unicodedata import normalize

from orderwright.application.pipeline.intake.outbox_interface import OutboxStatus
from orderwright.application.pipeline.submission import parse_order
from orderwright.application.pipeline.submission.input_types import Document, to_json
from orderwright.entrypoints.bootstrap import outbox_writer

__all__ = ["OutboxStatus", "alembic_filter", "create_table", "status", "status_async", "submit", "submit_async"]


def submit(connection: object, order: Document) -> str:
    """Validate an order and write it to the outbox table. Orderwright processes it if your transaction commits.

    With Django, call this inside `transaction.atomic()`; with several databases, pass `connections[alias]`. On an
    autocommit connection without an open transaction, the order commits immediately.

    A SQLAlchemy session writes to its default engine. If your orders use another engine, pass
    `session.connection(bind_arguments={"mapper": Order})`, so that both rows are in one transaction.

    Args:
        connection: A psycopg 3 `Connection`, `django.db.connection`, or a SQLAlchemy `Session` or `Connection`.
        order: The order as a dictionary, or as JSON text or bytes.

    Returns:
        The order ID.

    Raises:
        Refusal: The order is invalid. Nothing was written, and the transaction remains usable.
        TypeError: The connection is of another type, is not to PostgreSQL, or is a session without a default engine.
    """
    order_id, document = _validate(order)
    outbox_writer.insert(connection, order_id, document)
    return order_id


async def submit_async(connection: object, order: Document) -> str:
    """Like `submit`, for a psycopg `AsyncConnection`, or a SQLAlchemy `AsyncSession` or `AsyncConnection`."""
    order_id, document = _validate(order)
    await outbox_writer.insert_async(connection, order_id, document)
    return order_id


def status(connection: object, order_id: str) -> OutboxStatus | None:
    """Return the status of the latest submission with this order ID, or None if the outbox has none.

    Orderwright deletes a submission from the outbox 30 days after accepting or rejecting it.
    """
    return outbox_writer.latest_status(connection, normalize("NFC", str(order_id)))


async def status_async(connection: object, order_id: str) -> OutboxStatus | None:
    """Like `status`, for a psycopg `AsyncConnection`, or a SQLAlchemy `AsyncSession` or `AsyncConnection`."""
    return await outbox_writer.latest_status_async(connection, normalize("NFC", str(order_id)))


def create_table(connection: object) -> None:
    """Create the table `orderwright_outbox` unless it exists. Call this from a migration of your application.

    With Django, pass the schema editor's `connection` in a `RunPython` operation. With Alembic, pass `op.get_bind()`,
    and also use `alembic_filter`, or autogenerate drops the table.
    """
    outbox_writer.create_table(connection)


def alembic_filter(connection: object) -> Callable[..., bool]:
    """Return an `include_object` hook that hides the outbox and Orderwright's other tables from Alembic's autogenerate.

    If Orderwright shares your schema and your role cannot read its table `projection_versions`, the hook cannot
    identify the tables of custom projections. Autogenerate then drops no table of that schema.

    Args:
        connection: The SQLAlchemy `Connection` that `env.py` passes to `context.configure`.
    """
    from orderwright.entrypoints.bootstrap import AlembicFilter

    return AlembicFilter(connection)


def _validate(order: Document) -> tuple[str, bytes]:
    document = to_json(order)
    return normalize("NFC", parse_order(document).order_id), document
