"""Record the refunds that were made in the shop, and set them off against the money that the order lists as owed."""

from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.draft import Draft
from orderwright.application.shops.shipments import ACTIVE, unreported_units
from orderwright.domain.money_formatting import format_money
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process import MoneyOwedSettled, OrderView
from orderwright.domain.process.core.shop_connection import ShopRefundRecorded
from orderwright.domain.process.edits import rules as edits
from orderwright.domain.process.payments import non_gateway_refunds
from orderwright.domain.process.returns.replacement_holds import hold_replacements
from orderwright.domain.process.shops.changes import can_still_ship
from orderwright.domain.values import Money, by_line


def record_refunds(draft: Draft, order: OrderSnapshot) -> None:
    """Record what the shop has refunded since the last read, and hold the goods that it may have been for.

    Call this after the lines were applied, because cancelled units explain a refund.
    """
    shop = draft.view.process.shop
    now = draft.context.now
    new = Money(amount=order.refunded - shop.refunded, currency=order.currency)
    if order.currency != draft.view.placed.total.currency or new.amount < 0:
        if new.amount and order.status != "trashed":  # the trash can hide an order's refunds
            total = format_money(Money(amount=order.refunded, currency=order.currency))
            cause = "in another currency than the order's" if new.amount > 0 else "less than before"
            draft.conflict(f"the shop has refunded {total} in total, which is {cause}", once=True)
        return
    itemized = max(0, order.itemized - shop.itemized)
    if new.amount:
        draft.record(ShopRefundRecorded(amount=new, itemized=itemized, at=now))
    unexplained = _settle(draft, order, new.amount)
    if unexplained > shop.unexplained_refunds():
        cause = f"{format_money(new)} was refunded in the shop"
        draft.add(hold_replacements(draft.context.linked.values(), cause, draft.context.actor, now))
        is_before_shipping = can_still_ship(draft.view) or (order.status in ACTIVE and unreported_units(draft, order))
        if new.amount > itemized and is_before_shipping:
            draft.conflict(f"{cause}, but the refund does not say for which goods")


def _settle(draft: Draft, order: OrderSnapshot, new_refund: int) -> int:
    """Record the debt that the shop has paid or never collected as settled. Return the refunds that match no debt.

    A refund pays the open debt, and then confirms what an operator has already recorded as settled. It does not pay a
    later debt, unless the shop cancels the whole order: only an operator knows what it was for.
    """
    debt = _debt(draft.view)
    unpaid = debt - draft.view.process.settled.get("outside", 0)
    refunded = max(0, order.refunded - draft.new_read.surplus)  # less what was overpaid before the import
    new_refund = min(new_refund, refunded)
    explained_before = draft.new_read.explained
    has_no_money = not order.collected or order.received == 0
    is_whole_order_cancelled = order.status in {"cancelled", "refunded", "trashed"} and not draft.shipped()
    if is_whole_order_cancelled:
        explained = max(explained_before, min(refunded, debt))
        paid = debt if has_no_money else explained - explained_before
    else:
        explained = max(explained_before, min(explained_before + new_refund, debt))
        paid = new_refund
        if has_no_money:
            paid += debt - _debt(draft.initial)  # the shop will not collect what it has just removed
    rounding = len(draft.view.placed.lines)  # the shop rounds the price of each line differently
    if new_refund and unpaid > 0 and abs(unpaid - new_refund) <= rounding:
        paid = unpaid
        explained = explained_before + new_refund
    # A shop that does not record what it received refunds only up to its current total. A total of 0 is unknown.
    lowered = draft.last_read.total - draft.new_read.total if order.received is None and draft.last_read.total else 0
    draft.update_read(explained=explained, unrefundable=max(0, draft.new_read.unrefundable + lowered))
    settled = min(paid, unpaid)
    if settled > 0:
        money = Money(amount=settled, currency=order.currency)
        context = draft.context
        draft.record(MoneyOwedSettled(debt="outside", amount=money, by=context.actor, note="", at=context.now))
    return refunded - explained


def _debt(view: OrderView) -> int:
    """Return all that the shop owes or has repaid, once the pending cancellation or edit has finished."""
    edit = view.order.editing
    if edit and not view.order.cancelling:
        view = edits.as_edited(view, edit, edit.at)
    order = view.order
    pending = order.cancelling_units
    if order.cancelling and order.is_ending():
        pending = open_units(order, view.handed_over())
    return non_gateway_refunds.unused(view, by_line(pending)) + non_gateway_refunds.refunded(view)
