"""Two custom projections that build the same table with one row per order, and a baseline for `MoneyMoved`."""

from datetime import UTC
from typing import Any

from orderwright import Batch, Projection, Table, events, handles
from orderwright.events import Envelope

COLUMNS = {
    "order_id": "text",
    "country": "text",
    "total": "bigint",
    "captured": "bigint",
    "parcels": "integer",
    "status": "text",
    "placed_at": "timestamptz",
    "closed_at": "timestamptz",
}


class PerOrder(Projection):
    name = "per_order"
    independent_orders = True
    rows = Table(name, COLUMNS, key=["order_id"])

    @handles(events.OrderPlaced)
    def placed(self, envelope: Envelope[events.OrderPlaced], batch: Batch) -> None:
        batch.upsert(
            self.rows,
            order_id=envelope.order_id,
            country=envelope.event.country,
            total=envelope.event.total.amount,
            captured=0,
            parcels=0,
            status="open",
            placed_at=envelope.recorded_at,
        )

    @handles(events.HandedOver)
    def shipped(self, envelope: Envelope[events.HandedOver], batch: Batch) -> None:
        batch.increment(self.rows, order_id=envelope.order_id, parcels=1)

    @handles(events.Captured)
    def captured(self, envelope: Envelope[events.Captured], batch: Batch) -> None:
        batch.increment(self.rows, order_id=envelope.order_id, captured=envelope.event.amount.amount)

    @handles(events.OrderClosed)
    def closed(self, envelope: Envelope[events.OrderClosed], batch: Batch) -> None:
        status = envelope.event.outcome
        batch.update(self.rows, order_id=envelope.order_id, status=status, closed_at=envelope.recorded_at)


class PerOrderWithGet(PerOrder):
    """This projection reads and updates a row where `PerOrder` increments it."""

    name = "per_order_with_get"
    rows = Table(name, COLUMNS, key=["order_id"])

    @handles(events.HandedOver)
    def shipped(self, envelope: Envelope[events.HandedOver], batch: Batch) -> None:
        if row := batch.get(self.rows, order_id=envelope.order_id):
            batch.update(self.rows, order_id=envelope.order_id, parcels=row["parcels"] + 1)

    @handles(events.Captured)
    def captured(self, envelope: Envelope[events.Captured], batch: Batch) -> None:
        if row := batch.get(self.rows, order_id=envelope.order_id):
            batch.update(self.rows, order_id=envelope.order_id, captured=row["captured"] + envelope.event.amount.amount)


class RevenueByStoredEvents(Projection):
    """The manual's `DailyRevenue` from stored events alone. It has the wrong day for a checkout's payment."""

    name = "revenue_by_stored_events"
    days = Table(
        name,
        {"day": "date", "currency": "text", "captured": "bigint", "refunded": "bigint", "net": "bigint"},
        key=["day", "currency"],
    )

    @handles(events.Captured, events.CapturedExternally)
    def captured(self, envelope: Envelope[Any], batch: Batch) -> None:
        self.add(envelope, batch, captured=envelope.event.amount.amount)

    @handles(events.Refunded, events.RefundedExternally)
    def refunded(self, envelope: Envelope[Any], batch: Batch) -> None:
        self.add(envelope, batch, refunded=envelope.event.amount.amount)

    @handles(events.RefundBounced, events.ExternalRefundFailed)
    def refund_failed(self, envelope: Envelope[Any], batch: Batch) -> None:
        self.add(envelope, batch, refunded=-envelope.event.amount.amount)

    def add(self, envelope: Envelope[Any], batch: Batch, captured: int = 0, refunded: int = 0) -> None:
        key = {"day": envelope.event.at.astimezone(UTC).date(), "currency": envelope.event.amount.currency}
        batch.increment(self.days, **key, captured=captured, refunded=refunded, net=captured - refunded)
