"""Process a batch of orders: load each order, run its next pipeline steps, then store all new events together.

A worker changes a SKU's stock in one transaction: the worker locks the SKU, reads the latest stock events and appends
new events. If two workers allocate the same SKU, the second worker waits for the lock, so their writes do not conflict.
An order that changes no stock needs no stock lock. The worker caches orders and stock to avoid reading them again.

The worker splits a batch if it must load many uncached SKUs or if a transaction has failed. With smaller batches, the
first orders finish sooner, and the worker releases its locks sooner.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import date
from typing import Protocol

from msgspec.structs import replace

from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.engine.job_queue_repair import read_histories
from orderwright.application.engine.order_runner import (
    AdvanceResult,
    Inputs,
    LoadedOrder,
    RunnerOptions,
    advance_order,
    view_of,
)
from orderwright.application.engine.promise_reader import PromiseReader
from orderwright.application.engine.replacement_order_holds import hold_requests, read_replacements
from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.ports.store import (
    AppendResult,
    EventStore,
    LeaseOwner,
    StockStore,
    StockTransaction,
    Transaction,
)
from orderwright.domain.outside import LostCalls, ParcelAccepted, ParcelStatus
from orderwright.domain.process import OrderView, Policy, steps
from orderwright.domain.process.core.context import at_all_warehouses
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.restore import Restore
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.custom_steps.progress import blocks
from orderwright.domain.process.orders.notifications import needs_promise_date
from orderwright.domain.process.recovery.check import stock_to_record
from orderwright.domain.process.steps import Context, StockBook
from orderwright.domain.process.stock.allocation import backordered_stock
from orderwright.domain.process.stock.promise_dates import PromiseRules
from orderwright.domain.streams import category_of, stock_stream, warehouse_and_sku

MAX_UNCACHED_STREAMS = 200
MAX_PART_SIZE = 10_000


class TransactionalStore(EventStore, Protocol):
    """An event store with transactions and fast stock reads."""

    @property
    def stock(self) -> StockStore: ...

    def transaction(self) -> AbstractContextManager[StockTransaction]: ...


@dataclass(slots=True)
class BatchProcessor:
    """Process batches of orders, caching the orders and stock that they load."""

    store: TransactionalStore
    policy: Policy
    warehouses: tuple[Warehouse, ...]
    latest_restore: Callable[[], Restore | None] = lambda: None
    orders: dict[str, LoadedOrder] = field(default_factory=dict)
    stock: StockCache = field(init=False)
    _max_part_size: int = MAX_PART_SIZE
    _just_read: frozenset[str] = frozenset()
    _restore: Restore | None = None
    _promises: PromiseReader = field(init=False)
    _expected_on: Mapping[str, date | None] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.stock = StockCache(self.store.stock, self.store.now)
        rules = PromiseRules(
            warehouses=tuple(item.id for item in self.warehouses if not self.policy.setup_of(item.id).untracked),
            has_warehouse_rule=self.policy.warehouse_rule is not None,
            backorder_wait=self.policy.backorder_wait,
            zone=self.policy.zone,
        )
        self._promises = PromiseReader(self.store, self.store.stock, rules)

    def process(
        self, inputs: Mapping[str, Inputs], options: RunnerOptions
    ) -> Iterator[list[tuple[AdvanceResult, AppendResult]]]:
        """Process the inputs and yield the results of each part after it has been committed.

        Raise `StoreUnavailable` if the database fails; the outcome of orders not yet yielded is then unknown.
        Errors from a corrupt order propagate.
        """
        new = [order_id for order_id in inputs if order_id not in self.orders]
        self._load(new)
        self._just_read, self._restore = frozenset(new), self.latest_restore()
        self._expected_on = self._dates_for_delay_emails(inputs)
        stock_streams = {
            order_id: self._required_stock(order_id, order_inputs, options) for order_id, order_inputs in inputs.items()
        }
        originals = {
            order_id: order_inputs
            for order_id, order_inputs in inputs.items()
            if self.orders[order_id].view.returns.by_number and self._may_hold_replacements(order_id, order_inputs)
        }
        for order_id, order_inputs in originals.items():  # separately, because the batch may contain a replacement
            replacements = read_replacements(self.store, self.orders[order_id].view)
            reserved = set().union(*map(backordered_stock, replacements.values()))
            streams = stock_streams[order_id] | at_all_warehouses(reserved, [item.id for item in self.warehouses])
            yield self._process_with_stock({order_id: order_inputs}, streams, options, replacements)
            inputs = {other: other_inputs for other, other_inputs in inputs.items() if other != order_id}
        without_stock = {
            order_id: order_inputs for order_id, order_inputs in inputs.items() if not stock_streams[order_id]
        }
        pending = {order_id: order_inputs for order_id, order_inputs in inputs.items() if stock_streams[order_id]}
        if without_stock:
            yield self._append(self.store, without_stock, options, self._context(StockBook({})))
        while pending:
            part = self._next_part(pending, stock_streams)
            yield self._process_with_stock(part, set().union(*(stock_streams[order_id] for order_id in part)), options)
            pending = {order_id: order_inputs for order_id, order_inputs in pending.items() if order_id not in part}

    def prefetch_stock(self, order_ids: Iterable[str]) -> None:
        """Prefetch the stock of orders awaiting authorization, so that authorization and allocation share one append.

        If the read fails, evict that stock and re-raise. The authorization is then recorded without waiting for it.
        """
        streams: set[str] = set()
        for order_id in order_ids:
            if loaded := self.orders.get(order_id):
                needed = steps.stock_to_begin(loaded.view, JobKey(order_id, Step.ALLOCATE), self.warehouses)
                streams |= {stream for stream in needed if stream not in self.stock}
            if len(streams) > MAX_UNCACHED_STREAMS:
                break
        try:
            self.stock.read(streams)
        except Exception:
            self.stock.evict(streams)
            raise

    def evict(self, order_ids: Iterable[str]) -> None:
        """Evict these orders from the cache."""
        for order_id in order_ids:
            self.orders.pop(order_id, None)

    def clear_caches(self) -> None:
        """Clear the caches. Required after an outage, because a failover may have lost recent commits."""
        self.orders.clear()
        self.stock.clear()

    def _load(self, order_ids: Sequence[str]) -> None:
        if not order_ids:
            return
        reach("before_load")
        for order_id, events in read_histories(self.store, order_ids).items():
            traceparent = next((item.meta.traceparent for item in events if category_of(item.stream) == "order"), "")
            self.orders[order_id] = LoadedOrder.of(view_of(order_id, events), self.policy, traceparent)

    def _dates_for_delay_emails(self, inputs: Mapping[str, Inputs]) -> dict[str, date | None]:
        jobs = [
            job
            for order_id, order_inputs in inputs.items()
            for job in order_inputs.to_start
            if needs_promise_date(self.orders[order_id].view, job.key)
        ]
        promises = self._promises.promises([self.orders[job.key.order_id].view for job in jobs]) if jobs else ()
        # An earlier release may have made the first attempt, which had no date and recorded nothing.
        return {
            job.key.order_id: promise.expected_on if job.attempts <= 1 else None
            for job, promise in zip(jobs, promises, strict=True)
        }

    def _may_hold_replacements(self, order_id: str, inputs: Inputs) -> bool:
        synced = any(job.key.step is Step.SYNC for job, _ in inputs.responses)
        delivered = any(
            isinstance(answer, ParcelStatus) and answer.status == "delivered" for _, answer in inputs.responses
        )
        return (synced or delivered) and bool(self.orders[order_id].view.returns.replacement_ids())

    def _required_stock(self, order_id: str, inputs: Inputs, options: RunnerOptions) -> set[str]:
        """Return the stock streams to lock for this order.

        For the last response before allocation, include the stock to allocate only if it is cached. That saves an
        append without delaying the response. Units that a step frees can serve an order that waits at any warehouse.
        """
        view = self.orders[order_id].view
        needed: set[str] = set()
        for job in inputs.to_start:
            needed |= steps.stock_to_begin(view, job.key, self.warehouses)
        for job, response in inputs.responses:
            if isinstance(response, LostCalls):
                needed |= stock_to_record(view, response, self.warehouses)
            elif not isinstance(response, Exception):
                needed |= steps.stock_to_conclude(view, job.key)
                if _precedes_allocation(view, job.key) and options.carry and Step.ALLOCATE in options.steps:
                    planned = steps.stock_to_begin(view, job.key._replace(step=Step.ALLOCATE), self.warehouses)
                    needed |= planned if all(stream in self.stock for stream in planned) else set()
        if needed or not view.order.waits():  # the step may reduce a parcel, or resume paused backorders
            needed |= backordered_stock(view)
        only_ships = not inputs.to_start and all(isinstance(answer, ParcelAccepted) for _, answer in inputs.responses)
        if only_ships or not needed or len(self.warehouses) == 1:
            return needed
        return at_all_warehouses(needed, [warehouse.id for warehouse in self.warehouses])

    def _next_part(self, pending: Mapping[str, Inputs], stock_streams: Mapping[str, set[str]]) -> dict[str, Inputs]:
        """Return as many leading orders as fit in one transaction. With a warm cache, that is normally all of them."""
        part: dict[str, Inputs] = {}
        uncached: set[str] = set()
        for order_id, order_inputs in pending.items():
            uncached |= {stream for stream in stock_streams[order_id] if stream not in self.stock}
            if part and (len(uncached) > MAX_UNCACHED_STREAMS or len(part) >= self._max_part_size):
                break
            part[order_id] = order_inputs
        return part

    def _process_with_stock(
        self,
        inputs: Mapping[str, Inputs],
        streams: set[str],
        options: RunnerOptions,
        replacements: Mapping[str, OrderView] | None = None,
    ) -> list[tuple[AdvanceResult, AppendResult]]:
        self.stock.read(streams)
        if parts := self._bundle_parts(streams) - streams:
            self.stock.read(parts)
            streams = streams | parts
        try:
            with self.store.transaction() as transaction:
                book = self.stock.locked_book(transaction, streams, extra_locks=[*inputs, *(replacements or ())])
                reach("in_stock_transaction")
                outcome = self._append(transaction, inputs, options, self._context(book), replacements)
                reach("before_stock_commit")
        except BaseException:
            self.stock.evict(streams)
            self._max_part_size = max(1, len(inputs) // 2)
            raise
        for result, append_result in outcome:
            if append_result.outcome != "appended":  # the cached stock includes changes that were rejected
                self.stock.evict(streams if replacements else result.append_request.expected)
        self.stock.mark_committed(streams)
        self._max_part_size = min(2 * self._max_part_size, MAX_PART_SIZE)
        return outcome

    def _bundle_parts(self, streams: set[str]) -> set[str]:
        """Return the streams that decide at which warehouse the waiting bundles reserve their units in `streams`."""
        if len(self.warehouses) < 2:
            return set()
        book, warehouses = self.stock.book(streams), [warehouse.id for warehouse in self.warehouses]
        awaited = {warehouse_and_sku(stream)[1] for stream in streams if book[stream].backordered}
        skus = {part for sku in awaited for part in book.bundled_with(sku, warehouses)}
        return {stock_stream(warehouse, sku) for warehouse in warehouses for sku in skus}

    def _context(self, book: StockBook) -> Context:
        return Context(
            now=self.store.now(),
            policy=self.policy,
            warehouses=self.warehouses,
            stock=book,
            restore=self._restore,
            expected_on=self._expected_on,
        )

    def _append(
        self,
        store: EventStore | Transaction,
        inputs: Mapping[str, Inputs],
        options: RunnerOptions,
        context: Context,
        replacements: Mapping[str, OrderView] | None = None,
    ) -> list[tuple[AdvanceResult, AppendResult]]:
        """Advance the orders and append their events. With `replacements`, `inputs` has only their original order."""
        results = [
            advance_order(self.orders[order_id], order_inputs, context, options)
            for order_id, order_inputs in inputs.items()
        ]
        reach("before_append")
        if replacements and (
            holds := hold_requests(self.orders[next(iter(inputs))].view, results[0], replacements, context)
        ):
            append_results = store.append([results[0].append_request, *holds], holder=options.owner)[:1]
            due = [(job.key.step, hold.lock) for hold in holds for job in hold.new_jobs if job.due is None]
            due += [(Step.ALLOCATE, order_id) for hold in holds for order_id in hold.due_now]
            results = [replace(results[0], wake_ups=(*results[0].wake_ups, *due))]
        else:
            append_results = self._append_changes(store, results, options.owner)
        for result, append_result in zip(results, append_results, strict=True):
            order_id = result.append_request.lock
            if append_result.outcome == "appended":
                self.orders[order_id] = result.order
            else:
                self.orders.pop(order_id, None)
        return list(zip(results, append_results, strict=True))

    def _append_changes(
        self, store: EventStore | Transaction, results: Sequence[AdvanceResult], owner: LeaseOwner
    ) -> Sequence[AppendResult]:
        """Append the results. Skip no-op requests of orders loaded after their claim, which need no version check."""
        idle = [result.append_request.lock in self._just_read and result.append_request.is_noop() for result in results]
        requests = [result.append_request for result, is_idle in zip(results, idle, strict=True) if not is_idle]
        append_results = iter(store.append(requests, holder=owner) if requests else ())
        return [AppendResult(outcome="appended") if is_idle else next(append_results) for is_idle in idle]


def _precedes_allocation(view: OrderView, job: JobKey) -> bool:
    """Return whether stock allocation normally follows the job's response."""
    if job.step is Step.CUSTOM:
        return not job.part and not view.order.plans and view.payment.authorized is not None
    return job.step is Step.AUTHORIZE and not blocks(view, "allocate")
