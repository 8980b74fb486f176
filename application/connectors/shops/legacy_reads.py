"""Interpret what earlier releases recorded about a shop's order.

This needs the shop's current order or the whole history, so it cannot happen when an event is loaded.
"""

from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.draft import Draft
from orderwright.domain.process.core.shop_connection import LINES, ShopLine, ShopOrderRead, ShopRefundRecorded
from orderwright.domain.process.shops.changes import can_still_ship


def itemized(draft: Draft, order: OrderSnapshot) -> int:
    """Return the recorded refunds that name units or shipping. Release 0.3.0 counted any refund in a line."""
    recorded = draft.view.process.shop
    return min(recorded.itemized, order.itemized) if order.refunded == recorded.refunded else recorded.itemized


def check_refunds(draft: Draft, order: OrderSnapshot) -> None:
    """Hold the unshipped goods once if a recorded refund turns out to name no units."""
    recorded = draft.view.process.shop
    names_no_units = itemized(draft, order) < recorded.itemized
    is_in_doubt = names_no_units and recorded.unexplained_refunds() and can_still_ship(draft.view)
    if is_in_doubt and not any(conflict.is_payment_in_doubt for conflict in recorded.conflicts):
        draft.conflict("an earlier refund in the shop does not say for which goods", is_payment_in_doubt=True)


def agreed_lines(draft: Draft) -> tuple[ShopLine, ...]:
    """Return the lines before an edit that an earlier release refused as unpaid, if its conflict is still open."""
    conflicts = list(draft.view.process.shop.unresolved(LINES).values())
    if not draft.awaits_decision(LINES):
        return ()
    agreed: tuple[ShopLine, ...] = ()
    is_after_conflict = False
    for event in draft.history():
        is_after_conflict = is_after_conflict or event in conflicts
        if is_after_conflict and isinstance(event, ShopRefundRecorded):
            return ()  # the refund has changed the lines too, so an operator must decide
        if not is_after_conflict and isinstance(event, ShopOrderRead):
            agreed = event.lines
    return agreed
