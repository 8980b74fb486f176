"""Contract tests for `StockStore` adapters. Subclasses provide a `store` fixture."""

from typing import Protocol

from orderwright.application.pipeline.ports.store import AppendRequest, StockStore
from orderwright.domain.stock import Stock, StockAllocated, StockBackordered, StockEvent, StockReceived, fold
from tests.kit.contracts.store_helpers import AT, Store, meta

CUPS, POTS = "stock-north+cup", "stock-north+pot"
TEN_RECEIVED = StockReceived(quantity=10, delivery="d1", at=AT)


class StoreWithStock(Store, Protocol):
    """A store that also provides stock snapshots."""

    @property
    def stock(self) -> StockStore: ...


def append_stock_events(store: Store, stream: str, *events: StockEvent) -> Stock:
    """Append events to a new stock stream and return the resulting state."""
    store.append(
        [AppendRequest(lock=stream, expected={stream: 0}, events=[(stream, event) for event in events], meta=meta())]
    )
    return fold(events)


class StockContract:
    """Stock snapshots and the events that follow them."""

    def test_snapshot_round_trip_preserves_backorder_sequence(self, store: StoreWithStock) -> None:
        backorders = [StockBackordered(order_id=order_id, quantity=9) for order_id in ("z", "a", "m")]
        allocated = StockAllocated(fulfillment_id="b+1", order_id="b", quantity=4)
        state = append_stock_events(store, CUPS, TEN_RECEIVED, allocated, *backorders)
        store.stock.save_snapshots({CUPS: (state, 5)})
        [(stream, (stock, version))] = store.stock.snapshots([CUPS, POTS]).items()
        assert (stream, stock, version) == (CUPS, state, 5)
        assert list(stock.backorders) == ["z", "a", "m"]

    def test_latest_snapshot_is_returned(self, store: StoreWithStock) -> None:
        state = append_stock_events(store, CUPS, TEN_RECEIVED, TEN_RECEIVED)
        store.stock.save_snapshots({CUPS: (fold([TEN_RECEIVED]), 1)})
        store.stock.save_snapshots({CUPS: (state, 2)})
        assert store.stock.snapshots([CUPS]) == {CUPS: (state, 2)}

    def test_snapshot_ahead_of_its_stream_is_ignored(self, store: StoreWithStock) -> None:
        state = append_stock_events(store, CUPS, TEN_RECEIVED)
        store.stock.save_snapshots({CUPS: (state, 2), POTS: (state, 1)})
        assert store.stock.snapshots([CUPS, POTS]) == {}

    def test_events_are_limited_per_stream(self, store: StoreWithStock) -> None:
        receipts = [StockReceived(quantity=number, delivery="d", at=AT) for number in range(1, 5)]
        append_stock_events(store, CUPS, *receipts)
        append_stock_events(store, POTS, TEN_RECEIVED)
        by_stream = store.stock.events({CUPS: 1, POTS: 0, "stock-north+none": 0}, 2)
        assert {stream: list(events) for stream, events in by_stream.items()} == {
            CUPS: receipts[1:3],
            POTS: [TEN_RECEIVED],
        }
        assert store.stock.events({CUPS: 4, POTS: 1}, 2) == {}
