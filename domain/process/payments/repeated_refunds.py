"""Keep the same goods from being refunded twice: by staff and a worker, or here and at the provider.

A refund by amount does not name its goods. If it looks like the refund for a cancellation, the later of the two refunds
is approved with `may_repeat` and waits as a dead letter. Staff then retry it, or withdraw it if it was already paid.
A refund also waits if the provider shows one that was unknown at its approval.
"""

from collections import Counter

from orderwright.domain.payment import Refund, RefundReason
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import LocalJobKey, OrderView
from orderwright.domain.process.payments.balance import gateway_account, surplus_funds
from orderwright.domain.process.payments.capture_amounts import units_not_cancelled, value_not_cancelled
from orderwright.domain.values import Money, by_line

FOR_SHIPPED_GOODS = frozenset({RefundReason.RETURNED, RefundReason.DAMAGED, RefundReason.LOST})
_MAX_COMBINATIONS = 10_000
_TOLERANCE = 0.25  # staff may take a price without its tax or discount, or round it


def possibly_paid_by_staff(view: OrderView, due: Money) -> int:
    """Return how much of an automatic refund staff may already have paid. They are asked about each refund once."""
    refunds = view.payment.refunds.values()
    if not refunds or due.currency != view.placed.total.currency:
        return 0
    gateway = gateway_account(view)
    surplus = surplus_funds(view, gateway, value_not_cancelled(view).amount)
    asked = [refund.may_repeat for refund in refunds if refund.automatic]
    doubtful = sum(refund.reduction() for refund in refunds if _may_be_for_cancelled(view, refund, {surplus, *asked}))
    doubtful = min(doubtful - sum(asked), gateway.reductions)
    already_deducted = max(0, surplus - gateway.held)  # a worker refunds no more than the shop holds
    return max(0, min(due.amount, doubtful - already_deducted))


def matches_automatic_refund(view: OrderView, amount: int) -> bool:
    """Return whether a worker has approved this amount, or a refund for cancelled goods of this price."""
    automatic = [refund.amount() for refund in view.payment.refunds.values() if refund.automatic]
    return amount in {*automatic, sum(automatic)} or (amount < sum(automatic) and is_cancelled_price(view, amount))


def resembles_automatic_refund(view: OrderView, amount: int) -> bool:
    """Return whether a worker has approved a refund of about this amount, or for cancelled goods of about this price."""
    automatic = [refund.amount() for refund in view.payment.refunds.values() if refund.automatic]
    return any(automatic) and _is_near(amount, {*automatic, sum(automatic), *_cancelled_by_line(view)})


def is_cancelled_price(view: OrderView, amount: int, *, with_others: bool = False) -> bool:
    """Return whether some cancelled units cost this amount, optionally together with other units."""
    cancelled = _prices(view, by_line(view.order.cancelled), amount)
    others = _prices(view, units_not_cancelled(view), amount) if with_others else {0}
    if cancelled is None or others is None:  # among so many prices, any amount is likely to match
        return cancelled != {0}
    return any(amount - price in others for price in cancelled if price)


def is_repeated_at_provider(view: OrderView, number: int) -> bool:
    """Return whether a refund at the provider became known while this one was unsent, and may be for the same goods.

    An automatic refund is in doubt only if both together are too much. A refund by staff is in doubt whenever the
    provider would pay it, and stays so until staff decide. If the provider rejects it, the other refund counts toward it.
    """
    payment = view.payment
    has_later_refund = any(
        number in refund.unsent and not refund.failed and reference not in payment.recovered_refunds
        for reference, refund in payment.external_refunds.items()
    )
    if not has_later_refund:
        return False
    gateway = gateway_account(view)
    if payment.refunds[number].automatic:
        return surplus_funds(view, gateway, value_not_cancelled(view).amount) < 0
    unstarted = {share.ordinal for share in payment.refunds[number].shares.values() if not share.tries}
    is_waiting = any(step is Step.REFUND and ordinal in unstarted for step, _, ordinal in view.process.failed)
    return is_waiting or gateway.held >= 0


def awaits_decision(view: OrderView, job: LocalJobKey) -> bool:
    """Return whether the job pays a refund that may repeat another, and staff have not retried it yet."""
    step, _, ordinal = job
    if step is not Step.REFUND or job in view.process.recovery.confirmed:
        return False
    for number, _, share in view.payment.shares():
        if share.ordinal == ordinal and share.state == "owed" and not share.tries:
            return view.payment.refunds[number].may_repeat > 0 or is_repeated_at_provider(view, number)
    return False


def _may_be_for_cancelled(view: OrderView, refund: Refund, amounts_due: set[int]) -> bool:
    if refund.automatic or refund.may_repeat:
        return False
    if refund.excess is None:  # releases up to 0.4.0 delayed the automatic refund, so staff had reason to pay it
        return refund.is_by_amount() or refund.reason not in FOR_SHIPPED_GOODS
    if not refund.is_by_amount() or refund.reason in FOR_SHIPPED_GOODS:
        return False
    if refund.reason is RefundReason.NOT_SENT or _is_near(refund.reduction(), amounts_due | _cancelled_by_line(view)):
        return True
    return is_cancelled_price(view, refund.reduction(), with_others=True)


def _is_near(amount: int, prices: set[int]) -> bool:
    return any(abs(amount - price) < price * _TOLERANCE for price in prices)


def _cancelled_by_line(view: OrderView) -> set[int]:
    """Return the price of each line's cancelled units."""
    cancelled = by_line(view.order.cancelled)
    return {line.amount * cancelled[line.number] // line.quantity for line in view.placed.lines}


def _prices(view: OrderView, units: Counter[int], limit: int) -> set[int] | None:
    """Return what any selection of the units costs, up to `limit`, or None if there are too many selections."""
    totals = {0}
    for line in view.placed.lines:
        if not line.amount:
            continue
        most = min(units[line.number], (limit + 1) * line.quantity // line.amount)
        if most * len(totals) > _MAX_COMBINATIONS:
            return None
        first = {line.amount * count // line.quantity for count in range(most + 1)}
        last = {line.amount - line.amount * (line.quantity - count) // line.quantity for count in range(most + 1)}
        totals = {total + price for price in first | last for total in totals if total + price <= limit}
    return totals
