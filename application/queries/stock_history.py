"""Compute past stock levels from the stock events."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

from orderwright.application.ports.store import EventReader
from orderwright.application.projections.read_models import StockRow
from orderwright.application.queries.history import AsOf, check_position, committed_head, includes, read_category
from orderwright.domain.keys import decode_id
from orderwright.domain.stock import Ledger, StockAdjusted, StockReceived, StockShipped

if TYPE_CHECKING:
    from datetime import datetime

MOVEMENTS = {StockReceived: "received", StockShipped: "shipped", StockAdjusted: "adjusted"}
"""The events that change the stock on hand, with the column that totals each."""


def stock_as_of(
    store: EventReader, as_of: AsOf, *, sku: str | None = None, warehouse: str | None = None
) -> Iterator[StockRow]:
    """Yield the levels at a time or position, sorted by warehouse and SKU. `sku` is encoded."""
    check_position(store, as_of)
    head = committed_head(store)
    ledgers: defaultdict[tuple[str, str], Ledger] = defaultdict(Ledger)
    totals: Counter[tuple[tuple[str, str], str]] = Counter()
    updated: dict[tuple[str, str], datetime] = {}
    for recorded in read_category(store, "stock", as_of if isinstance(as_of, int) else head):
        key = warehouse_and_sku(recorded.stream)
        if warehouse not in {None, key[0]} or sku not in {None, key[1]}:
            continue
        # The version check keeps each stream free of gaps if the database clock was set back.
        if includes(as_of, recorded) and recorded.version == ledgers[key].version + 1:
            ledgers[key].apply(recorded.event)
            updated[key] = recorded.recorded_at
            if column := MOVEMENTS.get(type(recorded.event)):
                totals[key, column] += recorded.event.quantity
    for key in sorted(updated):
        stock = ledgers[key].stock()
        yield StockRow(
            warehouse=key[0],
            sku=decode_id(key[1]),
            on_hand=stock.on_hand,
            allocated=stock.allocated,
            backordered=stock.backordered,
            available=max(0, stock.available()),
            updated_at=updated[key],
            **{column: totals[key, column] for column in MOVEMENTS.values()},
        )


def warehouse_and_sku(stream: str) -> tuple[str, str]:
    """Return the warehouse and the encoded SKU of a stock stream."""
    warehouse, _, sku = stream.removeprefix("stock-").partition("+")
    return warehouse, sku
