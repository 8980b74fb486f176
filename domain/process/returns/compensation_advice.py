"""Advise how to give a customer money or replacement goods, without compensating the customer twice.

A dispute, an earlier refund or a refund whose outcome is unknown can already have returned the money.

Advice is a text (`words`) and alternative actions, with the recommended one first. An action with `when` takes
precedence if the operator finds that condition true. If `view.is_erased`, the text omits replacements, and
`after_erasure` later removes their actions. The advice for a replacement follows the order that was `paid` for.
"""

from collections import Counter
from datetime import datetime
from typing import NamedTuple

from msgspec.structs import replace

from orderwright.domain.bundles import unpriced_components
from orderwright.domain.order import Hold, HoldReason
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.accounts.balance import outside_account
from orderwright.domain.process.accounts.parcel_cash import shares
from orderwright.domain.process.core.attention_item import Action, ActionName, Advice, Condition
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments import earlier_refunds
from orderwright.domain.process.payments.cash_on_delivery import due_for_parcel
from orderwright.domain.process.payments.refund_attention import wait_for_payment
from orderwright.domain.process.payments.refunds import refundable_amount, refundable_units, refunded_units
from orderwright.domain.process.returns import eligibility, found_parcels, order_charges, refund_coverage
from orderwright.domain.process.returns.replacement import priced_quantities
from orderwright.domain.process.shipping.goods_checks import charged_but_lacking
from orderwright.domain.returns import EarlierRefunds
from orderwright.domain.streams import fulfillment_id
from orderwright.domain.text import Text
from orderwright.domain.values import Units, by_line

_ORIGINAL_ARRIVED = "The customer has got the original goods after all."
_ALL_PAID_BACK = "The customer already got the money for these goods back."
_DEDUCT = "Deduct the earlier refund, unless it was for something else."
_CHECK_SHOP = "First check that the shop has not refunded these goods."
_UNPRICED = (
    "These components have no price of their own. Close this item and refund an amount on the order, or send a "
    "replacement."
)
_NOT_CAPTURED = "The payment provider has not captured all of these units, so Orderwright cannot refund them."
_OR_ACCEPT = ", or accept the loss; then dismiss this item."
_RETURN_OR_PAY = f"Ask the customer to return the goods or to pay for them{_OR_ACCEPT}"
_AND_GOODS_BACK = {
    None: Condition.GOODS_ARE_BACK,
    Condition.UNRELATED_REFUND: Condition.UNRELATED_REFUND_AND_GOODS_BACK,
}


class _Choices(NamedTuple):
    """The ways to end an item. `close` gives no compensation."""

    refund: Action
    resend: Action
    close: Action


def for_parcel(view: OrderView, parcel: int, coverage: refund_coverage.Coverage) -> Advice:
    """Advise on the units of a lost or returned parcel that no refund or claim covers."""
    quantities = coverage.uncovered
    units = eligibility.units_of(view, quantities)
    since = refund_coverage.start_for_claim(view, parcel)
    reship = Action(ActionName.RESHIP_PARCEL, view.order_id, parcel=parcel, units=units)
    may_be_refunded = coverage.is_doubtful or earlier_refunds.unitemized(view)
    if refund_coverage.units_since(view, since) & quantities and not may_be_refunded:
        reship = replace(reship, earlier_refunds=EarlierRefunds.IGNORE)  # that refund was for other units of the lines
    refund = _with_charges(view, quantities, replace(reship, name=ActionName.REFUND_PARCEL))
    dismiss = Action(ActionName.DISMISS, view.order_id, item=f"parcel-{parcel}")
    words = "Refund it." if view.is_erased else "Refund or reship it."
    words, actions = _refund_or_replace(view, words, quantities, _Choices(refund, reship, dismiss), since=since)
    return _with_restocking(view, parcel, units, words, actions)


def for_cancelled_replacement(view: OrderView, quantities: Counter[int]) -> Advice:
    """Advise on what the customer gets instead of these units."""
    refund = _with_charges(view, quantities, Action(ActionName.REFUND_REPLACEMENT, view.order_id))
    resend = Action(ActionName.RESEND_REPLACEMENT, view.order_id)
    close = Action(ActionName.CLOSE_REPLACEMENT, view.order_id)
    or_resend = "" if view.is_erased else " send another replacement,"
    words = f"Refund the original payment,{or_resend} or record that nothing is owed."
    since = refund_coverage.start_for_claim(view, None)
    words, actions = _refund_or_replace(view, words, quantities, _Choices(refund, resend, close), since=since)
    if close in actions:
        return words, actions
    if found_parcels.replaces_lost_goods(view):
        actions = (actions[0], replace(close, when=Condition.ORIGINAL_ARRIVED), *actions[1:])
    return words, (*actions, close)


