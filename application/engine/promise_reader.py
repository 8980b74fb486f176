"""Compute promise dates from the event store, for emails and webhooks, which cannot wait for the projector."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence

from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.ports.store import EventStore, StockStore
from orderwright.domain.order import OrderPlaced
from orderwright.domain.process import OrderView
from orderwright.domain.process.promise_dates import (
    Arrival,
    Place,
    Promise,
    PromiseRules,
    Supply,
    awaited_skus,
    ordered_complete,
    promise,
)
from orderwright.domain.stock import Stock
from orderwright.domain.streams import order_stream, stock_stream, warehouse_and_sku

MAX_CACHED_ORDERS = 200_000
ORDERS_PER_READ = 500


class PromiseReader:
    """Reads each backorder queue once per call, and each order in a queue once in total. Takes no locks."""

    def __init__(self, events: EventStore, stock: StockStore, rules: PromiseRules) -> None:
        self._events = events
        self._stock = stock
        self._rules = rules
        self._ordered: dict[str, Mapping[str, int]] = {}

    def promises(self, views: Sequence[OrderView]) -> list[Promise]:
        """Return the dates of these orders, given the current stock."""
        streams = {
            stock_stream(warehouse, sku)
            for view in views
            for sku in awaited_skus(view.order)
            for warehouse in (view.order.backorders[0].warehouse, *(self._rules.warehouses or ()))
        }
        cache = StockCache(self._stock, self._events.now, save_snapshots=False)  # a reused cache could be stale
        cache.read(streams)
        book, order_ids = cache.book(streams), {view.order_id for view in views}
        supplies = defaultdict[str, dict[str, Supply]](dict)
        if any(item.expected_on for stream in streams for item in book[stream].incoming.values()):
            for stream in streams:
                warehouse, sku = warehouse_and_sku(stream)
                supplies[sku][warehouse] = self._supply(sku, book[stream], order_ids)
        return [promise(view, supplies, self._rules, self._events.now()) for view in views]

    def _supply(self, sku: str, stock: Stock, order_ids: Collection[str]) -> Supply:
        ordered, claimed, places = self._read_orders(stock.backorders), 0, {}
        for order_id, backordered in stock.backorders.items():
            claim = max(backordered, ordered[order_id].get(sku, 0))
            if order_id in order_ids:
                places[order_id] = Place(claimed, claim, backordered)
            claimed += claim
        arrivals = [
            Arrival(item.expected_on, delivery, item.outstanding)
            for delivery, item in stock.incoming.items()
            if item.expected_on
        ]
        return Supply(unallocated=stock.unallocated(), claimed=claimed, arrivals=arrivals, places=places)

    def _read_orders(self, order_ids: Collection[str]) -> Mapping[str, Mapping[str, int]]:
        if len(self._ordered) > MAX_CACHED_ORDERS:
            self._ordered = {}  # replaced, because another thread may be using the old one
        ordered = self._ordered
        new = [order_id for order_id in order_ids if order_id not in ordered]
        for first in range(0, len(new), ORDERS_PER_READ):
            chunk = new[first : first + ORDERS_PER_READ]
            events = (recorded.event for recorded in self._events.read({order_stream(name): 0 for name in chunk}))
            found = {event.order_id: ordered_complete(event) for event in events if isinstance(event, OrderPlaced)}
            ordered.update({order_id: found.get(order_id, {}) for order_id in chunk})
        return ordered
