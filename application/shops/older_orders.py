"""Decide on a shop's open orders from before the start date, whose goods may have shipped without Orderwright.

Such an order is listed until an operator imports or ignores it. One that is paid after the connection cannot have
shipped before it, so the connector imports it without asking.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

from orderwright.application.ports.shop_store import ShopCursor, ShopOrderRow, ShopStore
from orderwright.application.shops.api import CounterMovement, OrderSnapshot
from orderwright.domain.errors import CommandRefused

PENDING = "pending"
IMPORT = "import"
IGNORE = "ignore"
"""The values of `ShopOrderRow.decision`. They are stored, so they must never change."""


def decision_after_read(row: ShopOrderRow, order: OrderSnapshot, cursor: ShopCursor) -> str:
    """Return the decision on an older order. Once it was listed, staff may have shipped it, so only they decide."""
    if row.decision or order.status != "open":
        return row.decision
    return IMPORT if is_paid_since_connection(order, cursor) else PENDING


def is_paid_since_connection(order: OrderSnapshot, cursor: ShopCursor) -> bool:
    return order.paid_at is not None and order.paid_at >= cursor.connected_at


def departures(row: ShopOrderRow, order: OrderSnapshot, cursor: ShopCursor) -> Iterator[CounterMovement]:
    """Yield the goods of an older order that staff have completed instead of importing it.

    The connector adds an open order's units to the opening stock, so they must be deducted from that.
    """
    completed_at = order.completed_at
    if row.order_id or row.decision == IGNORE or order.created_at >= cursor.start or not completed_at:
        return
    restocks = [movement for movement in order.counter_movements if movement.quantity > 0]
    restocked_before = Counter(movement.sku for movement in restocks if movement.at < cursor.connected_at)
    for sale in order.as_counter_sale:
        omitted = min(-sale.quantity, restocked_before[sale.sku])
        restocked_before[sale.sku] -= omitted
        if sale.quantity + omitted:
            yield sale._replace(quantity=sale.quantity + omitted, at=completed_at, reserved_at=cursor.connected_at)


def command_advice(shop: str, order: OrderSnapshot) -> str:
    """Name the commands that decide on the order, for the report of a pass."""
    return f"run `orderwright shops import {shop} {order.id}` or `shops ignore`"


def decide(store: ShopStore, shop: str, ids: Sequence[str] | None, decision: str, *, actor: str) -> Sequence[str]:
    """Import or ignore these orders at the connector's next pass, or else all listed ones. Return their IDs.

    An ignored order can still be imported. Raises `CommandRefused`, and changes nothing, if an order awaits no decision.
    """
    earlier = (PENDING, IGNORE, decision)
    printable = [key for key in ids or () if key.isprintable()]
    rows = {row.shop_order_id: row for row in store.rows(shop, printable)} if shop.isprintable() else {}
    for key in ids or ():
        row = rows.get(key)
        if row is None or row.order_id or row.decision not in earlier:
            is_imported = row is not None and (row.order_id or row.decision == IMPORT)
            cause = "is already imported" if is_imported else "is not listed as older than the start date"
            raise CommandRefused(f"the order with the ID {key[:40]!a} in the shop {shop} {cause}")
    return store.decide(shop, ids, decision, earlier=(PENDING,) if ids is None else earlier, actor=actor)


def confirm_restock(store: ShopStore, shop: str, shop_order_id: str, *, actor: str) -> None:
    """Let the connector add the listed return of an order that was never imported. Raises `CommandRefused`."""
    if not ((shop + shop_order_id).isprintable() and store.confirm_restock(shop, shop_order_id, actor=actor)):
        raise CommandRefused(f"the order with the ID {shop_order_id[:40]!a} has no return that awaits a restock")
