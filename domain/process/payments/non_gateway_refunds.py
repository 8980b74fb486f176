"""Calculate the refund due for a payment that was made outside the payment gateway, such as by gift card.

If a customer paid by both credit card and gift card, refunds and cancellations apply to the credit card first. If the
refund exceeds the credit card payment, an operator must manually refund the excess to the gift card. Amounts are in
minor currency units, such as cents.
"""

from collections import Counter

from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.capture_amounts import gross_value, units_by_line
from orderwright.domain.streams import fulfillment_id


def refunded(view: OrderView) -> int:
    """Return the total of the refunds approved against the outside payment."""
    return sum(refund.amount.amount for refund in view.process.outside_refunds)


def refundable(view: OrderView) -> int:
    """Return how much of the outside payment paid for shipped goods and is not yet refunded."""
    paid: Counter[int] = Counter()
    for number, parcel in view.fulfillments.items():
        if view.payment.is_paid(fulfillment_id(view.order_id, number)):
            paid += units_by_line(parcel)
    placed = view.order.placed
    return min(placed.settled_elsewhere(), gross_value(placed, paid)) - refunded(view) if placed else 0


def unused(view: OrderView, cancelling: Counter[int] | None = None) -> int:
    """Return the excess of the outside payment over the goods that remain after all cancellations and `cancelling`."""
    placed = view.order.placed
    if placed is None or not placed.settled:
        return 0
    kept = Counter({line.number: line.quantity for line in placed.lines})
    for units in view.order.cancelled:
        kept[units.line] -= units.quantity
    return max(0, placed.settled_elsewhere() - gross_value(placed, kept - Counter(cancelling)))


def unsettled(view: OrderView) -> int:
    """Return what cancellations and approved refunds have left to repay, assuming that the customer has paid."""
    return unused(view) + refunded(view) - view.process.settled.get("outside", 0)


def repaid_unused(view: OrderView) -> int:
    """Return the part of `unused` that an operator has paid back. Such payments cover approved refunds first."""
    return min(unused(view), max(0, view.process.settled.get("outside", 0) - refunded(view)))
