"""The cost of a page of a SKU's history does not depend on the length of that history."""

from time import perf_counter

import pytest

from orderwright.application.back_office.stock.movement_history import StockHistoryQuery
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain.stock import StockAllocated, StockShipped
from orderwright.domain.streams import stock_stream


def ship(shop, sku, movements):
    """Store a receipt, the shipments and another receipt, whose command saves the snapshot as a worker would."""
    shop.receive(sku, movements)
    stream = stock_stream("north", sku)
    for first in range(0, movements, 1_000):
        events = []
        for number in range(first, first + 1_000):
            events.append((stream, StockAllocated(fulfillment_id=f"o{number}+1", order_id=f"o{number}", quantity=1)))
            events.append((stream, StockShipped(fulfillment_id=f"o{number}+1", quantity=1)))
        meta = Meta(command_id=f"{sku}:{first}")
        shop.store.append([AppendRequest(lock=stream, expected={stream: 1 + 2 * first}, events=events, meta=meta)])
    shop.receive(sku, 1)


def page_times_ms(query, sku, movements):
    """Return the best times of the first page, one in the middle and one near the end."""
    cursors = [None, *(query.page(sku, limit=skipped).next_cursor for skipped in (movements // 2, movements - 200))]
    times = []
    for cursor in cursors:
        samples = []
        for _ in range(20):
            start = perf_counter()
            assert len(query.page(sku, limit=50, cursor=cursor).items) == 50
            samples.append(perf_counter() - start)
        times.append(round(min(samples) * 1_000, 1))
    return times


@pytest.mark.night
def test_a_page_takes_about_as_long_after_100_000_movements_as_after_1_000(shop):
    query = StockHistoryQuery(store=shop.store.stock, now=shop.store.now)
    ship(shop, "cup", 1_000)
    short = page_times_ms(query, "cup", 1_000)
    ship(shop, "pot", 100_000)
    long = page_times_ms(query, "pot", 100_000)
    print(f"milliseconds per page: {short} after 1,000 movements, {long} after 100,000")  # noqa: T201
    assert max(long) < 3 * max(short)