def for_held_replacement(view: OrderView, hold: Hold, release: Action) -> Advice | None:  # noqa: PLR0911 - one case per state
    """Advise on a replacement that can be cancelled. Return None if its originals give no reason to stop it."""
    paid = view.paid_order()
    since = refund_coverage.start_for_claim(view, None)
    cancel = Action(ActionName.CANCEL_ORDER, view.order_id)
    show = Action(ActionName.SHOW_ORDER, paid.order_id)
    override = replace(release, when=Condition.SHIP_REGARDLESS)
    if_unrelated = replace(release, when=Condition.UNRELATED_REFUND)
    if found_parcels.has_original_arrived(view):
        return "Cancel this replacement. The customer has the original goods, and is owed nothing.", (cancel, override)
    if refund_coverage.covers_all_goods(paid, since):
        return f"{_ALL_PAID_BACK} Cancel this replacement, then close it without a refund.", (cancel, override)
    if hold.reason is not HoldReason.PAYMENT_REVIEW:
        return None
    if paid.payment.has_open_dispute():
        return "Wait until the dispute is decided, because a lost dispute pays the customer too.", (show, override)
    if amount := refund_coverage.amount_since(paid, since):
        words = Text(
            "The customer got ",
            paid.money(amount),
            " back. If that was for these goods, cancel this replacement; you can then refund any rest. "
            "Otherwise, release it.",
        )
        unshipped = by_line(open_units(view.order, view.handed_over()))
        could_cover = amount >= refund_coverage.goods_value(paid, priced_quantities(view, unshipped))
        return words, (cancel, if_unrelated) if could_cover else (release, cancel)
    if earlier_refunds.refunded_in_shop(paid):
        return f"{_CHECK_SHOP} If it has, cancel this replacement.", (show, cancel, if_unrelated)
    return None


def for_found_parcel(view: OrderView, parcel: int) -> str:
    """Advise on a parcel that arrived after its refund."""
    cash = due_for_parcel(view, parcel)
    unpaid = found_parcels.unpaid_after_cash(view, parcel) if cash else None
    collected = Text("The customer paid the carrier ", view.money(cash), " for this parcel. ") if cash else ""
    if unpaid == 0:
        return Text(collected, "Nothing is left to pay for it, so dismiss this item.")
    words = f"Ask the customer to pay back only what the refund gave them{_OR_ACCEPT}" if cash else _RETURN_OR_PAY
    if unpaid:
        words = Text("Ask the customer to pay the remaining ", view.money(unpaid), _OR_ACCEPT)
    owed = outside_account(view).owed_to_customer
    if owed and payer.repayments(view).is_by_staff:
        words = Text(
            "The order still lists ",
            view.money(owed),
            " as owed to the customer. If that is the refund for this parcel, withdraw it instead of repaying it, "
            "and ask for that much less. ",
            words,
        )
    return Text(collected, words)


def for_duplicate(view: OrderView) -> str:
    """Advise on a replacement that was shipped or refunded although the original goods have arrived."""
    parcels = [number for number, parcel in eligibility.shipped_parcels(view).items() if not parcel.undelivered]
    cash = sum(amount for number, amount in shares(view).items() if number in parcels)
    if not cash:
        return _RETURN_OR_PAY
    return Text(
        "The customer may have paid ",
        view.money(cash),
        " on delivery twice, for the original and for this replacement. Check that with the carrier. Then take the "
        f"extra goods back and repay any second payment yourself, ask for their price less that payment{_OR_ACCEPT}",
    )


def _with_charges(view: OrderView, quantities: Counter[int], refund: Action) -> Action:
    """Include the shipping and the order fees if the customer has received nothing for them."""
    paid = view.paid_order()
    is_captured = all(
        fulfillment_id(paid.order_id, n) in paid.payment.captured for n in eligibility.shipped_parcels(paid)
    )
    if not (is_captured and order_charges.is_total_loss(view, quantities)):
        return refund
    charges = order_charges.not_refunded(paid)
    return replace(refund, shipping=bool(charges.shipping), order_fees=bool(charges.order_fees))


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

    paid = view.paid_order()
    since = refund_coverage.start_for_claim(view, refund.parcel)
    if wait := wait_for_payment(paid):
        return Text(words, f" {wait[0]}"), in_place_of_claims(show)
    is_captured = _is_captured(view, by_line(refund.units))
    has_refund = refund_coverage.amount_since(paid, since) or refund_coverage.covers_all_goods(paid, since)
    if has_refund or refund_coverage.units_since(view, since) & by_line(refund.units):
        if not is_captured:
            return Text(words, " First check that the earlier refund was not for these units."), in_place_of_claims(
                show
            )
        return Text(words, f" {_DEDUCT}"), in_place_of_claims(replace(refund, earlier_refunds=EarlierRefunds.DEDUCT))
    if earlier_refunds.refunded_in_shop(paid):
        return Text(words, f" {_CHECK_SHOP}"), in_place_of_claims(show)
    if not is_captured:
        return Text(words, f" {_NOT_CAPTURED}"), in_place_of_claims(claims[ActionName.RESHIP_PARCEL])
    return words, actions


