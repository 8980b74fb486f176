"""Records the damaged orders that a built-in projection has set aside, so that it can continue with all others.

Each projection of orders has its own table of them. That table therefore commits, is rebuilt and is switched together
with the projection's rows, and the lock on a partition's checkpoint also protects its orders' entries.

States of an order in one projection:

    current --its events cannot be applied--> set aside --its missed events are applied--> current

Invariant: the projection has applied exactly those events of a set-aside order that precede the entry's `position`.
Its rows show the order as of then, or lack it. The rows never depend on the sequence in which the events of different
orders are applied, so they equal those of a replay once the order is current again.

An event of a newer release counts as damage, and the first projector of that release applies it.
"""

from abc import ABC
from collections.abc import Collection, Sequence
from datetime import datetime
from typing import ClassVar, NamedTuple

from psycopg.sql import SQL, Identifier

from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.projection import Projection, Table
from orderwright.domain.streams import ORDER_CATEGORIES
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections.row_store import PostgresRowStore
from orderwright.infrastructure.postgres.projections.write_buffer import BuiltInProjection
from orderwright.infrastructure.postgres.queries import load

COLUMNS = {
    "order_id": "text",
    "position": "bigint",
    "since": "timestamptz",
    "reason": "text",
    "tried_at": "timestamptz",
}
_SQL = {name: SQL(text.decode()) for name, text in load("set_aside").items()}
_ORDERS_PER_RETRY = 100


class Entry(NamedTuple):
    """A set-aside order. `position` and `since` are those of its first missed event."""

    order_id: str
    position: int
    since: datetime
    reason: str


class OrderProjection(BuiltInProjection, ABC):
    """A built-in projection that sets a damaged order aside instead of stopping."""

    set_aside: ClassVar[Table]

    def for_missed_events(self, _position: int, /) -> Projection:
        """Return the projection that applies an order's missed events while all others are at this position."""
        return self


def order_of(envelope: EventEnvelope) -> str:
    """Return the ID of the event's order, or "" for an event of another stream."""
    return envelope.subject if envelope.category in ORDER_CATEGORIES else ""


def reasons(connection: Connection, model: Projection) -> dict[str, str]:
    """Return why each order is set aside, by its ID."""
    if not isinstance(model, OrderProjection):
        return {}
    return dict(connection.execute(_SQL["reasons"].format(table=Identifier(model.set_aside.name))).fetchall())


def without_set_aside(
    connection: Connection, model: Projection, events: Sequence[EventEnvelope]
) -> Sequence[EventEnvelope]:
    """Return the events, except those of the orders that are set aside."""
    if not events or not isinstance(model, OrderProjection):
        return events
    statement = _SQL["orders"].format(table=Identifier(model.set_aside.name))
    skipped = {order_id for (order_id,) in connection.execute(statement)}
    return [envelope for envelope in events if order_of(envelope) not in skipped] if skipped else events


def save(connection: Connection, model: OrderProjection, entries: Collection[Entry]) -> None:
    if entries:
        [(tried_at,)] = connection.execute(_SQL["now"])
        PostgresRowStore(connection).upsert(model.set_aside, [(*entry, tried_at) for entry in entries])


def projections_to_retry(connection: Connection) -> set[str]:
    """Return the names of the projections that have set orders aside."""
    return {name for (name,) in connection.execute(_SQL["projections"])}


def remove_for_retry(
    connection: Connection, model: OrderProjection, *, partition: int, partitions: int
) -> dict[str, int]:
    """Delete the partition's entries that were tried longest ago, and return their positions by order ID."""
    statement = _SQL["remove_for_retry"].format(table=Identifier(model.set_aside.name))
    arguments = {"partition": partition, "partitions": partitions, "limit": _ORDERS_PER_RETRY}
    return dict(connection.execute(statement, arguments).fetchall())
