"""Compute the price breakdown and the list of payments that the dashboard shows for an order.

All amounts are in the currency's minor unit, such as cents.
"""

from collections.abc import Iterator

from orderwright.application.queries.order_detail import OrderDetail
from orderwright.domain.order import OrderPlaced
from orderwright.entrypoints.web.dashboard.display_text import spaced

EXTERNAL_EVENTS = {
    "CapturedExternally": "Capture",
    "VoidedExternally": "Void",
    "RefundedExternally": "Refund",
    "ExternalRefundFailed": "Failed refund",
}


def price_breakdown(placed: OrderPlaced) -> list[tuple[str, int]]:
    """Return (label, amount) rows that add up to the total, with the amounts that the shop submitted."""
    subtotal = sum(line.amount - line.share for line in placed.lines)
    charges = [("Shipping", placed.shipping.amount), *((fee.name, fee.amount) for fee in placed.fees)]
    submitted = placed.total.amount - subtotal - placed.tax + placed.discount
    if submitted != sum(amount for _, amount in charges):  # the stored charges include some tax or discount
        charges = [("Shipping and fees" if placed.fees else "Shipping", submitted)]
    adjustments = [row for row in (("Discount", -placed.discount), ("Tax", placed.tax)) if row[1]]
    return [("Subtotal", subtotal), *charges, *adjustments]


def payment_records(order: OrderDetail) -> Iterator[tuple[str, str, int]]:
    """Yield (label, state, amount) for each refund, dispute and payment made outside Orderwright."""
    view = order.view
    for event in order.events:
        if label := EXTERNAL_EVENTS.get(event.type):
            yield label, "at provider", event.recorded.event.amount.amount
    for part in view.order.placed.settled if view.order.placed else ():
        yield f"Paid by {spaced(part.by)}", "", part.amount
    for number, refund in sorted(view.payment.refunds.items()):
        states = sorted({spaced(share.state) for share in refund.shares.values()})
        yield f"Refund {number}", ", ".join(states), refund.amount()
    for dispute in view.payment.disputes.values():
        yield "Dispute", {None: "open", True: "lost", False: "won"}[dispute.lost], dispute.amount.amount
