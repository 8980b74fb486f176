"""The stock report: the opening stock, movements and closing stock of a range of days.

The report takes longer as the event log grows.
"""

from collections import Counter
from collections.abc import Iterator
from itertools import chain
from typing import NamedTuple

from orderwright.application.back_office.reports.period import Period
from orderwright.application.pipeline.engine.stock_cache import EVENTS_PER_READ, STREAMS_PER_READ
from orderwright.application.pipeline.ports.store import StockStore
from orderwright.application.pipeline.queries.point_in_time import HistoryStore, read_history
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain import stock as stocks
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.streams import stock_stream, warehouse_and_sku

_STOCK_MOVEMENTS = (
    stocks.StockReceived,
    stocks.StockShipped,
    stocks.StockSold,
    stocks.StockAdjusted,
    stocks.StockTransferred,
)


class StockMovementRow(NamedTuple):
    """A SKU's units at one warehouse: `opening + received - shipped - sold + adjusted + transferred = closing`.

    Another system has `sold` the units of consumed reservations. `in_transit` units were on their way to this warehouse
    at the end of the period.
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
    sold: int = 0


def stock_rows(store: HistoryStore, period: Period) -> Iterator[StockMovementRow]:
    """Yield the rows sorted by warehouse and SKU. Memory grows with the number of SKUs, not events.

    The report subtracts the later movements from the current levels, so it does not replay earlier days.
    """
    ledgers, end = _current_ledgers(store.stock), period.end
    totals = {stream: _levels(ledger.stock()) for stream, ledger in ledgers.items()}
    for recorded in chain.from_iterable(read_history(store, _STOCK_MOVEMENTS, since=period.start)):
        if recorded.stream not in ledgers or recorded.version > ledgers[recorded.stream].version:
            continue  # newer than the levels
        row, event, is_later = totals[recorded.stream], recorded.event, recorded.recorded_at > end
        for kind, change in stocks.movements(event).items():
            row["opening"] -= change
            row["closing" if is_later else kind] += -change if is_later or kind in {"shipped", "sold"} else change
        if is_later and isinstance(event, stocks.StockTransferred):
            destination = stock_stream(event.destination, warehouse_and_sku(recorded.stream)[1])
            totals[destination]["in_transit"] -= event.quantity
        elif is_later and isinstance(event, stocks.StockReceived):
            row["in_transit"] += event.transferred
    zeros = {stream for stream, row in totals.items() if not any(row.values())}
    for stream in sorted(totals.keys() - zeros.difference(store.stock.moved_by(zeros, end))):
        warehouse, sku = warehouse_and_sku(stream)
        yield StockMovementRow(warehouse, decode_id(sku), **totals[stream])


def _current_ledgers(store: StockStore) -> dict[str, stocks.Ledger]:
    """Return all stock as of one instant, so that both warehouses of a transfer agree."""
    snapshots = store.snapshots(list(store.versions()))
    versions = store.versions()  # read after the snapshots, so that no snapshot is newer
    ledgers = {stream: stocks.Ledger(*snapshots.get(stream, (None, 0))) for stream in versions}
    for batch in batches(versions, STREAMS_PER_READ):
        behind = batch
        while behind:
            found = store.events({stream: ledgers[stream].version for stream in behind}, EVENTS_PER_READ)
            for stream, events in found.items():
                for event in events[: versions[stream] - ledgers[stream].version]:
                    ledgers[stream].apply(event)
            behind = [stream for stream in found if ledgers[stream].version < versions[stream]]
    return ledgers


def _levels(stock: stocks.Stock) -> Counter[str]:
    in_transit = sum(item.outstanding for item in stock.incoming.values() if item.origin)
    return Counter(opening=stock.on_hand, closing=stock.on_hand, in_transit=in_transit)
