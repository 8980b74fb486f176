"""Decide whether to import a shop's order that has no stored order yet. These functions perform no I/O.

`orders` acts on the result. A result's `row` is the order's row, in which only `decision` can have changed.
"""

from dataclasses import dataclass, replace

from orderwright.application.connectors.imports.order_conversion import ImportOptions
from orderwright.application.connectors.shops import conversion, older_orders
from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.pipeline.ports.shop_store import ShopCursor, ShopOrderRow
from orderwright.application.pipeline.submission import OrderSubmission, Refusal
from orderwright.domain.process.core.shop_connection import ENDED

FINAL = ENDED | {"completed"}
LEFT_OPEN = "has no goods left to ship, but is still open. Refund the rest, or complete or cancel it in the shop"


@dataclass(frozen=True, slots=True)
class Import:
    """Import the order as `submission`."""

    submission: OrderSubmission


@dataclass(frozen=True, slots=True)
class Skip:
    """Do not import the order. Only the report of the pass shows the `reason`."""

    row: ShopOrderRow
    reason: str


@dataclass(frozen=True, slots=True)
class AskStaff:
    """Put the order on the needs-attention list. `problem` completes the sentence "The order ..."."""

    row: ShopOrderRow
    problem: str


@dataclass(frozen=True, slots=True)
class Older:
    """List an open order from before the start date until an operator imports or ignores it."""

    row: ShopOrderRow


def decide(
    row: ShopOrderRow,
    order: OrderSnapshot,
    cursor: ShopCursor,
    *,
    options: ImportOptions,
    follows_stock: bool,
    was_booked: bool,
) -> Import | Skip | AskStaff | Older:
    """Return what to do with the order. The first rule that applies decides.

    `was_booked` means that an earlier read has booked the order as a counter sale. It matters only if `is_missed`.
    """
    if row.decision == older_orders.IGNORE:
        return Skip(row, "ignored by an operator")

    is_open = order.status == "open"
    is_older = order.created_at < cursor.start
    if order.status not in ENDED and _has_nothing_to_ship(order):
        is_left_open = order.lines and is_open and not is_older
        return AskStaff(row, LEFT_OPEN) if is_left_open else Skip(row, "nothing to ship")

    is_counter_sale = was_booked or _is_left_to_counter(row, order, follows_stock=follows_stock)
    must_record_departure = is_missed(row, order, cursor, follows_stock=follows_stock) and not is_counter_sale
    state = order.reason or order.status
    if is_older and order.status not in FINAL:
        row = replace(row, decision=older_orders.decision_after_read(row, order, cursor))
        if row.decision != older_orders.IMPORT:
            return Older(row) if is_open else Skip(row, f"older than the start date, and {state}")
    elif row.decision == older_orders.PENDING:  # the order has ended, or the start date has moved
        row = replace(row, decision="")

    if is_open or must_record_departure:
        return _convert(row, order, options)
    if order.needs_attention and order.status not in FINAL:
        return AskStaff(row, f"is {order.reason}")
    return Skip(row, state)


def is_missed(row: ShopOrderRow, order: OrderSnapshot, cursor: ShopCursor, *, follows_stock: bool) -> bool:
    """Return whether the shop has completed the order since the connection, before the connector could import it.

    Its goods left without being deducted, so the connector still imports it. `departed_goods` records the departure.
    """
    if order.status != "completed":
        return False
    # A row has `uncounted` units if an earlier read found goods that the shop had reserved for this order.
    was_open = order.created_at >= (cursor.start if row.uncounted else cursor.connected_at)
    was_reserved = bool(row.uncounted) and not older_orders.has_listed_departure(row)
    # WooCommerce dates cash on delivery at the completion, so those goods may have left before the connection.
    is_newly_paid = older_orders.is_paid_since_connection(order, cursor) and not order.is_paid_on_delivery
    was_unpaid = follows_stock and was_reserved and not row.decision and is_newly_paid
    return was_open or was_unpaid or row.decision == older_orders.IMPORT


def after_refusal(row: ShopOrderRow, order: OrderSnapshot, refusal: Refusal) -> Skip | AskStaff:
    """Ask staff to correct an invalid order if it is open, and skip it otherwise."""
    if order.status == "open":
        return AskStaff(row, f"cannot be imported: {conversion.describe_refusal(refusal)}")
    return Skip(row, order.status)


def _has_nothing_to_ship(order: OrderSnapshot) -> bool:
    if not order.lines:  # an unreadable order also has no lines, but it may have goods
        return not conversion.unreadable_amounts(order)
    return all(line.quantity <= line.refunded for line in order.lines)


def _is_left_to_counter(row: ShopOrderRow, order: OrderSnapshot, *, follows_stock: bool) -> bool:
    """Return whether `counter_sales` books a sale without an address, because its import could not do so alone."""
    is_sale = order.is_sold_in_person and any(movement.quantity < 0 for movement in order.counter_movements)
    is_listed = bool(row.problem and row.uncounted)
    return is_sale and (not follows_stock or bool(order.refunded) or is_listed)


def _convert(row: ShopOrderRow, order: OrderSnapshot, options: ImportOptions) -> Import | Skip | AskStaff:
    try:
        submission = conversion.to_submission(order, options)
    except Refusal as refusal:
        return after_refusal(row, order, refusal)
    doubt = conversion.service_doubt(order, options) if order.status == "open" else ""
    return AskStaff(row, doubt) if doubt else Import(submission)
