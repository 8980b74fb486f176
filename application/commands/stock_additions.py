"""Add stock for multiple SKUs in one transaction, so workers never see a partial update."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import NamedTuple

from msgspec.structs import replace

from orderwright.application.commands.event_writer import append
from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.engine.batch_processor import TransactionalStore
from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.ports.store import AppendRequest, Meta
from orderwright.domain import stock as stocks
from orderwright.domain.process import stock_stream
from orderwright.domain.process.steps.context import StockBook, backordered_elsewhere
from orderwright.domain.streams import warehouse_and_sku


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