def for_return(view: OrderView, number: int) -> Advice:
    """Advise on a return whose goods have arrived."""
    item = view.returns.by_number[number]
    close = Action(ActionName.CLOSE_RETURN, view.order_id, number=number)
    if item.is_unbilled():
        return "Settle it once you expect no more.", (close,)
    if item.outstanding() and item.is_refunded_in_shop(item.received()):
        return "The shop has refunded the units that arrived. Settle it once you expect no more.", (close,)
    refund = replace(close, name=ActionName.REFUND_RETURN)
    exchange = replace(close, name=ActionName.EXCHANGE_RETURN)
    words = f"{'Refund' if view.is_erased else 'Refund or exchange'} the units once you expect no more."
    advice, actions = _refund_or_replace(view, words, item.to_settle(), _Choices(refund, exchange, close), since=None)
    return advice, actions if close in actions else (*actions, close)


def _refund_or_replace(  # noqa: C901, PLR0911 - one case per state
    view: OrderView, words: str, quantities: Counter[int], choices: _Choices, *, since: datetime | None
) -> Advice:
    """Recommend the choice that cannot pay twice, because only the operator knows what an earlier refund was for.

    A refund from before `since` was not for these goods.
    """
    refund, resend, close = choices
    paid = view.paid_order()
    if found_parcels.has_original_arrived(view):
        return f"{_ORIGINAL_ARRIVED} Close this item without a refund.", (close,)
    if wait := wait_for_payment(paid):
        return wait
    is_paid_back = refund_coverage.covers_all_goods(paid, since)
    if is_paid_back and since and not refundable_amount(paid):
        return f"{_ALL_PAID_BACK} Close this item without a refund.", (close,)
    refund_in_full = replace(refund, earlier_refunds=EarlierRefunds.IGNORE, when=Condition.UNRELATED_REFUND)
    resend_in_full = replace(resend, earlier_refunds=EarlierRefunds.IGNORE, when=Condition.UNRELATED_REFUND)
    show = Action(ActionName.SHOW_ORDER, paid.order_id)
    has_refunded_units = not refund.earlier_refunds and refund_coverage.units_since(view, since) & quantities
    has_earlier_refund = is_paid_back or has_refunded_units or refund_coverage.amount_since(paid, since)
    if not _is_captured(view, quantities):
        if has_earlier_refund or earlier_refunds.refunded_in_shop(paid):
            resend = resend_in_full
        or_replace = "" if view.is_erased else ", or send a replacement"
        if paid.has_unpaid_shipment():
            return f"{_NOT_CAPTURED} First resolve the payment{or_replace}.", (show, resend)
        advice = f"Pay back separately what the customer paid for them and close this item{or_replace}."
        return f"{_NOT_CAPTURED} {advice}", (close, resend)
    if unpriced_components(paid.placed.bundles, eligibility.units_of(paid, priced_quantities(view, quantities))):
        if has_earlier_refund or earlier_refunds.refunded_in_shop(paid):
            return f"{_UNPRICED} First check that an earlier refund was not for them.", (close, resend_in_full)
        return _UNPRICED, (close, resend)
    if has_earlier_refund:
        deduct = replace(refund, units=(), earlier_refunds=EarlierRefunds.DEDUCT)
        if is_paid_back:
            return f"{_ALL_PAID_BACK} Deduct that, so that only any rest is refunded.", (deduct,)
        value = refund_coverage.goods_value(paid, priced_quantities(view, quantities))
        if refund.shipping or refund.order_fees or value > refundable_amount(paid):  # the payment cannot cover both
            refund_in_full = replace(deduct, when=Condition.UNRELATED_REFUND)
        return f"{words} {_DEDUCT}", (deduct, refund_in_full, resend_in_full)
    if earlier_refunds.refunded_in_shop(paid):
        return f"{words} {_CHECK_SHOP}", (show, refund_in_full, resend_in_full)
    return words, (refund, resend)


def _is_captured(view: OrderView, quantities: Counter[int]) -> bool:
    """Return whether the gateway has captured these units or, for a replacement, the units that they stand for."""
    if not view.returns.link:
        return not quantities - refundable_units(view) - earlier_refunds.refunded_by_line(view)
    paid = view.paid_order()
    parcels = [p for n, p in paid.fulfillments.items() if fulfillment_id(paid.order_id, n) in paid.payment.captured]
    captured = by_line(units for parcel in parcels for units in parcel.units)
    priced = priced_quantities(view, quantities)
    other_replacements = paid.returns.replaced(paid.order_id) - priced
    return bool(priced) and priced <= captured - refunded_units(paid) - other_replacements
