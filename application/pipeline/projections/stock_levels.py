"""The stock projection, which keeps one row per SKU and warehouse, per backorder and per delivery."""

from collections.abc import Iterable, MutableMapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.query_interface import DeliveryRow
from orderwright.domain import stock
from orderwright.domain.errors import Poison
from orderwright.domain.streams import warehouse_and_sku

StockKey = tuple[str, str]
BackorderKey = tuple[str, str, str]
DeliveryKey = tuple[str, str, str]

_BACKORDER_EVENTS = frozenset({stock.StockBackordered, stock.BackorderWithdrawn})
_DELIVERY_EVENTS = frozenset({stock.StockExpected, stock.StockReceived, stock.IncomingStockCancelled})


@dataclass(slots=True)
class StockLevel:
    """A stock level row. Fields are in column order.

    `count_requested_at` and `count_requested_for` are the time and the transfer of an open `StockCountRequested`.
    """

    warehouse: str
    sku: str
    on_hand: int
    allocated: int
    backordered: int
    received: int
    shipped: int
    adjusted: int
    position: int
    updated_at: datetime
    transferred: int = 0
    known: bool = False
    count_requested_at: datetime | None = None
    count_requested_for: str | None = None
    reserved: int = 0
    sold: int = 0

    @property
    def available(self) -> int:
        return self.on_hand - self.allocated - self.reserved - self.backordered


@dataclass(slots=True)
class StockRows:
    """The rows that a batch affects. A backorder of 0 units and a delivery of None are absent or will be deleted.

    Backorder quantities are stored because the events that replace or withdraw a backorder omit its previous quantity.
    """

    levels: MutableMapping[StockKey, StockLevel] = field(default_factory=dict)
    queued: MutableMapping[BackorderKey, int] = field(default_factory=dict)
    deliveries: MutableMapping[DeliveryKey, DeliveryRow | None] = field(default_factory=dict)


def stock_key(envelope: EventEnvelope) -> StockKey:
    """Return the warehouse and SKU. Only the SKU can contain a plus sign."""
    warehouse, sku = warehouse_and_sku(envelope.stream)
    if warehouse == envelope.subject:  # no separator
        raise Poison(f"stream name {envelope.stream} does not contain a warehouse and SKU")
    return warehouse, sku


def backorder_key_of(envelope: EventEnvelope) -> BackorderKey | None:
    """Return the key of the backorder that the event changes, if any."""
    if envelope.kind in _BACKORDER_EVENTS:
        return (*stock_key(envelope), envelope.event.order_id)
    return None


def delivery_key_of(envelope: EventEnvelope) -> DeliveryKey | None:
    """Return the key of the incoming delivery that the event may change, if any."""
    if envelope.kind in _DELIVERY_EVENTS:
        return (*stock_key(envelope), envelope.event.delivery)
    return None


def project(rows: StockRows, envelopes: Iterable[EventEnvelope]) -> StockRows:
    """Apply events to `rows`, which must hold the existing rows that they affect. Return the changed rows."""
    changed = StockRows()
    for envelope in envelopes:
        key = stock_key(envelope)
        level = rows.levels.get(key)
        if level is None:
            level = rows.levels[key] = StockLevel(*key, 0, 0, 0, 0, 0, 0, envelope.position, envelope.at)
        backorder_key = backorder_key_of(envelope)
        if backorder_key is None:
            _apply_movement(level, envelope)
            if delivery_key := delivery_key_of(envelope):
                before = rows.deliveries.get(delivery_key)
                if (after := _delivery_after(delivery_key, before, envelope)) != before:
                    rows.deliveries[delivery_key] = changed.deliveries[delivery_key] = after
        else:
            waiting = envelope.event.quantity if isinstance(envelope.event, stock.StockBackordered) else 0
            level.backordered += waiting - rows.queued.get(backorder_key, 0)
            rows.queued[backorder_key] = changed.queued[backorder_key] = waiting
        level.position, level.updated_at = envelope.position, envelope.at
        changed.levels[key] = level
    return changed


def _apply_movement(level: StockLevel, envelope: EventEnvelope) -> None:
    event = envelope.event
    match envelope.kind:
        case stock.StockAllocated:
            level.allocated += event.quantity
        case stock.AllocationReleased:
            level.allocated -= event.quantity
        case stock.StockShipped:
            level.allocated -= event.quantity
            level.on_hand -= event.quantity
            level.shipped += event.quantity
        case stock.StockReservationChanged:
            level.reserved += event.change
        case stock.StockSold:
            level.on_hand -= event.quantity
            level.sold += event.quantity
        case _ if isinstance(event, stock.BookingEvent):
            moved = stock.movements(event)
            level.on_hand += sum(moved.values())
            level.received += moved.get("received", 0)
            level.adjusted += moved.get("adjusted", 0)
            level.transferred += moved.get("transferred", 0)
            level.known |= not isinstance(event, stock.StockCounted)  # a count that finds units also adjusts
            _apply_count_request(level, envelope)
        case _:
            raise Poison(f"{envelope.stream}: {type(envelope.event).__name__} is not a stock event")


def _apply_count_request(level: StockLevel, envelope: EventEnvelope) -> None:
    match envelope.event:
        case stock.StockCountRequested(delivery=delivery, at=at):
            level.count_requested_at = at
            level.count_requested_for = delivery
        case stock.StockCounted(counted_at=at) if level.count_requested_at and at >= level.count_requested_at:
            level.count_requested_at = None
            level.count_requested_for = None
        case _:
            pass


def _delivery_after(key: DeliveryKey, before: DeliveryRow | None, envelope: EventEnvelope) -> DeliveryRow | None:
    match envelope.event:
        case stock.StockExpected() as event if event.outstanding:
            announced_at = before.announced_at if before else envelope.at
            return DeliveryRow(*key, event.quantity, event.outstanding, event.expected_on, event.origin, announced_at)
        case stock.StockReceived(quantity=quantity) if before and before.outstanding > quantity:
            return replace(before, outstanding=before.outstanding - quantity)
        case _:
            return None
