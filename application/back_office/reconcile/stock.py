"""Check the stock records against orders, reservations, returns and a physical count.

`reconcile_stock` replays the event log. `RecentStockReconciler` checks only what changed in a period: an order is
checked if it has an event in the period, or if a stock event of the period names it. All its events are compared with
the current stock, which comes from the snapshots that the workers use.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import chain
from pathlib import Path

from msgspec.structs import replace

from orderwright.application.back_office.reconcile.payments import ORDERS_PER_READ
from orderwright.application.back_office.stock.stock_csv import ColumnNames, KnownSkus, StockTable, skip_totals
from orderwright.application.pipeline.damaged_orders import DamagedOrder, omit
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.feed.reader import PAGE, LogReader, Progress
from orderwright.application.pipeline.order_views import readable
from orderwright.application.pipeline.ports.store import EventReader, QueryStore, RecordedEvent, StockStore
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain import stock as stocks
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order import ReservationLinked
from orderwright.domain.process import stock_stream
from orderwright.domain.process.stock.reservations import streams_of
from orderwright.domain.reconciliation.ledgers import Difference, StockReconciler
from orderwright.domain.reconciliation.orders import CHECKED_AFTER
from orderwright.domain.reconciliation.reservations import ReservationReconciler
from orderwright.domain.reconciliation.returns import ReturnReconciler
from orderwright.domain.reservation import ReservationOrdered
from orderwright.domain.streams import (
    is_reservation_stream,
    is_stock_stream,
    order_id_of,
    order_of_key,
    require_order_id,
)

LONGEST_TRANSACTION = timedelta(hours=1)


def reconcile_stock(
    store: EventReader, counted: Mapping[str, int] | None = None, *, on_progress: Progress = lambda _done, _total: None
) -> Iterator[Difference]:
    """Yield all differences of stock and returns. `counted` maps stock streams to counted units on hand.

    A read can end in the middle of a transaction's events, so only differences that survive a second read are reported.
    """
    ledger, returns, first = StockReconciler(), ReturnReconciler(), LogReader(store, on_progress, on_damage=omit)
    reservations = ReservationReconciler()

    def differences_after_reading(log: LogReader, after: int) -> Iterator[Difference]:
        for number, recorded in enumerate(log.events(after=after), 1):
            _replay(ledger, recorded)
            returns.read(recorded.stream, recorded.event)
            reservations.read(recorded.stream, recorded.event)
            if number % PAGE == 0:
                ledger.flush()
        yield from ledger.differences(counted)
        yield from reservations.differences(ledger.states, {})
        yield from returns.differences()

    if candidates := set(map(hash, differences_after_reading(first, 0))):
        second = LogReader(store, on_progress, on_damage=omit)
        yield from (item for item in differences_after_reading(second, first.end) if hash(item) in candidates)


@dataclass(slots=True)
class StockCount:
    """Units on hand by stock stream, with warnings about skipped rows."""

    units: Counter[str] = field(default_factory=Counter)
    warnings: list[str] = field(default_factory=list)


def read_count(
    path: Path, names: ColumnNames | None = None, *, encoding: str | None = None, known: KnownSkus = lambda _: ()
) -> StockCount:
    """Read the file. Raise `CommandRefused` with the line number for an invalid row.

    Rows for the same warehouse and SKU are summed, because a SKU may be stored on several shelves. `known` tells
    products from totals, as in `skip_totals`.
    """
    table = StockTable(path, "on_hand", names=names, encoding=encoding)
    count = StockCount(warnings=table.warnings)
    for row in skip_totals(table, known=known):
        count.units[stock_stream(row.warehouse, row.sku)] += row.units
    return count


@dataclass(frozen=True, slots=True)
class RecentStockReconciler:
    """One reconciliation of the stock and the returns since a time.

    It also collects the period's `orders_to_check` for `reconcile_orders`.
    """

    store: QueryStore
    stock: StockStore
    since: datetime
    on_progress: Progress = lambda _done, _total: None
    orders_to_check: set[str] = field(default_factory=set)

    def compare(self, counted: Mapping[str, int] | None = None) -> Iterator[Difference]:
        """Yield the differences. `counted` maps stock streams to counted units on hand."""
        orders, streams, returns = set[str](), set(counted or ()), ReturnReconciler()
        references = set[str]()
        for recorded in self._events(self.since):
            returns.read(recorded.stream, recorded.event)
            if is_stock_stream(recorded.stream):
                streams.add(recorded.stream)
            if is_reservation_stream(recorded.stream):
                references.add(recorded.event.reservation)
            if order_id := _order_of(recorded):
                orders.add(order_id)
        yield from self._compare_orders(orders, streams, counted)
        for batch in batches(sorted(references), PAGE):
            yield from self._compare_reservations(batch)
        yield from self._confirm_returns({(item.kind, item.subject) for item in returns.differences()})

    def _compare_orders(
        self, orders: Collection[str], streams: set[str], counted: Mapping[str, int] | None
    ) -> Iterator[Difference]:
        """Read the orders, then the stock. An order that changed in between and differs is compared again."""
        found, lengths = self._differences(orders, streams, counted)
        yield from (item for item in found if not item.order_id)
        while found := [item for item in found if item.order_id]:
            suspects = {encode_id(item.order_id) for item in found}
            current = Counter(require_order_id(recorded.stream) for recorded in self._read_orders(suspects))
            changed = {order_id for order_id in suspects if current[order_id] != lengths[order_id]}
            yield from (item for item in found if encode_id(item.order_id) not in changed)
            found, lengths = self._differences(changed, streams, None) if changed else ([], lengths)

    def _differences(
        self, orders: Collection[str], streams: set[str], counted: Mapping[str, int] | None
    ) -> tuple[list[Difference], Counter[str]]:
        """Return the differences of these orders and streams, and the number of events of each order."""
        ledger, lengths = StockReconciler(), Counter[str]()
        reservations = ReservationReconciler()
        owners = {}  # the order that took each reservation over
        for recorded in self._read_orders(orders):
            _replay(ledger, recorded)
            reservations.read(recorded.stream, recorded.event)
            if isinstance(recorded.event, ReservationLinked) and recorded.event.units:
                owners[recorded.event.reservation] = require_order_id(recorded.stream)
                ledger.used_streams |= streams_of(recorded.event.units)
            lengths[require_order_id(recorded.stream)] += 1
            if isinstance(recorded.event, CHECKED_AFTER):
                self.orders_to_check.add(require_order_id(recorded.stream))
        streams, cache = streams | ledger.used_streams, StockCache(self.stock, self.store.now, save_snapshots=False)
        cache.read(streams)
        book = cache.book(streams)
        for stream in streams:
            state = book[stream]
            ledger.states[stream] = replace(
                state,
                allocations={key: units for key, units in state.allocations.items() if order_of_key(key) in orders},
                backorders={key: units for key, units in state.backorders.items() if key in orders},
                reservations={key: own for key, own in state.reservations.items() if key in owners},
            )
        return [*ledger.differences(counted), *reservations.differences(ledger.states, owners)], lengths

    def _compare_reservations(self, references: Collection[str]) -> Iterator[Difference]:
        """Compare those that no order has taken over, and that do not change while the stock is read."""
        latest = self.stock.reservations.latest(references)
        streams = streams_of(units for row in latest.values() for units in row.event.units)
        cache = StockCache(self.stock, self.store.now, save_snapshots=False)
        cache.read(streams)
        reservations = ReservationReconciler()
        compared = set()
        for reference, row in self.stock.reservations.latest(references).items():
            if row.version == latest[reference].version and not isinstance(row.event, ReservationOrdered):
                reservations.read(row.stream, row.event)
                compared.add(reference)
        states = {
            stream: replace(
                state, reservations={key: own for key, own in state.reservations.items() if key in compared}
            )
            for stream, (state, _) in cache.book(streams).entries().items()
        }
        return reservations.differences(states, {})

    def _confirm_returns(self, candidates: set[tuple[str, str]]) -> Iterator[Difference]:
        """A read can start or end within a transaction's events, so a read of a longer period must agree."""
        if candidates:
            returns = ReturnReconciler()
            for recorded in self._events(self.since - LONGEST_TRANSACTION):
                returns.read(recorded.stream, recorded.event)
            yield from (item for item in returns.differences() if (item.kind, item.subject) in candidates)

    def _events(self, since: datetime) -> Iterator[RecordedEvent]:
        log = LogReader(self.store, self.on_progress, on_damage=omit)
        return log.events(after=log.position_before(since))

    def _read_orders(self, order_ids: Iterable[str]) -> Iterator[RecordedEvent]:
        for batch in batches(sorted(order_ids), ORDERS_PER_READ):
            yield from chain.from_iterable(readable(self.store, batch, lambda _, events: events).values())


def _replay(ledger: StockReconciler, recorded: RecordedEvent) -> None:
    try:
        ledger.read(recorded.stream, recorded.event)
    except KeyError:
        omit(DamagedOrder(require_order_id(recorded.stream), "one of its events changes a parcel that does not exist"))


def _order_of(recorded: RecordedEvent) -> str | None:
    """Return the order that an event belongs to, or that a stock event names."""
    match event := recorded.event:
        case stocks.StockAllocated() | stocks.AllocationReleased() | stocks.StockShipped():
            return order_of_key(event.fulfillment_id)
        case stocks.StockBackordered() | stocks.BackorderWithdrawn():
            return event.order_id
        case _:
            return order_id_of(recorded.stream)
