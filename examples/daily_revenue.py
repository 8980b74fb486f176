"""A custom projection: money captured less money refunded, per UTC day and currency, in minor units."""

from datetime import UTC
from typing import Any

from orderwright import Batch, Projection, Table, events, handles


class DailyRevenue(Projection):
    name = "daily_revenue"
    version = 1
    days = Table(
        "daily_revenue",
        {"day": "date", "currency": "text", "captured": "bigint", "refunded": "bigint", "net": "bigint"},
        key=["day", "currency"],
    )

    @handles(events.Captured, events.CapturedExternally)
    def captured(self, envelope: events.Envelope[Any], batch: Batch) -> None:
        self.add(envelope, batch, captured=envelope.event.amount.amount)

    @handles(events.Refunded, events.RefundedExternally)
    def refunded(self, envelope: events.Envelope[Any], batch: Batch) -> None:
        self.add(envelope, batch, refunded=envelope.event.amount.amount)

    @handles(events.RefundBounced, events.ExternalRefundFailed)
    def refund_failed(self, envelope: events.Envelope[Any], batch: Batch) -> None:
        self.add(envelope, batch, refunded=-envelope.event.amount.amount)  # on the day that the money came back

    def add(self, envelope: events.Envelope[Any], batch: Batch, captured: int = 0, refunded: int = 0) -> None:
        key = {"day": envelope.event.at.astimezone(UTC).date(), "currency": envelope.event.amount.currency}
        batch.increment(self.days, **key, captured=captured, refunded=refunded, net=captured - refunded)
