"""Predict how shipping or cancelling goods would affect a payment: the amounts to charge, void and refund.

Amounts are in minor units. Two kinds of money pay for goods without a further charge: a "prepayment", which the shop's
checkout captured, and "credit", which was captured directly at the payment provider or for an edit.
"""

from dataclasses import dataclass

from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.balance import (
    balance,
    cancellation_refund,
    failed_external_refunds,
    unexplained_external_refunds,
)
from orderwright.domain.process.payments.capture_amounts import unused_credit, value_handed_over, value_paid


@dataclass(frozen=True, slots=True, kw_only=True)
class Funding:
    """The value of goods to ship, split by payment status.

    `charged` is still to be charged, and `prepaid` was paid in advance. `unpaid` was also paid in advance, but the
    customer got it back through a chargeback or a refund issued directly at the payment provider, or is owed it
    because that refund failed.
    """

    charged: int
    prepaid: int
    unpaid: int


def to_charge(view: OrderView, value: int) -> int:
    """Return what the gateway must still collect for goods worth `value`, which includes the goods already paid for."""
    return max(0, value - value_paid(view).amount - unused_credit(view) - view.payment.prepaid_remainder())


def funding(view: OrderView, value: int) -> Funding:
    """Return how the next goods are paid for. `value` is their value plus that of all goods already shipped."""
    shipped = value_handed_over(view).amount
    charged = to_charge(view, value) - to_charge(view, shipped)
    paid_in_advance = value - shipped - charged
    unpaid = _shortfall(view, value) - _shortfall(view, shipped)
    return Funding(charged=charged, prepaid=paid_in_advance - unpaid, unpaid=unpaid)


def to_release(view: OrderView, value: int) -> int:
    """Return the part of the authorization that is voided if only goods worth `value` remain."""
    payment = view.payment
    if payment.taken or payment.closed_by_capture:  # it is a prepayment, or a capture has already released the rest
        return 0
    return max(0, payment.remainder() - to_charge(view, value))


def to_refund(view: OrderView, value: int) -> int:
    """Return what `balance.refunds_due` will yield in the order's currency if only goods worth `value` remain."""
    still_to_pay = value - value_paid(view).amount
    credit_left = unused_credit(view) - still_to_pay  # if negative, the prepayment covers the rest
    prepayment_left = max(0, view.payment.prepaid_remainder() + min(0, credit_left))
    return max(0, min(cancellation_refund(view, prepayment_left, credit_left), balance(view).kept))


def _shortfall(view: OrderView, value: int) -> int:
    """Return how much of goods worth `value` would stay unpaid, because the customer got that money back."""
    failed_refunds = max(0, failed_external_refunds(view))  # the shop owes them, or has paid them another way
    taken_back = unexplained_external_refunds(view, view.placed.total.currency) + failed_refunds
    if not taken_back:
        return 0
    repaid_overpayment = view.process.settled.get("overpayment", 0)
    kept = balance(view).kept - failed_refunds - repaid_overpayment
    return max(0, min(taken_back, value - to_charge(view, value) - kept))
