"""A batch: load what the orders of the inputs need, let the domain decide, append everything in one go.

Orders whose turn moves stock are decided under the locks of that stock, in a transaction that reads what is new, decides and appends;
so two workers that plan the same SKU follow each other instead of colliding. All others need no lock before the append. What is read is
kept (`known`, `stock`) and moved on by what was appended, so an order that stays with this worker is read once.

Much stock that is not known yet, or a transaction that came to nothing, makes the parts smaller: some orders go on at once, and no
part holds its locks for long.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Protocol

from orderwright.application.engine.order_runner import Inputs, LoadedOrder, Result, Rules, take_turn, view_of
from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.ports.store import AppendResult, EventStore, Holder, RecordedEvent, StockStore, Transaction
from orderwright.application.support.failpoints import reach
from orderwright.domain.process import Policy, steps
from orderwright.domain.process.routing import Warehouse
from orderwright.domain.process.runs import RunKey, Step
from orderwright.domain.process.steps import Context, StockBook

UNKNOWN_STOCKS = 200
WHOLE_BATCH = 10_000


class Store(EventStore, Protocol):
    """An event store with transactions, and a quick way to its stock."""

    @property
    def stock(self) -> StockStore: ...

    def transaction(self) -> AbstractContextManager[Transaction]: ...


@dataclass(slots=True)
class Batch:
    """Decides batches and remembers what it read."""

    store: Store
    policy: Policy
    warehouses: tuple[Warehouse, ...]
    known: dict[str, LoadedOrder] = field(default_factory=dict)
    stock: StockCache = field(init=False)
    _at_most: int = WHOLE_BATCH
    _just_read: frozenset[str] = frozenset()

    def __post_init__(self) -> None:
        self.stock = StockCache(self.store.stock, self.store.now)

    def take(self, inputs: Mapping[str, Inputs], rules: Rules) -> Iterator[list[tuple[Result, AppendResult]]]:
        """Decide and append, part by part: what was given out is committed, whatever happens to the next part.

        Raises `StoreUnavailable` (nothing is known of the orders not given out) and whatever a broken order raises.
        """
        new = [order_id for order_id in inputs if order_id not in self.known]
        self._load(new)
        self._just_read = frozenset(new)
        with_stock = {order_id: self._stock_of(order_id, some, rules) for order_id, some in inputs.items()}
        local = {order_id: some for order_id, some in inputs.items() if not with_stock[order_id]}
        moving = {order_id: some for order_id, some in inputs.items() if with_stock[order_id]}
        if local:
            yield self._append(self.store, local, rules, self._context(StockBook({})))
        while moving:
            part = self._part(moving, with_stock)
            yield self._take_with_stock(part, set().union(*(with_stock[order_id] for order_id in part)), rules)
            moving = {order_id: some for order_id, some in moving.items() if order_id not in part}

    def look_ahead(self, order_ids: Iterable[str]) -> None:
        """While these are being paid, have the stock at hand that they are planned with, so that the answer and the plan are one unit.

        Raises what is wrong with any of it. Then it is not at hand, and no answer waits for it.
        """
        streams: set[str] = set()
        for order_id in order_ids:
            if known := self.known.get(order_id):
                needed = steps.stock_to_begin(known.view, RunKey(order_id, Step.ALLOCATE), self.warehouses)
                streams |= {stream for stream in needed if stream not in self.stock}
            if len(streams) > UNKNOWN_STOCKS:
                break
        try:
            self.stock.read(streams)
        except Exception:
            self.stock.forget(streams)
            raise

    def forget(self, order_ids: Iterable[str]) -> None:
        """Read these orders anew when they are needed again."""
        for order_id in order_ids:
            self.known.pop(order_id, None)

    def forget_all(self) -> None:
        """Nothing that was read is certain any more: after an outage the database may have gone back in time."""
        self.known.clear()
        self.stock.clear()

    def look(self, order_id: str) -> LoadedOrder:
        """One order as it is now."""
        return self.look_at([order_id])[order_id]

    def look_at(self, order_ids: Sequence[str]) -> dict[str, LoadedOrder]:
        """Some orders as they are now."""
        self.forget(order_ids)
        self._load(order_ids)
        return {order_id: self.known[order_id] for order_id in order_ids}

    def _load(self, order_ids: Sequence[str]) -> None:
        if not order_ids:
            return
        reach("before_load")
        events: dict[str, list[RecordedEvent]] = defaultdict(list)
        for recorded in self.store.read_orders(order_ids):
            events[_order_of(recorded.stream)].append(recorded)
        for order_id in order_ids:
            self.known[order_id] = LoadedOrder.of(view_of(order_id, events[order_id]), self.policy)

    def _stock_of(self, order_id: str, inputs: Inputs, rules: Rules) -> set[str]:
        """What must be at hand, and what spares the order a unit: a payment's answer and the plan after it are one, if the stock is known.

        If it is not, the answer does not wait for it.
        """
        view = self.known[order_id].view
        needed: set[str] = set()
        for run in inputs.begin:
            needed |= steps.stock_to_begin(view, run.key, self.warehouses)
        for run, answer in inputs.answers:
            if not isinstance(answer, Exception):
                needed |= steps.stock_to_conclude(view, run.key)
                if run.key.step is Step.AUTHORIZE and rules.carry and Step.ALLOCATE in rules.steps:
                    planned = steps.stock_to_begin(view, run.key._replace(step=Step.ALLOCATE), self.warehouses)
                    needed |= planned if all(stream in self.stock for stream in planned) else set()
        return needed

    def _part(self, moving: Mapping[str, Inputs], with_stock: Mapping[str, set[str]]) -> dict[str, Inputs]:
        """The first orders, as many as may be decided at once: all, in a worker that knows its stock."""
        part: dict[str, Inputs] = {}
        unknown: set[str] = set()
        for order_id, some in moving.items():
            unknown |= {stream for stream in with_stock[order_id] if stream not in self.stock}
            if part and (len(unknown) > UNKNOWN_STOCKS or len(part) >= self._at_most):
                break
            part[order_id] = some
        return part

    def _take_with_stock(
        self, inputs: Mapping[str, Inputs], streams: set[str], rules: Rules
    ) -> list[tuple[Result, AppendResult]]:
        self.stock.read(streams)
        try:
            with self.store.transaction() as transaction:
                book = self.stock.locked_book(transaction, streams, beside=inputs)
                reach("in_stock_transaction")
                outcome = self._append(transaction, inputs, rules, self._context(book))
                reach("before_stock_commit")
        except BaseException:
            self.stock.forget(streams)
            self._at_most = max(1, len(inputs) // 2)
            raise
        for result, verdict in outcome:
            if verdict.outcome != "appended":  # what it wrote to, only refused ones wrote to
                self.stock.forget(result.unit.expected)
        self.stock.settle(streams)
        self._at_most = min(2 * self._at_most, WHOLE_BATCH)
        return outcome

    def _context(self, book: StockBook) -> Context:
        return Context(now=self.store.now(), policy=self.policy, warehouses=self.warehouses, stock=book)

    def _append(
        self, store: EventStore | Transaction, inputs: Mapping[str, Inputs], rules: Rules, context: Context
    ) -> list[tuple[Result, AppendResult]]:
        results = [take_turn(self.known[order_id], some, context, rules) for order_id, some in inputs.items()]
        reach("before_append")
        verdicts = self._verdicts(store, results, rules.holder)
        for result, verdict in zip(results, verdicts, strict=True):
            order_id = result.unit.lock
            if verdict.outcome == "appended":
                self.known[order_id] = result.known
            else:
                self.known.pop(order_id, None)
        return list(zip(results, verdicts, strict=True))

    def _verdicts(
        self, store: EventStore | Transaction, results: Sequence[Result], holder: Holder
    ) -> Sequence[AppendResult]:
        """Append what changes something. An order that was read after its run was claimed needs no second look before the call."""
        idle = [result.unit.lock in self._just_read and result.unit.is_idle() for result in results]
        units = [result.unit for result, is_idle in zip(results, idle, strict=True) if not is_idle]
        verdicts = iter(store.append(units, holder=holder) if units else ())
        return [AppendResult(outcome="appended") if is_idle else next(verdicts) for is_idle in idle]


def _order_of(stream: str) -> str:
    return stream.partition("-")[2].partition("+")[0]
