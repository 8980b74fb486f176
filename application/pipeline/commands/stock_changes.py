"""Add or write off stock for several SKUs in one transaction.

Workers never see a partial update. A `StockPlan` lists one command's changes. If `needs_orders` is true for it,
`StockLoss` stores it and also updates the orders to which the stock was allocated. `StockAddition` stores all other
plans, including write-offs that affect no parcel. Both call `check` before they write, so that the caller can refuse.

A `StockBook` holds the stock of some streams in memory, with the changes that are not committed yet.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import NamedTuple, cast

from msgspec.structs import replace

from orderwright.application.pipeline.bundles.stock import refuse_bundle_stock
from orderwright.application.pipeline.commands.command import Transition
from orderwright.application.pipeline.commands.event_writer import append, request_for
from orderwright.application.pipeline.commands.result import IncomingChange
from orderwright.application.pipeline.commands.stock_command import StockPlan
from orderwright.application.pipeline.engine.batch_processor import TransactionalStore
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.order_views import read_views
from orderwright.application.pipeline.ports.bundles import BundleStore
from orderwright.application.pipeline.ports.store import AppendRequest, Meta, Transaction
from orderwright.application.support.concurrency.batches import batches
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused, VersionConflict, reason_text
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView, Policy, stock_stream
from orderwright.domain.process.core.context import Changes, StockBook, after, at_all_warehouses
from orderwright.domain.process.steps import Context
from orderwright.domain.process.stock import stock_losses as losses
from orderwright.domain.process.stock.backorders import claimed_stock, update_claims
from orderwright.domain.streams import fulfillment_number, split_fulfillment_id, warehouse_and_sku

MAX_ORDERS = 1_000  # per transaction
PAGE_SIZE = 100


class Booking(NamedTuple):
    """The append requests of a stock command, and the IDs of the orders that need a new stock allocation."""

    requests: Sequence[AppendRequest]
    orders: Sequence[str]
    notices: Sequence[str] = ()
    incoming: Sequence[IncomingChange] = ()


@dataclass(frozen=True, slots=True)
class StockAddition:
    """One attempt to store changes that take no units from orders. Backordered orders get the stock after `delay`."""

    store: TransactionalStore
    warehouses: Sequence[str]
    plans: Sequence[tuple[StockPlan, Meta]]
    delay: timedelta

    def book(self, cache: StockCache, check: Callable[[Booking], None], *, dry_run: bool) -> Booking:
        """Lock the stock and append one request per plan. Nothing is appended after an error, also one from `check`."""
        changed = {stream for plan, _ in self.plans for stream, _ in plan.changes}
        streams = at_all_warehouses(changed, self.warehouses)
        cache.read([stream for stream in streams if stream not in cache])
        if dry_run or not streams:
            booking = self._decide(cache.book(streams), streams, self.store.bundles)
            check(booking)
            return booking
        with self.store.transaction() as transaction:
            book = cache.locked_book(transaction, streams, [f"command {meta.command_id}" for _, meta in self.plans])
            _require_current(transaction, book, [plan for plan, _ in self.plans])
            booking = self._decide(book, streams, transaction.bundles)
            check(booking)
            if booking.requests:
                append(transaction, booking.requests)
            if self.delay and booking.orders:
                transaction.reschedule_allocations(booking.orders, self.delay)
            reach("before_stock_commit")
        return booking

    def _decide(self, book: StockBook, streams: Collection[str], bundles: BundleStore) -> Booking:
        """Apply the plans to `book`. Return their requests, and the backordered orders that can now get more units."""
        before_plans = book.savepoint()
        requests = []
        incoming: list[IncomingChange] = []
        for plan, meta in self.plans:
            before = {stream: book[stream] for stream, _ in plan.changes}
            expected = {stream: book.version(stream) for stream in before}
            events = self._apply_or_refuse(plan, book)
            if not events:
                continue
            first_stream, _ = events[0]
            requests.append(AppendRequest(lock=first_stream, expected=expected, events=events, meta=meta))
            for stream, old in before.items():
                incoming += _incoming_changes(stream, old, book[stream])
        refuse_bundle_stock(bundles, book, streams, [event for request in requests for event in request.events])
        orders = book.newly_fillable_orders(before_plans)
        if orders and not self.delay:
            requests[-1] = replace(requests[-1], due_now=orders)
        return Booking(requests, orders, [plan.notice for plan, _ in self.plans], incoming)

    def _apply_or_refuse(self, plan: StockPlan, book: StockBook) -> list[tuple[str, stocks.StockEvent]]:
        """Apply a plan. If it is one of several, a refusal says which SKU and warehouse it concerns."""
        try:
            return _apply(plan, book)
        except CommandRefused as error:
            if len(self.plans) == 1:
                raise
            warehouse, sku = warehouse_and_sku(plan.changes[0][0])
            refusal = CommandRefused(reason_text(error), field=f"{decode_id(sku)} at {warehouse}")
            refusal.code = error.code
            raise refusal from None


def needs_orders(plan: StockPlan, book: StockBook) -> bool:
    """Return whether the plan is a write-off that takes units from parcels, or that may have missed packed ones.

    A count of the shelves misses the units in packed parcels, so writing them off would deduct them twice.
    """
    match plan.changes:
        case [(stream, stocks.Adjust(quantity=quantity)), *_] if quantity < 0:
            stock = book[stream]
            has_uncounted_parcel = any(name not in plan.counted_parcels for name in stock.allocations)
            return -quantity > stock.unallocated() or has_uncounted_parcel
        case _:
            return False


def _apply(plan: StockPlan, book: StockBook) -> list[tuple[str, stocks.StockEvent]]:
    events = []
    for stream, change in plan.changes:
        decided = stocks.decide(change, book[stream])
        book.apply(stream, decided)
        events += [(stream, event) for event in decided]
    return events


def _require_current(transaction: Transaction, book: StockBook, plans: Iterable[StockPlan]) -> None:
    """Raise `VersionConflict` if someone has received, counted or corrected the stock since the plans were made."""
    versions = {stream: version for plan in plans for stream, version in plan.based_on.items() if plan.changes}
    changed = {stream: version for stream, version in versions.items() if version != book.version(stream)}
    for row in transaction.read(changed) if changed else ():
        if isinstance(row.event, stocks.BookingEvent):
            raise VersionConflict(row.stream, expected=changed[row.stream], current=row.version)


def _incoming_changes(stream: str, before: stocks.Stock, after: stocks.Stock) -> Iterator[IncomingChange]:
    """Yield the new state of each expected delivery that has changed."""
    if before.incoming is after.incoming:  # the ledger replaces this mapping on every change
        return
    warehouse, sku = warehouse_and_sku(stream)
    for name in sorted({*before.incoming, *after.incoming}):
        delivery = after.incoming.get(name)
        if delivery != before.incoming.get(name):
            outstanding = delivery.outstanding if delivery else 0
            day = delivery.expected_on if delivery else None
            yield IncomingChange(
                warehouse=warehouse, sku=decode_id(sku), delivery=name, outstanding=outstanding, expected_on=day
            )


class _Impact(NamedTuple):
    """A write-off's effect on parcels, by their IDs: the units that each loses, and one that a count may have missed."""

    lost: Mapping[str, int]
    missed: str | None

    def parcels(self) -> list[str]:
        return list(dict.fromkeys([*self.lost, *filter(None, [self.missed])]))


