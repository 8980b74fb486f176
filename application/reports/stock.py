"""The stock report: opening stock, movements and closing stock per warehouse and SKU."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from itertools import chain
from typing import NamedTuple

from orderwright.application.queries.point_in_time import HistoryStore, read_history
from orderwright.application.reports.period import Period
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.stock import StockAdjusted, StockReceived, StockShipped, StockTransferred, movements
from orderwright.domain.streams import stock_stream, warehouse_and_sku

_MOVEMENTS = (StockReceived, StockShipped, StockAdjusted, StockTransferred)


class StockMovementRow(NamedTuple):
    """Units on hand: `opening + received - shipped + adjusted + transferred = closing`.

    `in_transit` units were on their way to this warehouse at the end of the period.
    """

    warehouse: str
    sku: str
    opening: int = 0
    received: int = 0
    shipped: int = 0
    adjusted: int = 0
    closing: int = 0
    transferred: int = 0
    in_transit: int = 0


def stock_rows(store: HistoryStore, period: Period) -> Iterator[StockMovementRow]:
    """Yield the rows sorted by warehouse and SKU. Memory grows with the number of SKUs, not events."""
    totals: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for recorded in chain.from_iterable(read_history(store, _MOVEMENTS, until=period.end)):
        row, event, is_earlier = totals[recorded.stream], recorded.event, period.day_of(recorded) < period.first
        for kind, change in movements(event).items():
            row["closing"] += change
            row["opening" if is_earlier else kind] += -change if kind == "shipped" and not is_earlier else change
        if isinstance(event, StockTransferred):
            totals[stock_stream(event.destination, warehouse_and_sku(recorded.stream)[1])]["in_transit"] += (
                event.quantity
            )
        elif isinstance(event, StockReceived):
            row["in_transit"] -= event.transferred
    for stream in sorted(totals):
        warehouse, sku = warehouse_and_sku(stream)
        yield StockMovementRow(warehouse, decode_id(sku), **totals[stream])
