"""Record the refunds that were made in the shop, and set them off against the money that the order lists as owed."""

from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.draft import Draft
from orderwright.application.shops.shipments import ACTIVE, unreported_units
from orderwright.domain.money_formatting import format_money
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process import MoneyOwedSettled, OrderView
from orderwright.domain.process.core.context import require_placed
from orderwright.domain.process.core.shop_connection import ShopRefundRecorded
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.payments import non_gateway_refunds
from orderwright.domain.process.returns.replacement_holds import hold_replacements
from orderwright.domain.process.shops.changes import can_still_ship
from orderwright.domain.values import Money, by_line


def record_refunds(draft: Draft, order: OrderSnapshot) -> None:
    """Call this after the lines were applied, because cancelled units explain a refund."""
    shop, currency, now = draft.view.process.shop, require_placed(draft.view).total.currency, draft.context.now
    new = Money(amount=order.refunded - shop.refunded, currency=order.currency)
    if order.currency != currency or new.amount < 0:
        if new.amount and order.status != "trashed":  # the trash can hide an order's refunds
            total = format_money(Money(amount=order.refunded, currency=order.currency))
            cause = "in another currency than the order's" if new.amount > 0 else "less than before"
            draft.conflict(f"the shop has refunded {total} in total, which is {cause}", once=True)
        return
    itemized = max(0, order.itemized - shop.itemized)
    if new.amount:
        draft.record(ShopRefundRecorded(amount=new, itemized=itemized, at=now))
    if _settle(draft, order, new.amount) > shop.unexplained_refunds():
        cause = f"{format_money(new)} was refunded in the shop"
        draft.add(hold_replacements(draft.context.linked.values(), cause, draft.context.actor, now))
        is_before_shipping = can_still_ship(draft.view) or (order.status in ACTIVE and unreported_units(draft, order))
        if new.amount > itemized and is_before_shipping:
            draft.conflict(f"{cause}, but the refund does not say for which goods")


def _settle(draft: Draft, order: OrderSnapshot, new: int) -> int:
    """Record the debt that the shop has paid or never collected as settled. Return the refunds that match no debt.

    A refund pays the open debt, and then confirms what an operator has already recorded as settled. It does not pay a
    later debt, unless the shop cancels the whole order: only an operator knows what it was for.
    """
    debt, before = _debt(draft.view), draft.read.explained
    refunded = max(0, order.refunded - draft.read.surplus)
    new, unpaid = min(new, refunded), debt - draft.view.process.settled.get("outside", 0)
    paid, explained = new, max(before, min(before + new, debt))
    has_no_money = not order.collected or order.received == 0
    if order.status in {"cancelled", "refunded", "trashed"} and not draft.shipped():
        explained = max(before, min(refunded, debt))
        paid = debt if has_no_money else explained - before
    elif has_no_money:
        paid += debt - _debt(draft.initial)  # the shop will not collect what it has just removed
    if new and unpaid > 0 and abs(unpaid - new) <= len(require_placed(draft.view).lines):
        paid, explained = unpaid, before + new  # the shop rounds the price of each line differently
    lowered = draft.before.total - draft.read.total if order.received is None and draft.before.total else 0
    draft.remember(explained=explained, unrefundable=max(0, draft.read.unrefundable + lowered))
    if (amount := min(paid, unpaid)) > 0:
        money, context = Money(amount=amount, currency=order.currency), draft.context
        draft.record(MoneyOwedSettled(debt="outside", amount=money, by=context.actor, note="", at=context.now))
    return refunded - explained


def _debt(view: OrderView) -> int:
    """Return all that the shop owes or has repaid, once the pending cancellation or edit has finished."""
    if (edit := view.order.editing) and not view.order.cancelling:
        view = edits.as_edited(view, edit, edit.at)
    order = view.order
    pending = (
        open_units(order, view.handed_over()) if order.cancelling and order.is_ending() else order.cancelling_units
    )
    return non_gateway_refunds.unused(view, by_line(pending)) + non_gateway_refunds.refunded(view)
