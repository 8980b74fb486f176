"""Store the changes of stock reservations, and end those whose time has passed.

All checkouts of a flash sale need the lock of the same stock stream. The concurrent changes of one process therefore share
a transaction, in which each is decided in turn and can be refused alone.
"""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple
from uuid import uuid4

from orderwright.application.pipeline.commands.event_writer import append, wake_ups_for
from orderwright.application.pipeline.commands.result import (
    CommandResult,
    Effect,
    KeyConflict,
    Status,
    StockChange,
    require_effect,
)
from orderwright.application.pipeline.commands.stock_handler import stock_changes
from orderwright.application.pipeline.engine.batch_processor import TransactionalStore
from orderwright.application.pipeline.engine.stock_cache import StockCache, StockCachePool
from orderwright.application.pipeline.engine.wakeups import SendWakeUps
from orderwright.application.pipeline.ports.store import NO_STREAM, AppendRequest, Meta, RecordedEvent, Transaction
from orderwright.application.support.concurrency.call_batching import CallBatcher
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import CommandRefused, Poison, VersionConflict
from orderwright.domain.id_encoding import decode_id, encode_id, validate_id
from orderwright.domain.process import Policy
from orderwright.domain.process.core.context import Context, StockBook, at_all_warehouses
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.stock import reservations
from orderwright.domain.process.stock.reservations import Consume, Expire, Goods, Release, ReservationChange, Reserve
from orderwright.domain.reservation import ReservationEvent, ReservationPlaced
from orderwright.domain.stock import StockReservationChanged
from orderwright.domain.streams import reservation_stream, stock_stream, warehouse_and_sku

log = get_logger()

EXPIRIES_PER_COMMIT = 100


class _Call(NamedTuple):
    change: ReservationChange
    expect: Effect | None = None
    key: str = ""

    def command_id(self) -> str:
        """Scope the key to the operation and the reservation. Without a key the ID is random."""
        operation = type(self.change).__name__.lower()
        return f"reservation:{self.change.reservation}:{operation}:{encode_id(self.key) or uuid4()}"


class _Decision(NamedTuple):
    outcome: CommandResult | CommandRefused
    request: AppendRequest | None = None


class ReservationHandler:
    """Thread-safe. It keeps the stock between calls, so a process should have only one."""

    def __init__(self, store: TransactionalStore, policy: Policy, warehouses: Sequence[str]) -> None:
        self._store = store
        self._policy = policy
        self._warehouses = warehouses
        self._caches = StockCachePool(store.stock, store.now)
        self._commit_with_others = CallBatcher(self._commit)
        self._damaged: set[str] = set()  # due references that must not delay the others

    def execute(
        self, change: ReservationChange, expect: Effect | None, *, key: str = "", dry_run: bool
    ) -> tuple[CommandResult, Sequence[AppendRequest]]:
        """Return the result and the requests that were appended. Raises `CommandRefused` and `VersionConflict`."""
        call = _Call(change, expect, key and validate_id(key))
        outcome, request = self._preview(call) if dry_run else self._commit_with_others(call)
        if isinstance(outcome, CommandRefused):
            raise outcome
        return outcome, [request] if request and not dry_run else []

    def expire(self, send_wakeups: SendWakeUps) -> int:
        """End some of the reservations whose time has passed. Return 0 if another call would end no more."""
        found = self._store.stock.reservations.open(EXPIRIES_PER_COMMIT + len(self._damaged), only_due=True)
        due = [reference for reference in found if reference not in self._damaged][:EXPIRIES_PER_COMMIT]
        if not due:
            self._damaged.clear()  # they may be repaired by the next call
            return 0
        with suppress(Poison, VersionConflict):  # the loop below skips the cause
            return self._expire(due, send_wakeups)
        count = 0
        for reference in due:
            try:
                count += self._expire([reference], send_wakeups)
            except VersionConflict:  # another process has just changed it
                count += 1
            except Poison as error:
                log.error("a reservation cannot expire", reason=str(error), throttle=True)  # noqa: TRY400
                self._damaged.add(reference)
                count += 1
        return count

    def _expire(self, references: Sequence[str], send_wakeups: SendWakeUps) -> int:
        decisions = self._commit([_Call(Expire(reservation=reference)) for reference in references])
        requests = [request for _, request in decisions if request]
        if wake_ups := wake_ups_for(requests):
            send_wakeups(wake_ups)
        unchanged = [reference for reference, (_, request) in zip(references, decisions, strict=True) if not request]
        return len(requests) + (self._store.stock.reservations.repair(unchanged) if unchanged else 0)

    def _preview(self, call: _Call) -> _Decision:
        cache = StockCache(self._store.stock, self._store.now, save_snapshots=False)
        latest, goods, streams = self._read([call], cache)
        return self._decide_all([call], goods, latest, self._recorded([call]), cache.book(streams))[0]

    def _commit(self, calls: Sequence[_Call]) -> list[_Decision]:
        with self._caches.borrow() as cache:
            latest, goods, streams = self._read(calls, cache)
            recorded = self._recorded(calls)  # after `latest`, so that a concurrent use of a key is a version conflict
            own_streams = {reservation_stream(call.change.reservation) for call in calls}
            with self._store.transaction() as transaction:
                book = cache.locked_book(transaction, streams, own_streams)
                decisions = self._decide_all(calls, goods, latest, recorded, book)
                if any(isinstance(outcome, CommandRefused) for outcome, _ in decisions):
                    _require_current(transaction, latest.values())  # an append checks that itself
                if requests := [request for _, request in decisions if request]:
                    append(transaction, requests)
            cache.mark_committed(streams)
        return decisions

    def _read(
        self, calls: Sequence[_Call], cache: StockCache
    ) -> tuple[Mapping[str, RecordedEvent], list[Goods], set[str]]:
        """Return the reservations' last events, each call's goods, and the stock streams, which `cache` then has."""
        changes = [call.change for call in calls]
        latest = self._store.stock.reservations.latest({change.reservation for change in changes})
        named = {line.sku for change in changes if isinstance(change, Reserve) for line in change.lines}
        catalog = self._store.bundles.definitions(named)
        goods = [change.goods(*catalog, self._policy) if isinstance(change, Reserve) else Goods() for change in changes]
        held = [
            units for row in latest.values() if isinstance(row.event, ReservationPlaced) for units in row.event.units
        ]
        streams = at_all_warehouses(reservations.streams_of(held), self._warehouses)
        skus = {units.sku for each in goods for units in each.units}
        streams |= {stock_stream(warehouse, sku) for warehouse in self._warehouses for sku in skus}
        cache.read(streams)
        if len(self._warehouses) > 1:  # a waiting bundle's other components decide where it needs these SKUs
            book = cache.book(streams)
            parts = {part for sku in skus for part in book.bundled_with(sku, self._warehouses)}
            streams |= {stock_stream(warehouse, sku) for warehouse in self._warehouses for sku in parts}
            cache.read([stream for stream in streams if stream not in cache])
        return latest, goods, streams

    def _recorded(self, calls: Sequence[_Call]) -> dict[str, object]:
        """Return the events that the calls' keys have already recorded, by command ID."""
        keyed = [(reservation_stream(call.change.reservation), call.command_id()) for call in calls if call.key]
        return dict(self._store.stock.booked(keyed)) if keyed else {}

    def _decide_all(
        self,
        calls: Sequence[_Call],
        goods: Sequence[Goods],
        latest: Mapping[str, RecordedEvent],
        recorded: dict[str, object],
        book: StockBook,
    ) -> list[_Decision]:
        warehouses = tuple(Warehouse(id=name) for name in self._warehouses)
        last = {reference: (row.event, row.version) for reference, row in latest.items()}
        decisions = []
        for call, own_goods in zip(calls, goods, strict=True):
            reference = call.change.reservation
            event, version = last.get(reference, (None, NO_STREAM))
            context = Context(now=self._store.now(), policy=self._policy, warehouses=warehouses, stock=book)
            mark = book.savepoint()
            try:
                earlier = recorded.get(call.command_id()) if call.key else None
                decision = _repeated(call, earlier) if earlier else _decide(call, own_goods, event, version, context)
            except CommandRefused as refusal:
                book.roll_back(mark)
                decision = _Decision(refusal)
            if decision.request:
                _, new_event = decision.request.events[0]
                last[reference] = (new_event, version + 1)
                recorded[decision.request.meta.command_id] = new_event
            decisions.append(decision)
        return decisions


