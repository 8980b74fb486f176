"""Record the refunds that were made in the shop, and set them off against the money that the order lists as owed."""

from orderwright.application.shops.api import OrderSnapshot
from orderwright.application.shops.draft import Draft
from orderwright.domain.money_formatting import format_money
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process import MoneyOwedSettled, non_gateway_refunds
from orderwright.domain.process.returns.replacement_holds import hold_replacements
from orderwright.domain.process.shop_changes import can_still_ship
from orderwright.domain.process.shop_connection import ShopRefundRecorded
from orderwright.domain.process.steps.context import require_placed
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
    unexplained = _settle(draft, order, new.amount)
    if unexplained > shop.unexplained_refunds():
        cause = f"{format_money(new)} was refunded in the shop"
        draft.add(hold_replacements(draft.context.linked.values(), cause, draft.context.actor, now))
        if new.amount > itemized and can_still_ship(draft.view):
            draft.conflict(f"{cause}, but the refund does not say for which goods")


def _settle(draft: Draft, order: OrderSnapshot, new: int) -> int:
    """Record the debt that the refunds cover as settled, and return the part of them that covers none.

    A refund covers the debts that exist when it is read, and any cancellation. It does not cover a later return: the
    operator who settles that return decides whether to deduct it. An operator may already have recorded the same money.
    """
    view, placed = draft.view, require_placed(draft.view)
    state = view.order
    pending = (
        open_units(state, view.handed_over()) if state.cancelling and state.is_ending() else state.cancelling_units
    )
    cancelled = non_gateway_refunds.unused(view, by_line(pending))
    debt = cancelled + non_gateway_refunds.refunded(view)
    refunded = max(0, order.refunded - draft.read.surplus)
    available = refunded - sum(credit.deducted for credit in view.returns.credits)
    covered = max(min(draft.read.explained + min(new, refunded), debt), min(available, cancelled))
    explained = max(draft.read.explained, min(covered, refunded))
    if debt and explained > draft.read.explained and abs(available - debt) <= len(placed.lines):
        covered, explained = debt, max(explained, available)  # the shop rounds the price of each line differently
    if not order.collected and order.status in {"cancelled", "trashed"} and not draft.shipped():
        covered = debt  # the customer never paid
    draft.remember(explained=explained)
    if (amount := covered - view.process.settled.get("outside", 0)) > 0:
        money = Money(amount=amount, currency=order.currency)
        draft.record(
            MoneyOwedSettled(debt="outside", amount=money, by=draft.context.actor, note="", at=draft.context.now)
        )
    return refunded - explained
