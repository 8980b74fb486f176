"""The needs-attention items for a payment that a connected shop handles. Each ends when the shop shows the result."""

from collections.abc import Iterator

from orderwright.domain.money_formatting import format_money
from orderwright.domain.process.core.actions import Action, ActionName
from orderwright.domain.process.core.attention_item import Item, Kind, dismiss_action
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments import non_gateway_refunds


def shop_payment_items(view: OrderView) -> Iterator[Item]:
    """Yield a total that is too high for an unpaid order, a pending refund, and a missing capture."""
    read = view.process.shop.last_read
    if not read:
        return
    debt = non_gateway_refunds.unused(view) + non_gateway_refunds.refunded(view)
    unsettled = debt - view.process.settled.get("outside", 0)
    if read.is_unpaid and unsettled > 0:
        key = f"shop-total-{debt}"
        amount = format_money(view.money(unsettled))
        yield Item(
            kind=Kind.SHOP_CHANGE,
            key=key,
            tag="differs from the shop",
            problem=f"The order is unpaid, and the shop still charges {amount} for cancelled or returned goods",
            action="Cancel the order in the shop, or remove these goods there. Refund nothing that was not paid.",
            actions=(dismiss_action(view, key),),
        )
    elif read.pending_refunds and unsettled > 0:
        yield Item(
            kind=Kind.PAYMENT_CHECK,
            key="shop-refund-pending",
            tag="refund pending",
            problem=f"A refund of {format_money(view.money(read.pending_refunds))} is pending in the shop",
            action="Do not pay it again. This item ends when the refund succeeds; if it fails, the amount is owed again.",
            actions=(Action(ActionName.SHOW_ORDER, view.order_id),),
        )
    if read.uncaptured:
        yield Item(
            kind=Kind.PAYMENT_CHECK,
            key="shop-uncaptured",
            tag="sent, not captured",
            problem=f"Goods have shipped, but the shop has not captured {format_money(view.money(read.uncaptured))}",
            action="Capture the payment in the shop. If that fails, collect it in another way and dismiss this item.",
            actions=(dismiss_action(view, "shop-uncaptured"),),
        )
