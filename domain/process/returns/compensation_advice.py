"""Advise how to give a customer money or replacement goods, without compensating the customer twice.

A dispute, an earlier refund or a refund whose outcome is unknown can already have returned the money.
"""

from collections import Counter

from msgspec.structs import replace

from orderwright.domain.process.core.actions import Action, ActionName, Advice, Condition
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.refunds import refundable_units
from orderwright.domain.process.returns import earlier_refunds, eligibility
from orderwright.domain.returns import EarlierRefunds
from orderwright.domain.values import by_line

_DEDUCT = "Deduct the earlier refund, unless it was for something else."
_CHECK_SHOP = "First check that the shop has not refunded these goods."


def wait_for_payment(view: OrderView) -> Advice | None:
    """Advise waiting while the payment provider may still return the money, or may already have returned it."""
    show = (Action(ActionName.SHOW_ORDER, view.order_id),)
    if view.payment.has_open_dispute():
        return "Give nothing back until the dispute is decided, because a lost dispute pays the customer too.", show
    if view.payment.needs_sync():
        return "Give nothing back until a worker has read the payment from the payment provider.", show
    return None


def for_failed_refund(view: OrderView, settle: Action, number: int, *, is_replaced: bool) -> Advice:
    """Advise on refund `number`. `is_replaced` means that the customer got some of it in another way."""
    review = Action(ActionName.REVIEW_FAILED_REFUNDS, view.order_id, number=number)
    if _may_be_paid(view, number):
        return "Do not pay it yourself, because the gateway may pay it. Retry or resolve its dead letter.", (review,)
    if settle.amount and settle.amount.amount and (wait := wait_for_payment(view)):
        return wait
    if not is_replaced:
        return "Retry its dead letter, or pay the customer another way and record it as settled.", (settle, review)
    start = "Pay only the rest, then" if settle.amount and settle.amount.amount else "Do not pay it again:"
    withdraw = Action(ActionName.WITHDRAW_REFUND, view.order_id, number=number, when=Condition.UNRELATED_REFUND)
    action = f"{start} record it as settled. If the two are unrelated, withdraw this refund and refund again."
    return action, (settle, withdraw)


def _may_be_paid(view: OrderView, number: int) -> bool:
    """Return whether a part of the refund awaits the gateway's response, or a worker has yet to send it."""
    pending = view.payment.open
    open_job = pending.ordinal if pending and pending.operation == "refund" else 0
    failed_jobs = {ordinal for step, _, ordinal in view.process.failed if step is Step.REFUND}
    return any(
        share.ordinal == open_job or (share.state == "owed" and share.ordinal not in failed_jobs)
        for share in view.payment.refunds[number].shares.values()
    )


def for_parcel(view: OrderView, parcel: int, quantities: Counter[int]) -> Advice:
    """Advise on the units of a lost or returned parcel that no refund or claim covers."""
    units = eligibility.units_of(view, quantities)
    refund = Action(ActionName.REFUND_PARCEL, view.order_id, parcel=parcel, units=units)
    reship = replace(refund, name=ActionName.RESHIP_PARCEL)
    is_paid = not quantities - refundable_units(view)
    if is_paid and not (view.returns.link or _earlier_amount(view) or earlier_refunds.refunded_in_shop(view)):
        if earlier_refunds.refunded_by_line(view) & quantities:  # that refund was for other units of these lines
            reship = replace(reship, earlier_refunds=EarlierRefunds.IGNORE)
        refund = replace(refund, name=ActionName.REFUND_UNITS, reason=view.fulfillments[parcel].undelivered or "")
        return wait_for_payment(view) or ("Refund or reship it.", (refund, reship))
    return _refund_or_replace(view, "Refund or reship it.", quantities, refund, reship)


def for_check(view: OrderView, words: str, actions: tuple[Action, ...]) -> Advice:
    """Adapt a check's claims for units that the parcel lacked to a dispute, a pending sync or an earlier refund."""
    claims = {action.name: action for action in actions if action.reason == "lost"}
    if not claims:
        return words, actions
    refund = claims[ActionName.REFUND_PARCEL]
    others = [action for action in actions if action not in claims.values()]
    show = Action(ActionName.SHOW_ORDER, view.order_id, when=refund.when)

    def instead(action: Action) -> tuple[Action, ...]:
        return (*others, action) if action.when else (action, *others)

    if wait := wait_for_payment(view):
        return f"{words} {wait[0]}", instead(show)
    if _earlier_amount(view) or earlier_refunds.refunded_by_line(view) & by_line(refund.units):
        return f"{words} {_DEDUCT}", instead(replace(refund, earlier_refunds=EarlierRefunds.DEDUCT))
    if earlier_refunds.refunded_in_shop(view):
        return f"{words} {_CHECK_SHOP}", instead(show)
    return words, actions


def for_return(view: OrderView, number: int) -> Advice:
    """Advise on a return whose goods have arrived."""
    item = view.returns.by_number[number]
    close = Action(ActionName.CLOSE_RETURN, view.order_id, number=number)
    if item.is_unbilled():
        return "Settle it once you expect no more.", (close,)
    refund = replace(close, name=ActionName.REFUND_RETURN)
    exchange = replace(close, name=ActionName.EXCHANGE_RETURN)
    words = "Refund or exchange the units once you expect no more."
    action, actions = _refund_or_replace(view, words, item.to_settle(), refund, exchange)
    return action, (*actions, close)


def _refund_or_replace(view: OrderView, words: str, quantities: Counter[int], refund: Action, resend: Action) -> Advice:
    """Only the operator knows what an earlier refund was for, so recommend the choice that cannot pay twice."""
    if wait := wait_for_payment(view):
        return wait
    in_full = [
        replace(action, earlier_refunds=EarlierRefunds.IGNORE, when=Condition.UNRELATED_REFUND)
        for action in (refund, resend)
    ]
    if _earlier_amount(view) or earlier_refunds.refunded_by_line(view) & quantities:
        deduct = replace(refund, units=(), earlier_refunds=EarlierRefunds.DEDUCT)
        return f"{words} {_DEDUCT}", (deduct, *in_full)
    if earlier_refunds.refunded_in_shop(view):
        show = Action(ActionName.SHOW_ORDER, view.order_id)
        return f"{words} {_CHECK_SHOP}", (show, *in_full)
    return words, (refund, resend)


def _earlier_amount(view: OrderView) -> int:
    return earlier_refunds.refunded_by_amount(view) + earlier_refunds.refunded_at_provider(view)
