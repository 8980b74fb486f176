"""A loss of goods, booked with all orders that go without them: the stock and these orders change together, or nothing does."""

from collections.abc import Mapping, Sequence
from contextlib import suppress

from orderwright.application.engine.batch import Batch, Store
from orderwright.application.engine.order_runner import LoadedOrder
from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.ports.store import AppendRequest, Meta
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused, VersionConflict
from orderwright.domain.process import Policy
from orderwright.domain.process.steps import Context, StockBook
from orderwright.domain.process.steps.stock_losses import is_spared, losers, short_pick

MOST_ORDERS = 1_000
"""In one transaction."""
TRIES = 10


class Loss:
    """A correction of one stock downwards."""

    def __init__(self, store: Store, policy: Policy, stream: str, adjust: stocks.Adjust) -> None:
        self._store = store
        self._policy = policy
        self._stream = stream
        self._adjust = adjust
        self._known: dict[str, LoadedOrder] = {}

    def book(self, meta: Meta) -> Sequence[AppendRequest]:
        """What was appended: a unit for each order, and the correction. Raises `CommandRefused` if it cannot be booked now."""
        for _ in range(TRIES - 1):
            with suppress(VersionConflict):
                return self._try(meta)
        return self._try(meta)

    def _try(self, meta: Meta) -> Sequence[AppendRequest]:
        """Raises `VersionConflict`, with nothing written, if somebody else was faster."""
        self._known.clear()
        memory = StockCache(self._store.stock, self._store.now)
        memory.read([self._stream])
        self._given_up(memory.book([self._stream])[self._stream])
        looked_at, before = list(self._known), memory.book([self._stream]).version(self._stream)
        with self._store.transaction() as transaction:
            book = memory.locked_book(transaction, [self._stream], beside=[f"command {meta.command_id}", *looked_at])
            given_up = self._given_up(book[self._stream])
            if len(self._known) > len(looked_at):  # others, whom nobody has locked
                raise VersionConflict(self._stream, expected=before, current=book.version(self._stream))
            units = self._units(book, given_up, meta)
            for verdict in transaction.append(units):
                if verdict.outcome != "appended":  # and nothing is written
                    raise VersionConflict(verdict.stream, expected=verdict.expected, current=verdict.current)
        return units

    def _given_up(self, stock: stocks.Stock) -> dict[str, int]:
        """By fulfillment. Whoever cannot give anything up now is passed over."""
        spared: set[str] = set()
        while True:
            found = losers(stock, self._adjust, spared)
            self._read({_place(one)[0] for one in found})
            fixed = {one for one in found if is_spared(self._known[_place(one)[0]].view, _place(one)[1])}
            if not fixed:
                return found
            spared |= fixed

    def _read(self, order_ids: set[str]) -> None:
        missing = sorted(order_ids - self._known.keys())
        if len(missing) + len(self._known) > MOST_ORDERS:
            raise CommandRefused(f"more than {MOST_ORDERS} orders lose their goods: book it in steps", field="quantity")
        self._known |= Batch(self._store, self._policy, ()).look_at(missing)

    def _units(self, book: StockBook, given_up: Mapping[str, int], meta: Meta) -> list[AppendRequest]:
        of_orders: dict[str, dict[int, int]] = {}
        for fulfillment_id, quantity in given_up.items():
            order_id, number = _place(fulfillment_id)
            of_orders.setdefault(order_id, {})[number] = quantity
        units = [self._unit(order_id, parcels, book, meta) for order_id, parcels in of_orders.items()]
        version = book.version(self._stream)
        events = stocks.decide(self._adjust, book[self._stream])
        book.apply(self._stream, events)
        written = [(self._stream, event) for event in events]
        return [*units, AppendRequest(lock=self._stream, expected={self._stream: version}, events=written, meta=meta)]

    def _unit(self, order_id: str, parcels: Mapping[int, int], book: StockBook, meta: Meta) -> AppendRequest:
        """What one order gives up, and what it wants because of that."""
        known = self._known[order_id]
        view, version = known.view, book.version(self._stream)
        context = Context(now=self._adjust.at, policy=self._policy, stock=book)
        sku = self._stream.partition("+")[2]
        written = []
        for number, quantity in parcels.items():
            for stream, events in short_pick(view, number, sku, quantity, self._adjust, context):
                written += [(stream, event) for event in events]
                if stream != self._stream:
                    view = processes.extend(view, stream, events)  # type: ignore[arg-type]
        after = LoadedOrder.of(view, self._policy)
        return AppendRequest(
            lock=order_id,
            expected={**known.view.versions, self._stream: version},
            events=written,
            meta=Meta(
                command_id=f"{meta.command_id} {order_id}",
                causation_id=meta.command_id,
                correlation_id=order_id,
                actor=meta.actor,
            ),
            wanted=sorted(want for key, want in after.wants.items() if key not in known.wants),
            dropped=sorted(known.wants.keys() - after.wants.keys()),
        )


def _place(fulfillment_id: str) -> tuple[str, int]:
    order_id, _, number = fulfillment_id.rpartition("+")
    return order_id, int(number)
