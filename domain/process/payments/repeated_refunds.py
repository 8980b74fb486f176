"""Keep staff and a worker from both refunding the same cancelled goods.

A refund by amount does not name its goods. If it looks like the refund for a cancellation, the later of the two refunds
is approved with `may_repeat` and waits as a dead letter. Staff then retry it, or withdraw it if it was already paid.
"""

from orderwright.domain.payment import Refund, RefundReason
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import LocalJobKey, OrderView
from orderwright.domain.process.payments.balance import gateway_account, surplus_funds
from orderwright.domain.process.payments.capture_amounts import value_not_cancelled
from orderwright.domain.values import Money

_FOR_SHIPPED_GOODS = {RefundReason.RETURNED, RefundReason.DAMAGED, RefundReason.LOST}


def possibly_paid_by_staff(view: OrderView, due: Money) -> int:
    """Return how much of an automatic refund staff may already have paid. They are asked about each refund once."""
    refunds = view.payment.refunds.values()
    if not refunds or due.currency != view.placed.total.currency:
        return 0
    gateway = gateway_account(view)
    surplus = surplus_funds(view, gateway, value_not_cancelled(view).amount)
    asked = [refund.may_repeat for refund in refunds if refund.automatic]
    doubtful = sum(refund.reduction() for refund in refunds if _may_be_for_cancelled(refund, {surplus, *asked}))
    doubtful = min(doubtful - sum(asked), gateway.reductions)
    already_deducted = max(0, surplus - gateway.held)  # a worker refunds no more than the shop holds
    return max(0, min(due.amount, doubtful - already_deducted))


def is_paid_by_worker(view: OrderView, amount: int, reason: RefundReason) -> bool:
    """Return whether a refund that staff request by amount looks like one that a worker has approved."""
    automatic = [refund.amount() for refund in view.payment.refunds.values() if refund.automatic]
    is_same_amount = amount in {*automatic, sum(automatic)}
    if reason is RefundReason.NOT_SENT:
        return is_same_amount or (view.has_unshipped_goods() and amount < sum(automatic))
    return is_same_amount and view.has_unshipped_goods() and reason not in _FOR_SHIPPED_GOODS


def awaits_decision(view: OrderView, job: LocalJobKey) -> bool:
    """Return whether the job pays a refund that may repeat another, and staff have not retried it yet."""
    step, _, ordinal = job
    if step is not Step.REFUND or job in view.process.recovery.confirmed:
        return False
    number, _, share = view.payment.share_of(ordinal)
    return view.payment.refunds[number].may_repeat > 0 and not share.tries


def _may_be_for_cancelled(refund: Refund, amounts: set[int]) -> bool:
    if refund.automatic or refund.may_repeat:
        return False
    if refund.excess is None:  # releases up to 0.4.0 delayed the automatic refund, so staff had reason to pay it
        return refund.is_by_amount() or refund.reason not in _FOR_SHIPPED_GOODS
    if not refund.is_by_amount() or refund.reason in _FOR_SHIPPED_GOODS:
        return False
    return refund.reason is RefundReason.NOT_SENT or refund.reduction() in amounts
