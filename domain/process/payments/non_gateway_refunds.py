"""Calculate the refund due for a payment that was made outside the payment gateway, such as by gift card.

`placed.settled` lists these "outside payments". Refunds and cancellations apply to the gateway's payment first, and an
operator must pay back any excess manually. Amounts are in minor units.
"""

from collections import Counter

from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.capture_amounts import gross_value, paid_units, units_not_cancelled


def refunded(view: OrderView) -> int:
    """Return the total of the refunds approved against the outside payment, whether or not they have been paid."""
    return sum(refund.amount.amount for refund in view.process.outside_refunds)


def refundable(view: OrderView) -> int:
    """Return how much of the outside payment paid for shipped goods and is not yet refunded."""
    placed = view.order.placed
    return min(placed.settled_elsewhere(), gross_value(placed, paid_units(view))) - refunded(view) if placed else 0


def unused(view: OrderView, cancelling: Counter[int] | None = None) -> int:
    """Return the excess of the outside payment over the goods that remain after all cancellations and `cancelling`."""
    placed = view.order.placed
    if placed is None or not placed.settled:
        return 0
    kept = units_not_cancelled(view) - Counter(cancelling)
    return max(0, placed.settled_elsewhere() - gross_value(placed, kept))


def repaid_unused(view: OrderView) -> int:
    """Return the part of `unused` that an operator has paid back. Such payments cover approved refunds first."""
    return min(unused(view), max(0, view.process.settled.get("outside", 0) - refunded(view)))
