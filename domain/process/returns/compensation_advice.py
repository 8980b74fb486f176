"""Advise how to give a customer money or replacement goods, without compensating the customer twice.

A dispute, an earlier refund or a refund whose outcome is unknown can already have returned the money.

Advice is a text (`words`) and alternative actions, with the recommended one first. An action with `when` takes
precedence if the operator finds that condition true. If `view.is_erased`, the text omits replacements, and
`after_erasure` later removes their actions. Only a replacement order has a `view.returns.link`.
"""

from collections import Counter

from msgspec.structs import replace

from orderwright.domain.process.core.attention_item import Action, ActionName, Advice, Condition
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.money_owed import wait_for_payment
from orderwright.domain.process.payments.refunds import refundable_units
from orderwright.domain.process.returns import earlier_refunds, eligibility
from orderwright.domain.process.shipping.goods_checks import charged_but_lacking
from orderwright.domain.returns import EarlierRefunds
from orderwright.domain.values import Units, by_line

_DEDUCT = "Deduct the earlier refund, unless it was for something else."
_CHECK_SHOP = "First check that the shop has not refunded these goods."
_NOT_CAPTURED = "The payment provider has not captured all of these units, so Orderwright cannot refund them."
_AND_GOODS_BACK = {
    None: Condition.GOODS_ARE_BACK,
    Condition.UNRELATED_REFUND: Condition.UNRELATED_REFUND_AND_GOODS_BACK,
    Condition.NOT_CAPTURED: Condition.NOT_CAPTURED_AND_GOODS_BACK,
}


def for_parcel(view: OrderView, parcel: int, quantities: Counter[int]) -> Advice:
    """Advise on the units of a lost or returned parcel that no refund or claim covers."""
    units = eligibility.units_of(view, quantities)
    refund = Action(ActionName.REFUND_PARCEL, view.order_id, parcel=parcel, units=units)
    reship = replace(refund, name=ActionName.RESHIP_PARCEL)
    words = "Refund it." if view.is_erased else "Refund or reship it."
    is_refundable = not quantities - refundable_units(view)  # all units are captured and not yet compensated
    # Only a claim, not a plain refund, can use the payment of a replaced order or allow for an earlier refund.
    needs_claim = view.returns.link or earlier_refunds.unitemized(view) or earlier_refunds.refunded_in_shop(view)
    if is_refundable and not needs_claim:
        if earlier_refunds.refunded_by_line(view) & quantities:  # that refund was for other units of these lines
            reship = replace(reship, earlier_refunds=EarlierRefunds.IGNORE)
        refund = replace(reship, name=ActionName.REFUND_UNITS, reason=view.fulfillments[parcel].undelivered or "")
        words, actions = wait_for_payment(view) or (words, (refund, reship))
    else:
        dismiss = Action(ActionName.DISMISS, view.order_id, item=f"parcel-{parcel}")
        words, actions = _refund_or_replace(view, words, quantities, refund, reship, close=dismiss)
    return _with_restocking(view, parcel, units, words, actions)


def _with_restocking(
    view: OrderView, number: int, units: tuple[Units, ...], words: str, actions: tuple[Action, ...]
) -> Advice:
    """Add a variant of each action that also restocks a returned parcel.

    Each variant is a claim, which reserves its units, so that they cannot be restocked twice.
    """
    parcel = view.fulfillments[number]
    if parcel.undelivered != "returned" or parcel.is_untracked() or charged_but_lacking(view, number):
        return words, actions  # no goods are back, their stock is not counted, or the box lacked some of them
    advises_waiting = actions[0].name is ActionName.SHOW_ORDER
    offers = []
    for action in actions:
        if action.name is ActionName.DISMISS:
            offers.append(Action(ActionName.CLOSE_PARCEL, view.order_id, parcel=number, units=units, when=action.when))
        elif action.name is ActionName.REFUND_UNITS:
            offers.append(replace(action, name=ActionName.REFUND_PARCEL, reason=""))
        elif action.when or not advises_waiting:  # a variant gains a condition, and would override the advice to wait
            offers.append(action)
    if not offers:
        return words, actions
    restocking = [replace(action, restock=True, when=_AND_GOODS_BACK[action.when]) for action in offers]
    words += " If the goods are back and sellable, restock them in the same step, unless the stock already has them."
    return words, tuple(sorted([*actions, *restocking], key=_precedence))


def _precedence(action: Action) -> tuple[bool, bool, bool]:
    """Sort by condition: none, then one combined with restocking, then any other, and `GOODS_ARE_BACK` last."""
    return action.when is not None, action.when is Condition.GOODS_ARE_BACK, not action.restock