def _repeated(call: _Call, earlier: object) -> _Decision:
    change = call.change
    if isinstance(change, Reserve) and isinstance(earlier, ReservationPlaced):
        is_elsewhere = change.warehouse and any(units.warehouse != change.warehouse for units in earlier.units)
        if is_elsewhere or (earlier.lines, earlier.until) != (change.lines, change.until):
            raise KeyConflict(
                f"{call.key!r} was already used for other lines or another end; use a new key", field="key"
            )
    return _Decision(CommandResult(status=Status.DUPLICATE))


def _decide(call: _Call, goods: Goods, last: ReservationEvent | None, version: int, context: Context) -> _Decision:
    """Decide one call. The first event of its request is that of the reservation's own stream."""
    change, book = call.change, context.stock
    mark = book.savepoint()
    events = [(stream, event) for stream, new in change.decide(last, goods, context) for event in new]
    if not events:
        return _Decision(CommandResult(status=Status.DUPLICATE if isinstance(change, Consume) else Status.NO_CHANGE))
    waiting = book.newly_fillable_orders(mark)
    effect = Effect(
        stock=stock_changes(events),
        reserved=() if isinstance(change, Consume) else _reserved_changes(events),
        other_orders=tuple(sorted(map(decode_id, waiting))),
    )
    require_effect(effect, call.expect)
    names = tuple(type(event).__name__ for _, event in events)
    own_stream = reservation_stream(change.reservation)
    expected = {stream: book.version(stream) for stream, _ in events[1:]}
    for stream, _ in events[1:]:  # the book already has these events
        expected[stream] -= 1
    identity = call.command_id()
    audit = names[0] if isinstance(change, Release | Consume) else ""
    request = AppendRequest(
        lock=own_stream,
        expected={own_stream: version, **expected},
        events=events,
        meta=Meta(command_id=identity, causation_id=identity, actor=change.by, audit=audit),
        due_now=waiting,
    )
    return _Decision(CommandResult(status=Status.APPLIED, effect=effect, events=names), request)


def _reserved_changes(events: Sequence[tuple[str, object]]) -> tuple[StockChange, ...]:
    changes = []
    for stream, event in events:
        if isinstance(event, StockReservationChanged):
            warehouse, sku = warehouse_and_sku(stream)
            changes.append(StockChange(warehouse, decode_id(sku), event.change))
    return tuple(changes)


def _require_current(transaction: Transaction, latest: Collection[RecordedEvent]) -> None:
    """Raise `VersionConflict` if a reservation has changed between its read and the lock."""
    versions = {row.stream: row.version for row in latest}
    for row in transaction.read(versions) if versions else ():
        raise VersionConflict(row.stream, expected=versions[row.stream], current=row.version)
