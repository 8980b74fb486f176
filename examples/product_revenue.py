"""A custom projection: the units ordered and their price, per SKU and currency, in minor units.

The price is after discounts and includes tax, but no shipping or fees. Edits and cancellations change it. Refunds and
returns do not, because a refund need not name a product. A bundle counts as its components, which share its price.
"""

from typing import Any

from orderwright import Batch, Projection, Table, events, handles


class ProductRevenue(Projection):
    name = "product_revenue"
    version = 1
    products = Table(
        "product_revenue",
        {"sku": "text", "currency": "text", "units": "bigint", "revenue": "bigint"},
        key=["sku", "currency"],
    )
    # A cancellation names only line numbers and quantities, so the projection stores each line's price.
    lines = Table(
        "product_revenue_lines",
        {
            "order_id": "text",
            "line": "bigint",
            "sku": "text",
            "currency": "text",
            "quantity": "bigint",
            "amount": "bigint",
            "kept": "bigint",
        },
        key=["order_id", "line"],
    )

    @handles(events.OrderEdited)
    def edited(self, envelope: events.Envelope[events.OrderEdited], batch: Batch) -> None:
        self.cancelled(envelope, batch)  # an edit cancels units and appends lines; it never changes a line
        self.add_lines(envelope, batch)

    @handles(events.LinesCancelled)
    def cancelled(self, envelope: events.Envelope[Any], batch: Batch) -> None:
        for units in envelope.event.units:
            self.count(batch, envelope.order_id, units.line, -units.quantity)

    @handles(events.AssignmentExtended)
    def shipped_anyway(self, envelope: events.Envelope[events.AssignmentExtended], batch: Batch) -> None:
        if envelope.event.was_cancelled:  # cancelled units were shipped, and staff reversed their cancellation
            for units in envelope.event.added.units:
                self.count(batch, envelope.order_id, units.line, units.quantity)

    @handles(events.OrderPlaced)
    def add_lines(self, envelope: events.Envelope[Any], batch: Batch) -> None:
        for line in envelope.event.lines:
            if line.amount:  # a replacement is an order whose lines are free, and a free line is not a sale
                values = {"sku": line.sku, "quantity": line.quantity, "amount": line.amount, "kept": 0}
                currency = envelope.event.total.currency
                batch.upsert(self.lines, order_id=envelope.order_id, line=line.number, currency=currency, **values)
                self.count(batch, envelope.order_id, line.number, line.quantity)

    def count(self, batch: Batch, order_id: str | None, number: int, units: int) -> None:
        line = batch.get(self.lines, order_id=order_id, line=number)
        if line is None:
            return
        kept = line["kept"] + units
        # Orderwright rounds the price of the kept units down: of three units for 10.00, two cost 6.66.
        before = line["amount"] * line["kept"] // line["quantity"]
        after = line["amount"] * kept // line["quantity"]
        batch.update(self.lines, order_id=order_id, line=number, kept=kept)
        batch.increment(self.products, sku=line["sku"], currency=line["currency"], units=units, revenue=after - before)
