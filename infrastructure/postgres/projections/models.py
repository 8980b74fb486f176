"""Read model definitions: their tables, the streams they read and how they apply events.

Each batch takes one query to load the affected rows, a pure projection function, and one COPY to save the changes.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from operator import attrgetter
from typing import Any, Protocol, get_args

from orderwright.application.projections import order_summary, stock_levels
from orderwright.application.projections.envelope import ORDER_CATEGORIES, EventEnvelope
from orderwright.application.projections.order_stages import STAGES
from orderwright.application.projections.order_summary import OrderSummary
from orderwright.application.projections.stock_levels import StockLevel, StockRows
from orderwright.domain.errors import Misconfigured
from orderwright.domain.order import OrderPlaced
from orderwright.domain.stock import StockEvent
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections.attention import Attention
from orderwright.infrastructure.postgres.projections.overview import Overview
from orderwright.infrastructure.postgres.projections.tables import Table
from orderwright.infrastructure.postgres.queries import load

_SQL = load("read_models")


class ReadModel(Protocol):
    """A read model. `apply` runs in the caller's transaction and receives the events of `categories` in global order.

    Only events in `decoded_types` carry a payload. Each row belongs to one partition, unless `has_shared_rows` is set:
    then all partitions update some rows, which stay locked until commit.
    """

    @property
    def name(self) -> str: ...

    @property
    def tables(self) -> Sequence[Table]: ...

    @property
    def categories(self) -> frozenset[str]: ...

    @property
    def decoded_types(self) -> frozenset[type[Any]]: ...

    @property
    def has_shared_rows(self) -> bool: ...

    def apply(self, connection: Connection, events: Sequence[EventEnvelope]) -> None: ...


class OrderSummaries:
    """The status of every order, and how many orders are in each stage."""

    name = "order_summary"
    categories = ORDER_CATEGORIES
    decoded_types = order_summary.DECODED_EVENT_TYPES
    has_shared_rows = True  # the counts per stage
    summaries = Table(
        "order_summary_v1",
        dict.fromkeys(["order_id", "customer_id", "country", "currency", "payment", "fulfillment"], "text")
        | {"holds": "text[]", "stage": "text", "outcome": "text", "risk": "text", "cancelling": "bool"}
        | {"cancel_reason": "text", "failed_steps": "text[]"}
        | dict.fromkeys(["total", "authorized", "captured", "voided", "refunded"], "int8")
        | dict.fromkeys(
            ["lines", "units", "units_cancelled", "units_backordered", "units_shipped", "units_delivered", "parcels"],
            "int4",
        )
        | {"parcel_details": "jsonb", "placed_at": "timestamptz", "updated_at": "timestamptz"}
        | {"placed_position": "int8", "position": "int8", "last_event": "text"},
    )
    counts = Table("pipeline_counts_v1", {"stage": "text", "orders": "int8"})
    tables = (summaries, counts)

    def apply(self, connection: Connection, events: Sequence[EventEnvelope]) -> None:
        new_ids = {event.subject for event in events if event.kind is OrderPlaced}
        existing_ids = {event.subject for event in events} - new_ids
        rows = self.read(connection, existing_ids) if existing_ids else {}
        before = Counter(row.stage for row in rows.values())
        changed = order_summary.project(rows, events).values()
        self._save(connection, changed, new_ids)
        self._count(connection, before, Counter(row.stage for row in changed))

    @staticmethod
    def read(connection: Connection, order_ids: Iterable[str]) -> dict[str, OrderSummary]:
        """Return the summaries of these orders."""
        cursor = connection.execute(_SQL["summaries"], {"orders": list(order_ids)}, binary=True)
        return {row[0]: OrderSummary(*row) for row in cursor}

    def _save(self, connection: Connection, changed: Iterable[OrderSummary], new_ids: set[str]) -> None:
        values = attrgetter(*self.summaries.columns)
        new = [values(row) for row in changed if row.order_id in new_ids]
        old = [values(row) for row in changed if row.order_id not in new_ids]
        if new:
            self.summaries.insert(connection, new)
        if old:
            self.summaries.upsert(connection, old)

    @staticmethod
    def _count(connection: Connection, before: Mapping[str, int], after: Mapping[str, int]) -> None:
        """Update the counts. Every stage gets a row, so the table's contents do not depend on batch boundaries."""
        change = [after.get(stage, 0) - before.get(stage, 0) for stage in STAGES]
        connection.execute(_SQL["add_counts"], {"stages": list(STAGES), "change": change})


class StockLevels:
    """Stock levels and backorders per warehouse and SKU."""

    name = "stock_levels"
    categories = frozenset({"stock"})
    decoded_types = frozenset(get_args(StockEvent))
    has_shared_rows = False
    levels = Table(
        "stock_levels_v1",
        {"warehouse": "text", "sku": "text"}
        | dict.fromkeys(["on_hand", "allocated", "backordered", "received", "shipped", "adjusted", "position"], "int8")
        | {"updated_at": "timestamptz"},
        keys=2,
    )
    backorders = Table(
        "stock_backorders_v1", {"warehouse": "text", "sku": "text", "order_id": "text", "quantity": "int8"}, keys=3
    )
    tables = (levels, backorders)

    def apply(self, connection: Connection, events: Sequence[EventEnvelope]) -> None:
        changed = stock_levels.project(self._read(connection, events), events)
        self.levels.upsert(connection, map(attrgetter(*self.levels.columns), changed.levels.values()))
        cleared = [key for key, quantity in changed.queued.items() if not quantity]
        if cleared:
            connection.execute(_SQL["leave_queues"], _columns(cleared, "warehouses", "skus", "orders"))
        if len(cleared) < len(changed.queued):
            waiting = [(*key, quantity) for key, quantity in changed.queued.items() if quantity]
            self.backorders.upsert(connection, waiting)

    @staticmethod
    def _read(connection: Connection, events: Sequence[EventEnvelope]) -> StockRows:
        keys = _columns({stock_levels.stock_key(event) for event in events}, "warehouses", "skus")
        levels = [StockLevel(*row) for row in connection.execute(_SQL["levels"], keys, binary=True)]
        rows = StockRows(levels={(level.warehouse, level.sku): level for level in levels})
        backorder_keys = {key for event in events if (key := stock_levels.queue_key(event))}
        if backorder_keys:
            arguments = _columns(backorder_keys, "warehouses", "skus", "orders")
            cursor = connection.execute(_SQL["queued"], arguments, binary=True)
            rows.queued.update({(row[0], row[1], row[2]): row[3] for row in cursor})
        return rows


def _columns(rows: Iterable[tuple[str, ...]], *names: str) -> dict[str, Any]:
    return {name: list(column) for name, column in zip(names, zip(*rows, strict=True), strict=True)}


READ_MODELS: Mapping[str, ReadModel] = {
    model.name: model for model in (OrderSummaries(), StockLevels(), Overview(), Attention())
}
_RETIRED_NAMES = frozenset({"order_timeline"})
"""Former read models that are now served directly from the events. Their names are accepted and ignored."""


def read_models(names: Iterable[str] | None = None) -> list[ReadModel]:
    """Return the named read models, or all of them."""
    selected = (
        list(READ_MODELS) if names is None else [name for name in dict.fromkeys(names) if name not in _RETIRED_NAMES]
    )
    for name in selected:
        if name not in READ_MODELS:
            raise Misconfigured(f"There is no projection {name!r}; there are {', '.join(READ_MODELS)}.")
    return [READ_MODELS[name] for name in selected]
