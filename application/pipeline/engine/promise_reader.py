"""Compute promise dates from the event store, for emails and webhooks, which cannot wait for the projector."""

from collections.abc import Collection, Sequence

from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.ports.store import EventStore, StockStore
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps import StockBook
from orderwright.domain.process.stock import promise_dates
from orderwright.domain.process.stock.promise_dates import Arrival, Place, Promise, PromiseRules, Queued, Supply
from orderwright.domain.streams import stock_stream


class PromiseReader:
    """Reads each backorder queue once per call. Takes no locks."""

    def __init__(self, events: EventStore, stock: StockStore, rules: PromiseRules) -> None:
        self._events = events
        self._stock = stock
        self._rules = rules

    def promises(self, views: Sequence[OrderView]) -> list[Promise]:
        """Return the dates of these orders, given the current stock."""
        skus = {sku for view in views for sku in promise_dates.awaited_skus(view.order)}
        homes = {backorder.warehouse for view in views for backorder in view.order.backorders}
        warehouses = homes.union(self._rules.warehouses or ())
        streams = {stock_stream(warehouse, sku) for warehouse in warehouses for sku in skus}
        cache = StockCache(self._stock, self._events.now, save_snapshots=False)  # a reused cache could be stale
        cache.read(streams)
        book, order_ids = cache.book(streams), {view.order_id for view in views}
        has_dates = any(item.expected_on for stream in streams for item in book[stream].incoming.values())
        supplies = {sku: _supplies(book, sku, warehouses, order_ids) for sku in skus} if has_dates else {}
        return [promise_dates.promise(view, supplies, self._rules, self._events.now()) for view in views]


def _supplies(book: StockBook, sku: str, warehouses: Collection[str], order_ids: Collection[str]) -> dict[str, Supply]:
    queued = dict.fromkeys(warehouses, Queued())
    places: dict[str, dict[str, Place]] = {warehouse: {} for warehouse in warehouses}
    for entry in book.queue(sku, warehouses).entries():
        for warehouse in warehouses if entry.order_id in order_ids else ():
            places[warehouse][entry.order_id] = Place(
                queued[warehouse], entry.quantity if warehouse == entry.home else 0
            )
        flexible, local = queued[entry.home]
        is_local = len(entry.claim.only_at) == 1
        queued[entry.home] = (
            Queued(flexible, local + entry.quantity) if is_local else Queued(flexible + entry.quantity, local)
        )
    supplies = {}
    for warehouse in warehouses:
        stock = book[stock_stream(warehouse, sku)]
        arrivals = [Arrival(item.expected_on, item.outstanding) for item in stock.incoming.values() if item.expected_on]
        supplies[warehouse] = Supply(
            unallocated=stock.unallocated() - stock.reserved,
            queued=queued[warehouse],
            arrivals=arrivals,
            places=places[warehouse],
        )
    return supplies