class StockLoss:
    """One attempt to store a plan that starts with a negative stock adjustment."""

    def __init__(self, store: TransactionalStore, policy: Policy, warehouses: Sequence[str], plan: StockPlan) -> None:
        self._warehouses = warehouses
        self._store = store
        self._policy = policy
        self._stock_plan = plan
        self._stream, adjust = plan.changes[0]
        self._adjust = cast("stocks.Adjust", adjust)
        self._views: dict[str, OrderView] = {}

    def book(self, cache: StockCache, meta: Meta, check: Callable[[Booking], None], *, dry_run: bool) -> Booking:
        """Append and return a request per affected order and one for the stock. An error leaves nothing written.

        The impact is found twice: without locks, to learn which orders and streams to lock, and then under those locks.
        """
        unlocked = cache.book([self._stream])
        impact = self._find_impact(unlocked[self._stream])
        version = unlocked.version(self._stream)
        order_ids = _order_ids(impact.parcels())
        streams = self._streams(impact.lost)
        if impact.lost:
            streams = sorted(at_all_warehouses(streams, self._warehouses))  # orders may wait at any of them
            cache.read(streams)
        with self._store.transaction() as transaction:
            book = cache.locked_book(transaction, streams, extra_locks=[f"command {meta.command_id}", *order_ids])
            _require_current(transaction, book, [self._stock_plan])
            impact = self._find_impact(book[self._stream])
            has_order_locks = set(_order_ids(impact.parcels())) <= set(order_ids)
            has_locks = has_order_locks and set(self._streams(impact.lost)) <= set(streams)
            if not has_locks:
                raise VersionConflict(self._stream, expected=version, current=book.version(self._stream))
            booking = Booking(self._requests(book, impact, meta), _order_ids(impact.lost), [self._stock_plan.notice])
            check(booking)
            if not dry_run:
                append(transaction, booking.requests)
        return booking

    def _find_impact(self, stock: stocks.Stock) -> _Impact:
        """Choose the parcels that lose units: least progress first, then newest first.

        `PLANNED` is the least progress, so no older order needs to be read once such parcels cover the shortage.
        """
        uncovered = losses.shortage_of(stock, self._adjust)
        progress: dict[str, losses.Progress] = {}
        for page in batches(reversed(list(stock.allocations)), PAGE_SIZE):
            if uncovered <= 0:
                break
            progress |= self._progress(page)
            uncovered -= sum(stock.allocations[name] for name in page if progress[name] is losses.Progress.PLANNED)
        lost = losses.allocations_to_remove(stock, self._adjust, progress)
        if len(_order_ids(lost)) > MAX_ORDERS:
            raise CommandRefused(
                f"this stock reduction affects more than {MAX_ORDERS} orders: split it into smaller stock adjustments",
                field="quantity",
            )
        return _Impact(lost, self._missed_parcel(stock, lost))

    def _missed_parcel(self, stock: stocks.Stock, lost: Mapping[str, int]) -> str | None:
        """Read orders until one has a parcel that a count may have missed. Staff usually pack the oldest first."""
        uncounted = [name for name in stock.allocations if name not in self._stock_plan.counted_parcels]
        for page in batches(uncounted, PAGE_SIZE):
            if missed := losses.parcel_missed_by_count(stock, self._adjust, self._progress(page), lost):
                return missed
        return None

    def _streams(self, lost: Mapping[str, int]) -> list[str]:
        """Return the stream of the loss, and those of the other components of the bundles that become incomplete."""
        warehouse, sku = warehouse_and_sku(self._stream)
        skus = {sku}
        for name, quantity in lost.items():
            order_id, number = split_fulfillment_id(name)
            _, rest_of_bundles = losses.units_to_remove(self._views[order_id], number, sku, quantity)
            skus |= {units.sku for units in rest_of_bundles}
        return sorted(stock_stream(warehouse, name) for name in skus)

    def _progress(self, parcels: Sequence[str]) -> dict[str, losses.Progress]:
        """Return how far each parcel has come. This also reads its order into `_views`, unless it is already there."""
        if unread := [order_id for order_id in _order_ids(parcels) if order_id not in self._views]:
            self._views |= {view.order_id: view for view in read_views(self._store, unread)}
        owners = {name: split_fulfillment_id(name) for name in parcels}
        return {name: losses.progress_of(self._views[order_id], number) for name, (order_id, number) in owners.items()}

    def _requests(self, book: StockBook, impact: _Impact, meta: Meta) -> list[AppendRequest]:
        """Return a request for each affected order, and then that of the write-off, which needs their units."""
        by_order: dict[str, list[str]] = {}
        for name in impact.parcels():
            by_order.setdefault(split_fulfillment_id(name)[0], []).append(name)
        requests = [self._order_request(self._views[key], names, impact, book, meta) for key, names in by_order.items()]
        expected = {self._stream: book.version(self._stream)}
        events = _apply(self._stock_plan, book)
        # Other orders can use the remaining components of the bundles that become incomplete.
        releases_components = len(self._streams(impact.lost)) > 1
        waiting = book.newly_fillable_orders(mark=0) if releases_components else ()
        stock = AppendRequest(lock=self._stream, expected=expected, events=events, meta=meta, due_now=waiting)
        return [*(request for request in requests if request.events), stock]

    def _order_request(
        self, view: OrderView, parcels: Sequence[str], impact: _Impact, book: StockBook, meta: Meta
    ) -> AppendRequest:
        """Build the request that takes the lost units from one order's parcels, and asks to check a missed parcel."""
        streams = self._streams({name: impact.lost[name] for name in parcels if name in impact.lost})
        streams = [stream for stream in {*streams, *claimed_stock(view)} if stream in book]
        versions = {stream: book.version(stream) for stream in streams}
        _, sku = warehouse_and_sku(self._stream)
        context = Context(now=self._adjust.at, policy=self._policy, stock=book)
        changes: Changes = ()
        for name in parcels:
            number = fulfillment_number(name)
            if name in impact.lost:
                quantity = impact.lost[name]
                changes += losses.short_pick(after(view, changes), number, sku, quantity, self._adjust, context)
            if name == impact.missed:
                changes += losses.request_count_check(after(view, changes), number, sku, self._adjust, context)
        changes += update_claims(view, after(view, changes), context)
        meta = replace(meta, command_id=f"{meta.command_id} {view.order_id}", correlation_id=view.order_id)
        return request_for(Transition.of(view, changes), self._policy, meta, versions)


def _order_ids(parcels: Iterable[str]) -> list[str]:
    return sorted({split_fulfillment_id(name)[0] for name in parcels})
