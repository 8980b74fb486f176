"""Decide on a shop's open orders from before the start date, whose goods may have shipped without Orderwright.

Such an order is listed until an operator imports or ignores it. One that is paid after the connection cannot have
shipped before it, so the connector imports it without asking, unless the shop has reopened it.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

from orderwright.application.connectors.shops.api import CounterMovement, OrderSnapshot
from orderwright.application.pipeline.ports.shop_store import ShopCursor, ShopOrderRow, ShopStore
from orderwright.domain.errors import CommandRefused

PENDING = "pending"
IMPORT = "import"
IGNORE = "ignore"
"""The values of `ShopOrderRow.decision`. They are stored, so they must never change."""


def decision_after_read(row: ShopOrderRow, order: OrderSnapshot, cursor: ShopCursor) -> str:
    """Return the decision on an older order. Once it was listed, staff may have shipped it, so only they decide."""
    if row.decision or order.status != "open":
        return row.decision
    return IMPORT if is_paid_since_connection(order, cursor) and not order.completed_at else PENDING


def is_paid_since_connection(order: OrderSnapshot, cursor: ShopCursor) -> bool:
    return order.paid_at is not None and order.paid_at >= cursor.connected_at


def has_listed_departure(row: ShopOrderRow) -> bool:
    """Return whether an older order's `uncounted` units may have left and await a count, instead of being reserved.

    The problem of a failed read also counts, because it can have replaced the request for a count.
    """
    return bool(row.uncounted and row.problem) and not row.decision


def departures(
    before: ShopOrderRow, after: ShopOrderRow, order: OrderSnapshot, cursor: ShopCursor
) -> Iterator[CounterMovement]:
    """Yield the goods of an older order that staff have shipped in the shop between two reads, instead of importing it.

    An opening stock includes the units of open orders, so they must be deducted from it. If the shop has shipped only
    a part, has refunded money or has changed a quantity since the last read, it is unknown how many units to deduct, so
    staff must count them. Units that are listed stay in doubt until that count.
    """
    is_completed = order.status == "completed"
    is_older = order.created_at < min(cursor.start, cursor.connected_at)
    is_decided = after.decision in {IMPORT, IGNORE}  # its parcel books the stock, or staff were told to deduct it
    if after.order_id or is_decided or not is_older or not (is_completed or order.shipments):
        return
    released = Counter(before.uncounted) - Counter(after.uncounted)
    is_listed = has_listed_departure(before)
    edited = set[str]()
    if is_completed and not is_listed:
        if released:
            ordered = Counter[str]()
            for line in order.lines:
                ordered[line.sku] += line.quantity - line.refunded
            edited = {sku for sku in released | ordered if released[sku] != ordered[sku]}
            released |= ordered
        elif is_paid_since_connection(order, cursor):  # an unpaid order may have had no reservation
            released = Counter(order.reserved)
    for sku, quantity in sorted(released.items()):
        is_in_doubt = not is_completed or bool(order.refunded) or is_listed or sku in edited
        yield CounterMovement(
            f"{order.id}-older",
            sku,
            -quantity,
            order.completed_at or order.updated_at,
            needs_count=is_in_doubt,
            can_be_undone=is_in_doubt,
            reserved_at=cursor.connected_at,
        )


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
