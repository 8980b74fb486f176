"""Find an order's earlier refunds that were not part of a return.

A customer may return goods that were already refunded. An operator can then deduct the earlier refund from the refund
for the return, so that the shop does not pay twice.

A worker makes an "automatic" refund, as for cancelled goods. An "external" refund is made directly at the payment
provider, and an "outside" refund pays back money that was paid elsewhere. A "credit" is the refund for a return.
"""

from collections import Counter

from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.balance import balance, unexplained_external_refunds
from orderwright.domain.process.payments.capture_amounts import value_not_cancelled
from orderwright.domain.process.payments.refunds import refunded_units
from orderwright.domain.values import by_line


def refunded_by_line(view: OrderView) -> Counter[int]:
    """Return the quantities, by line number, that were refunded outside a return and that no return has deducted."""
    credited = by_line(units for credit in view.returns.credits for units in credit.units)
    deducted = by_line(units for settled in view.returns.settlements() for units in settled.already_refunded)
    return refunded_units(view) - credited - deducted


def refunded_by_amount(view: OrderView) -> int:
    """Return the minor units refunded without naming lines or shipping, or in the shop, that no return has deducted."""
    gateway = [r.amount() for r in view.payment.refunds.values() if not (r.units or r.shipping or r.automatic)]
    outside = [r.amount.amount for r in view.process.outside_refunds if not (r.units or r.shipping)]
    repaid = view.process.settled.get("external_refund", 0)  # failed at the provider, then paid another way
    total = sum(gateway) + sum(outside) + repaid + view.process.shop.unexplained_refunds()
    return max(0, total - sum(credit.deducted for credit in view.returns.credits))


def refunded_at_provider(view: OrderView) -> int:
    """Return the minor units of external refunds and lost disputes that no cancellation or overpayment explains."""
    value = value_not_cancelled(view)
    automatic = sum(refund.amount() for refund in view.payment.refunds.values() if refund.automatic)
    refunded_rejected_payments = view.payment.returned_credit(value.currency)
    # An external refund counts first against the money that pays for no goods and has not gone back in another way.
    overpaid = balance(view).received - refunded_rejected_payments - value.amount - automatic
    return max(0, unexplained_external_refunds(view, value.currency) - max(0, overpaid))


def unitemized(view: OrderView) -> int:
    """Return all minor units that the customer got back without a record of the goods that they were for."""
    return refunded_by_amount(view) + refunded_at_provider(view)


def refunded_in_shop(view: OrderView) -> ShopChange | None:
    """Return the latest imported change that suggests a refund in the shop. Its amount is not known."""
    for event in reversed(view.process.shop_changes):
        if event.change.suggests_refund:
            return event.change
    return None
