"""Add or write off stock for several SKUs in one transaction.

Workers never see a partial update. A write-off also updates the orders to which the stock was allocated.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from orderwright.application.commands.command import Transition
from orderwright.application.commands.event_writer import append, request_for
from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.engine.batch_processor import BatchProcessor, TransactionalStore
from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.ports.store import AppendRequest, Meta
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused, VersionConflict
from orderwright.domain.process import Policy, stock_stream
from orderwright.domain.process.steps import Context
from orderwright.domain.process.steps.context import StockBook, backordered_elsewhere
from orderwright.domain.process.steps.stock_losses import allocations_to_remove, is_parcel_locked, short_pick
from orderwright.domain.streams import fulfillment_number, split_fulfillment_id, warehouse_and_sku

if TYPE_CHECKING:
    from orderwright.application.engine.order_runner import LoadedOrder
    from orderwright.domain.process.steps.context import Changes

MAX_ORDERS = 1_000  # per transaction


class Booking(NamedTuple):
    """The append requests of a stock command, and the IDs of the orders that need a new stock allocation."""

    requests: Sequence[AppendRequest]
    orders: Sequence[str]


@dataclass(frozen=True, slots=True)
class StockAddition:
    """One attempt to store `changes`, which are keyed by stream. Backordered orders get the stock after `delay`."""

    store: TransactionalStore
    warehouses: Sequence[str]
    changes: Mapping[str, tuple[stocks.StockCommand, Meta]]
    delay: timedelta

    def book(self, check: Callable[[Booking], None], *, dry_run: bool) -> Booking:
        """Append one request per SKU, each with its own command ID. Any error, even from `check`, rolls all back."""
        streams = {name for stream in self.changes for name in (stream, *at_other_warehouses(stream, self.warehouses))}
        cache = StockCache(self.store.stock, self.store.now, save_snapshots=not dry_run)
        cache.read(streams)
        if dry_run:
            return self._decide(cache.book(streams))
        with self.store.transaction() as transaction:
            command_locks = [f"command {meta.command_id}" for _, meta in self.changes.values()]
            booking = self._decide(cache.locked_book(transaction, streams, command_locks))
            check(booking)
            if booking.requests:
                append(transaction, booking.requests)
            if self.delay and booking.orders:
                transaction.reschedule_allocations(booking.orders, self.delay)
            reach("before_stock_commit")
        return booking

    def _decide(self, book: StockBook) -> Booking:
        """Give new units to the orders waiting at their warehouse first, then to those waiting at others."""
        mark, requests = book.savepoint(), []
        elsewhere: list[str] = []
        for stream, (change, meta) in self.changes.items():
            if events := stocks.decide(change, book[stream]):
                expected = {stream: book.version(stream)}
                stored = [(stream, event) for event in events]
                requests.append(AppendRequest(lock=stream, expected=expected, events=stored, meta=meta))
                # Do not postpone an order that the existing stock already covers, or it could wait forever.
                covered = book[stream].available() if self.delay else 0
                book.apply(stream, events)
                elsewhere += backordered_elsewhere(book, stream, at_other_warehouses(stream, self.warehouses), covered)
        orders = list(dict.fromkeys([*book.newly_fillable_orders(mark), *elsewhere]))
        if orders and not self.delay:
            requests[-1] = replace(requests[-1], due_now=orders)
        return Booking(requests, orders)


def at_other_warehouses(stream: str, warehouses: Sequence[str]) -> list[str]:
    """Return the stock streams of the same SKU at the other warehouses."""
    _, sku = warehouse_and_sku(stream)
    return [other for warehouse in warehouses if (other := stock_stream(warehouse, sku)) != stream]


class StockLoss:
    """One attempt to store a negative stock adjustment."""

    def __init__(self, store: TransactionalStore, policy: Policy, stream: str, adjust: stocks.Adjust) -> None:
        self._store = store
        self._policy = policy
        self._stream = stream
        self._adjust = adjust
        self._orders: dict[str, LoadedOrder] = {}

    def book(self, cache: StockCache, meta: Meta, check: Callable[[Booking], None], *, dry_run: bool) -> Booking:
        """Append and return a request per affected order and one for the stock. An error leaves nothing written."""
        unlocked = cache.book([self._stream])
        self._lost_allocations(unlocked[self._stream])  # loads the orders to lock
        locked, version = list(self._orders), unlocked.version(self._stream)
        with self._store.transaction() as transaction:
            book = cache.locked_book(transaction, [self._stream], extra_locks=[f"command {meta.command_id}", *locked])
            lost = self._lost_allocations(book[self._stream])
            if len(self._orders) > len(locked):  # the loss now affects orders that are not locked
                raise VersionConflict(self._stream, expected=version, current=book.version(self._stream))
            requests = self._requests(book, lost, meta)
            booking = Booking(requests, [request.lock for request in requests if request.lock != self._stream])
            check(booking)
            if not dry_run:
                append(transaction, requests)
        return booking

    def _lost_allocations(self, stock: stocks.Stock) -> dict[str, int]:
        """Return the units to take from each parcel, skipping those that can no longer change."""
        spared: set[str] = set()
        while True:
            found = allocations_to_remove(stock, self._adjust, spared)
            self._load({split_fulfillment_id(name)[0] for name in found})
            fixed = {
                name
                for name in found
                if is_parcel_locked(self._orders[split_fulfillment_id(name)[0]].view, fulfillment_number(name))
            }
            if not fixed:
                return found
            spared |= fixed

    def _load(self, order_ids: set[str]) -> None:
        missing = sorted(order_ids - self._orders.keys())
        if len(missing) + len(self._orders) > MAX_ORDERS:
            raise CommandRefused(
                f"this stock reduction affects more than {MAX_ORDERS} orders: split it into smaller stock adjustments",
                field="quantity",
            )
        self._orders |= BatchProcessor(self._store, self._policy, ()).reload_many(missing)

    def _requests(self, book: StockBook, lost: Mapping[str, int], meta: Meta) -> list[AppendRequest]:
        by_order: dict[str, dict[int, int]] = {}
        for fulfillment_id, quantity in lost.items():
            order_id, number = split_fulfillment_id(fulfillment_id)
            by_order.setdefault(order_id, {})[number] = quantity
        requests = [self._order_request(order_id, parcels, book, meta) for order_id, parcels in by_order.items()]
        expected = {self._stream: book.version(self._stream)}
        events = [(self._stream, event) for event in stocks.decide(self._adjust, book[self._stream])]
        return [*requests, AppendRequest(lock=self._stream, expected=expected, events=events, meta=meta)]

    def _order_request(self, order_id: str, parcels: Mapping[int, int], book: StockBook, meta: Meta) -> AppendRequest:
        view, version = self._orders[order_id].view, book.version(self._stream)
        context = Context(now=self._adjust.at, policy=self._policy, stock=book)
        _, sku = warehouse_and_sku(self._stream)
        changes: Changes = ()
        for number, quantity in parcels.items():
            changes += short_pick(Transition.of(view, changes).after, number, sku, quantity, self._adjust, context)
        meta = replace(meta, command_id=f"{meta.command_id} {order_id}", correlation_id=order_id)
        return request_for(Transition.of(view, changes), self._policy, meta, {self._stream: version})
