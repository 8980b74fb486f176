"""Tell what staff typed into a shop's stock figure from what orders and our own writes did to it.

A product's row holds the figure that the connector expects. Each order moves that expectation by what it has deducted
since its last read, and each write by its change. Only a difference from the expectation can be an edit.

The figures and the orders cannot be read at the same instant. A figure therefore counts only once it is *confirmed*:
two reads have shown it, all listed orders were read after each, and no order has moved the product in between.
A confirmed difference that could have another cause than an edit is a *doubt*, which only a stock count settles.
"""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from itertools import accumulate

from msgspec.structs import replace

from orderwright.application.connectors.shops.api import OrderSnapshot
from orderwright.application.connectors.shops.product_skus import is_generated
from orderwright.application.pipeline.ports.shop_store import ShopStockRow
from orderwright.domain.id_encoding import decode_id, encode_id

_MAX_MOVES = 200
_TIME_RESOLUTION = timedelta(seconds=2)


def deductions_of(order: OrderSnapshot, before: Iterable[str] = ()) -> dict[str, int]:
    """Return the order's deductions. The SKUs from `before` stay, because `LineSkus` looks for them."""
    return dict.fromkeys(before, 0) | {encode_id(sku): units for sku, units in order.deducted.items()}


def after_order(row: ShopStockRow, order: OrderSnapshot, before: Mapping[str, int] | None) -> ShopStockRow:
    """Apply a read of an order. `before` has the deductions of its last read, and is None at its first."""
    if _is_detached(order, decode_id(row.sku)):
        return row
    move = (before or {}).get(row.sku, 0) - deductions_of(order).get(row.sku, 0)
    # Earlier releases recorded no deductions for a product without a SKU.
    is_first = before is None or (row.sku not in before and is_generated(decode_id(row.sku)))
    if is_first and row.since and order.created_at < row.since - _TIME_RESOLUTION:
        # The first figure already contained an unknown part of this order, so its latest change is only possible.
        latest = _put_back(order, row.sku) or move
        possible = {*row.possible, *(difference + latest for difference in (0, *row.possible))} - {0}
        return replace(row, possible=tuple(sorted(possible, key=abs)[:_MAX_MOVES]), seen=None)
    if not move:
        return row
    expected = None if row.expected is None else row.expected + move
    return replace(row, expected=expected, moves=(*row.moves, move)[:_MAX_MOVES], seen=None)


def agrees(row: ShopStockRow, figure: int | None) -> bool:
    """Return whether the figure is the expected one, and no earlier change of it is still undecided."""
    return figure is not None and figure == row.expected and not (row.writing or row.possible or row.unbooked)


def accepted(row: ShopStockRow, figure: int, history: str) -> ShopStockRow:
    """Return the row that expects this figure from now on."""
    return replace(row, expected=figure, moves=(), possible=(), seen=None, seen_at=None, history=history, is_new=False)


def for_successor(row: ShopStockRow, product_id: str) -> ShopStockRow:
    """Return the row for another product's figure, whose difference from the last one is no edit."""
    row = after_write(row, is_executed=False)
    return replace(row, product_id=product_id, is_new=True, expected=None, possible=(), seen=None)


def after_write(row: ShopStockRow, *, is_executed: bool) -> ShopStockRow:
    """End the row's pending write."""
    expected = (row.expected or 0) + (row.writing if is_executed else 0)
    return replace(row, expected=expected, writing=0, writing_until=None)


def without_finished_write(row: ShopStockRow, figure: int, now: datetime) -> ShopStockRow:
    """End a write without a reply, if the confirmed figure shows it, or lacks it when the shop can no longer run it."""
    difference = figure - (row.expected or 0)
    if row.writing and difference == row.writing:
        return after_write(row, is_executed=True)
    if row.writing_until and row.writing_until <= now and not difference:
        return after_write(row, is_executed=False)
    return row


def doubt(row: ShopStockRow, difference: int, history: str) -> str:
    """Return what else may have caused a confirmed difference, or an empty string."""
    if row.history != history:
        return "the database was restored, so this may be a change that Orderwright has lost"
    if row.writing:
        return "the shop has not confirmed Orderwright's last update"
    if row.possible:
        return "an older order has changed at the same time"
    # WooCommerce cannot compare and set, so a write can undo a sale. A plugin can also prevent a restock.
    if -difference in {*row.moves, *accumulate(row.moves)}:
        return "the shop may have missed an order's change of the same size"
    return ""


def _is_detached(order: OrderSnapshot, sku: str) -> bool:
    """Return whether the order's units of this SKU belong to a deleted or replaced product."""
    shown = sku if any(line.sku == sku for line in order.lines) else ""
    return shown in order.detached and sku not in order.deducted


def _put_back(order: OrderSnapshot, sku: str) -> int:
    """Return the units that the order's cancellation or refunds have put back into the shop's stock."""
    lines = [line for line in order.lines if encode_id(line.sku) == sku]
    restocked = sum(order.restocked.get(line.id, 0) for line in lines)
    return sum(line.quantity for line in lines) if order.status == "cancelled" and not restocked else restocked