def for_check(view: OrderView, words: str, actions: tuple[Action, ...]) -> Advice:  # noqa: PLR0911 - one case per state
    """Restrict advice that offers to refund or reship units that a parcel lacked, so that it cannot pay twice."""
    claims = {action.name: action for action in actions if action.reason == "lost"}  # that refund and that reshipment
    if not claims:
        return words, actions
    refund = claims[ActionName.REFUND_PARCEL]
    others = [action for action in actions if action not in claims.values()]
    show = Action(ActionName.SHOW_ORDER, view.order_id, when=refund.when)

    def in_place_of_claims(action: Action) -> tuple[Action, ...]:
        """Return the other actions and this one, which is the recommended one unless it has a condition."""
        return (*others, action) if action.when else (action, *others)

    if wait := wait_for_payment(view):
        return f"{words} {wait[0]}", in_place_of_claims(show)
    is_captured = _is_captured(view, by_line(refund.units))
    if earlier_refunds.unitemized(view) or earlier_refunds.refunded_by_line(view) & by_line(refund.units):
        if not is_captured:
            return f"{words} First check that the earlier refund was not for these units.", in_place_of_claims(show)
        return f"{words} {_DEDUCT}", in_place_of_claims(replace(refund, earlier_refunds=EarlierRefunds.DEDUCT))
    if earlier_refunds.refunded_in_shop(view):
        return f"{words} {_CHECK_SHOP}", in_place_of_claims(show)
    if not is_captured:
        return f"{words} {_NOT_CAPTURED}", in_place_of_claims(claims[ActionName.RESHIP_PARCEL])
    return words, actions


def for_return(view: OrderView, number: int) -> Advice:
    """Advise on a return whose goods have arrived."""
    item = view.returns.by_number[number]
    close = Action(ActionName.CLOSE_RETURN, view.order_id, number=number)
    if item.is_unbilled():
        return "Settle it once you expect no more.", (close,)
    refund = replace(close, name=ActionName.REFUND_RETURN)
    exchange = replace(close, name=ActionName.EXCHANGE_RETURN)
    words = f"{'Refund' if view.is_erased else 'Refund or exchange'} the units once you expect no more."
    advice, actions = _refund_or_replace(view, words, item.to_settle(), refund, exchange, close=close)
    return advice, actions if close in actions else (*actions, close)


def _refund_or_replace(  # noqa: PLR0911 - one case per state
    view: OrderView, words: str, quantities: Counter[int], refund: Action, resend: Action, *, close: Action
) -> Advice:
    """Recommend the choice that cannot pay twice, because only the operator knows what an earlier refund was for.

    `close` ends the item without compensation. It takes the place of a refund of goods that were not captured.
    """
    if wait := wait_for_payment(view):
        return wait
    refund_in_full = replace(refund, earlier_refunds=EarlierRefunds.IGNORE, when=Condition.UNRELATED_REFUND)
    resend_in_full = replace(resend, earlier_refunds=EarlierRefunds.IGNORE, when=Condition.UNRELATED_REFUND)
    show = Action(ActionName.SHOW_ORDER, view.order_id)
    has_earlier_refund = earlier_refunds.unitemized(view) or earlier_refunds.refunded_by_line(view) & quantities
    if not _is_captured(view, quantities):
        if has_earlier_refund or earlier_refunds.refunded_in_shop(view):
            resend = resend_in_full
        or_replace = "" if view.is_erased else ", or send a replacement"
        if view.has_unpaid_shipment():
            return f"{_NOT_CAPTURED} First resolve the payment{or_replace}.", (show, resend)
        advice = f"Pay back separately what the customer paid for them and close this item{or_replace}."
        return f"{_NOT_CAPTURED} {advice}", (close, resend)
    if has_earlier_refund:
        deduct = replace(refund, units=(), earlier_refunds=EarlierRefunds.DEDUCT)
        return f"{words} {_DEDUCT}", (deduct, refund_in_full, resend_in_full)
    if earlier_refunds.refunded_in_shop(view):
        return f"{words} {_CHECK_SHOP}", (show, refund_in_full, resend_in_full)
    if view.returns.link:  # only staff can tell whether the original order's goods were captured
        return words, (refund, resend, replace(close, when=Condition.NOT_CAPTURED))
    return words, (refund, resend)


def _is_captured(view: OrderView, quantities: Counter[int]) -> bool:
    """Return whether the gateway has captured these units. A replacement order does not show the original's payment."""
    if view.returns.link:
        return True
    uncaptured = quantities - refundable_units(view) - earlier_refunds.refunded_by_line(view)
    return not uncaptured
