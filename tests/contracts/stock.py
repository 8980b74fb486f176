"""The contract of `application.ports.store.StockStore`. An adapter's module subclasses `StockContract` and brings a fixture `store`."""

from typing import Protocol

from orderwright.application.ports.store import AppendRequest, StockStore
from orderwright.domain.stock import Stock, StockAllocated, StockBackordered, StockEvent, StockReceived, fold
from tests.contracts.stores import AT, Store, meta

CUPS, POTS = "stock-north+cup", "stock-north+pot"
TEN = StockReceived(quantity=10, delivery="d1", at=AT)


class StoreWithStock(Store, Protocol):
    """As every adapter is."""

    @property
    def stock(self) -> StockStore: ...


def happen(store: Store, stream: str, *events: StockEvent) -> Stock:
    """Append the first events of a stock; returns what they come to."""
    store.append(
        [AppendRequest(lock=stream, expected={stream: 0}, events=[(stream, event) for event in events], meta=meta())]
    )
    return fold(events)


class StockContract:
    """Snapshots, and the events behind them."""

    def test_a_snapshot_comes_back_with_its_queue_in_order(self, store: StoreWithStock) -> None:
        waits = [StockBackordered(order_id=order_id, quantity=9) for order_id in ("z", "a", "m")]
        promised = StockAllocated(fulfillment_id="b+1", order_id="b", quantity=4)
        state = happen(store, CUPS, TEN, promised, *waits)
        store.stock.keep({CUPS: (state, 5)})
        [(stream, (stock, version))] = store.stock.snapshots([CUPS, POTS]).items()
        assert (stream, stock, version) == (CUPS, state, 5)
        assert list(stock.backorders) == ["z", "a", "m"]

    def test_the_newest_snapshot_counts(self, store: StoreWithStock) -> None:
        state = happen(store, CUPS, TEN, TEN)
        store.stock.keep({CUPS: (fold([TEN]), 1)})
        store.stock.keep({CUPS: (state, 2)})
        assert store.stock.snapshots([CUPS]) == {CUPS: (state, 2)}

    def test_a_snapshot_that_goes_further_than_its_stream_is_none(self, store: StoreWithStock) -> None:
        state = happen(store, CUPS, TEN)
        store.stock.keep({CUPS: (state, 2), POTS: (state, 1)})
        assert store.stock.snapshots([CUPS, POTS]) == {}

    def test_events_are_read_a_few_at_a_time(self, store: StoreWithStock) -> None:
        more = [StockReceived(quantity=number, delivery="d", at=AT) for number in range(1, 5)]
        happen(store, CUPS, *more)
        happen(store, POTS, TEN)
        found = store.stock.events({CUPS: 1, POTS: 0, "stock-north+none": 0}, 2)
        assert {stream: list(events) for stream, events in found.items()} == {CUPS: more[1:3], POTS: [TEN]}
        assert store.stock.events({CUPS: 4, POTS: 1}, 2) == {}
