"""Compute past stock levels from the stock events."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain
from typing import get_args

from orderwright.application.pipeline.feed.reader import LogReader
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.application.pipeline.projections.query_interface import StockRow
from orderwright.application.pipeline.queries.point_in_time import (
    AsOf,
    HistoryStore,
    check_position,
    includes,
    read_history,
)
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.stock import BookingEvent, Ledger, StockCounted, StockEvent, movements
from orderwright.domain.streams import stock_stream, warehouse_and_sku

EVENTS_PER_READ = 1000


def stock_as_of(
    store: HistoryStore, as_of: AsOf, *, sku: str | None = None, warehouse: str | None = None
) -> Iterator[StockRow]:
    """Yield the levels at a time or position, sorted by warehouse and SKU. `sku` is encoded."""
    check_position(store, as_of)
    ledgers: defaultdict[tuple[str, str], Ledger] = defaultdict(Ledger)
    totals: defaultdict[tuple[str, str], Counter[str]] = defaultdict(Counter)
    booked = set[tuple[str, str]]()
    updated = {}
    if sku is None:
        pages = read_history(store, get_args(StockEvent), until=as_of)
    else:
        pages = _read_sku(store, as_of, sku=sku, warehouse=warehouse)
    for recorded in chain.from_iterable(pages):
        key = warehouse_and_sku(recorded.stream)
        if warehouse not in {None, key[0]}:
            continue
        # The version check keeps each stream free of gaps if the database clock was set back.
        if recorded.version == ledgers[key].version + 1:
            ledgers[key].apply(recorded.event)
            updated[key] = recorded.recorded_at
            if isinstance(recorded.event, BookingEvent) and not isinstance(recorded.event, StockCounted):
                booked.add(key)  # a count makes a SKU known only through its adjustment
            totals[key].update(movements(recorded.event))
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
            received=totals[key]["received"],
            shipped=-totals[key]["shipped"],
            adjusted=totals[key]["adjusted"],
            transferred=totals[key]["transferred"],
            incoming=sum(item.outstanding for item in stock.incoming.values()),
            in_transit=sum(item.outstanding for item in stock.incoming.values() if item.origin),
            known=key in booked,
            reserved=stock.reserved,
            sold=-totals[key]["sold"],
        )


def _read_sku(
    store: HistoryStore, as_of: AsOf, *, sku: str, warehouse: str | None
) -> Iterator[Sequence[RecordedEvent]]:
    """Yield pages of a SKU's events, stream by stream. All streams end at one position of the log."""
    end = LogReader(store, up_to=as_of if isinstance(as_of, int) else None).end
    warehouses = [name for name in store.stock.warehouses() if warehouse in {None, name}]
    for name in warehouses:
        version = 0
        while True:
            page = store.stock.recorded_events(stock_stream(name, sku), after=version, limit=EVENTS_PER_READ)
            included = [recorded for recorded in page if recorded.position <= end and includes(as_of, recorded)]
            yield included
            if len(included) < EVENTS_PER_READ:
                break
            version = page[-1].version
