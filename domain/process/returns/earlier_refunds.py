"""Find an order's earlier refunds that were not part of a return.

A customer may return goods that were already refunded. An operator can then deduct the earlier refund from the refund
for the return, so that the shop does not pay twice.
"""

from collections import Counter

from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.earlier_refunds import refunded_at_provider, refunded_by_amount
from orderwright.domain.process.payments.refunds import refunded_units
from orderwright.domain.values import by_line


def refunded_by_line(view: OrderView) -> Counter[int]:
    """Return the quantities, by line number, that were refunded outside a return and that no return has deducted."""
    credited = by_line(units for credit in view.returns.credits for units in credit.units)
    deducted = by_line(units for settled in view.returns.settlements() for units in settled.already_refunded)
    return refunded_units(view) - credited - deducted


def unitemized(view: OrderView) -> int:
    """Return all minor units that the customer got back without a record of the goods that they were for."""
    return refunded_by_amount(view) + refunded_at_provider(view)


def refunded_in_shop(view: OrderView) -> ShopChange | None:
    """Return the latest imported change that suggests a refund in the shop. Its amount is not known."""
    for event in reversed(view.process.shop_changes):
        if event.change.suggests_refund:
            return event.change
    return None
