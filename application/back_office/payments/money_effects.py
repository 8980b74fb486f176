"""Calculate the charges and refunds that result when a parcel ships, goods are cancelled or an order hold ends.

`to_charge`, `to_release` and `to_refund` predict the minor units that the gateway would still capture, void and refund
for an order whose goods are worth a given value. `funding` splits the next goods' value by how it is paid.
"""

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from orderwright.application.pipeline.commands.command import Transition
from orderwright.application.pipeline.commands.result import Effect
from orderwright.domain.fulfillment import HandedOver
from orderwright.domain.order import HoldReason, HoldReleased
from orderwright.domain.process import OrderView, OutsideRefundApproved
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.balance import (
    awaits_recovery,
    balance,
    foreign_money,
    funding,
    outside_account,
    to_charge,
    to_refund,
    to_release,
)
from orderwright.domain.process.accounts.capture_amounts import value_cancelled, value_handed_over, value_remaining
from orderwright.domain.process.core.context import after
from orderwright.domain.process.payments.amount_due import is_held_for_transfer
from orderwright.domain.process.payments.earlier_refunds import about_automatic_refund
from orderwright.domain.process.payments.timing import capture_awaits_last_parcel
from orderwright.domain.process.shipping.surplus import units_without_skus
from orderwright.domain.values import Money, Units


def of_shipment(change: Transition, accepted: Sequence[Units] = ()) -> Effect:
    """Return how a parcel is paid. `accepted` is the surplus that a worker will count as shipped too.

    If the payment allows only one capture, that is `deferred` until the last parcel, which then pays for all of them.
    """
    view = change.before
    shipped = value_handed_over(change.after, accepted).amount
    if not accepted and not change.find(HandedOver):
        return Effect()
    paid = funding(view, shipped)
    prepaid = money_or_none(view, paid.prepaid)
    unpaid = money_or_none(view, paid.unpaid)
    if capture_awaits_last_parcel(change.after):
        return Effect(deferred=money_or_none(view, paid.charged), prepaid=prepaid, unpaid=unpaid)
    captured = to_charge(view, shipped) if capture_awaits_last_parcel(view) else paid.charged
    return Effect(captured=money_or_none(view, captured), prepaid=prepaid, unpaid=unpaid)


def of_cancellation(view: OrderView, units: Counter[int], *, is_final: bool) -> Effect:
    """Return what cancelling `units` adds to earlier cancellations. `is_final` means that nothing is left to ship."""
    before = value_remaining(view)
    value_after = before.amount - value_cancelled(view, units).amount
    released = to_release(view, value_after)
    refunded = to_refund(_as_cancelled(view, units), value_after)
    if view.order.cancelled or view.order.cancelling_units:  # completed or pending cancellations
        released -= to_release(view, before.amount)
        refunded -= to_refund(view, before.amount)
    refund = money_or_none(view, refunded)
    if is_final:  # the order then also returns its unused checkout payments, and money in another currency
        released += sum(item.amount.amount for item in view.payment.unused if item.amount.currency == before.currency)
        refund = refund or next(foreign_money(view), None)
    still_to_charge = to_charge(view, value_after)
    captures_deferred_amount = is_final and capture_awaits_last_parcel(view)  # no last parcel will come now
    return Effect(
        refunded=refund,
        refund_condition=refund_condition(_as_cancelled(view, units), refund, is_final=is_final) if refund else "",
        released=money_or_none(view, released),
        reduced=money_or_none(view, to_charge(view, before.amount) - still_to_charge - released),
        captured=money_or_none(view, still_to_charge) if captures_deferred_amount else None,
    )


def _as_cancelled(view: OrderView, units: Counter[int]) -> OrderView:
    """Return a view for calculating amounts, in which these units and those of a pending cancellation are cancelled."""
    cancelled = (*view.order.cancelled, *view.order.cancelling_units, *units_without_skus(units))
    return replace(view, order=replace(view.order, cancelled=cancelled))


def refund_condition(view: OrderView, refund: Money, *, is_final: bool = False) -> str:
    """Return what delays the refund for goods that `view` already omits, or an empty string."""
    if view.payment.has_open_dispute():
        return "if the dispute is won"
    if about_automatic_refund(view, refund):
        return "once you confirm that an earlier refund was not for these goods"
    if is_final:
        return ""
    if awaits_recovery(view):
        return "after the order is released"
    return "unless the pending edit uses it" if view.order.editing else ""


def of_release(change: Transition) -> Effect:
    """Return how the remaining goods are paid, or nothing if neither the hold nor the order has a payment problem."""
    view = change.before
    value = value_remaining(view).amount
    paid = funding(view, value)
    disputed = balance(view).disputed
    released = {hold.reason for name, hold in view.order.holds.items() if name not in change.after.order.holds}
    if not (paid.unpaid or disputed or released & {HoldReason.AWAITING_PAYMENT, HoldReason.PAYMENT_REVIEW}):
        return Effect()
    return Effect(
        charged=money_or_none(view, to_charge(view, value)),
        prepaid=money_or_none(view, paid.prepaid),
        unpaid=money_or_none(view, paid.unpaid),
        disputed=money_or_none(view, disputed),
    )


def waived_by_release(change: Transition) -> Money | None:
    """Return the money that the released hold was waiting for, or that has gone back for the goods that now ship."""
    view = change.before
    if is_held_for_transfer(view) and not is_held_for_transfer(change.after):
        return money_or_none(view, balance(view).awaited)
    is_payment_review = any(event.reason is HoldReason.PAYMENT_REVIEW for event in change.find(HoldReleased))
    return of_release(change).unpaid if is_payment_review else None


def newly_owed(change: Transition) -> Money | None:
    """Return the outside part of an approved refund, as far as the shop has received that money."""
    approved = sum(refund.amount.amount for refund in change.find(OutsideRefundApproved))
    paid = change.before.paid_order()
    if not payer.promised(paid.placed):
        return money_or_none(paid, approved)
    refunded = after(paid, tuple((stream, (event,)) for stream, event in change.events))
    newly_owed = outside_account(refunded).owed_to_customer - outside_account(paid).owed_to_customer
    return money_or_none(paid, min(approved, newly_owed))


def money_or_none(view: OrderView, amount: int) -> Money | None:
    return view.money(amount) if amount > 0 else None


def total_of(amounts: Sequence[Money]) -> Money | None:
    return sum(amounts[1:], amounts[0]) if amounts else None
