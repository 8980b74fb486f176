"""Execute commands: check the idempotency key, decide, append with an audit record, and wake the workers."""

from collections.abc import Iterable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from msgspec import structs

from orderwright.application.commands.appending import append, request_for
from orderwright.application.commands.command import Command, CommandContext, OrderCommand, StockCommand, Transition
from orderwright.application.commands.idempotency import command_id, find_earlier
from orderwright.application.commands.result import CommandResult, Effect, KeyConflict, Status, StockChange, TooLate
from orderwright.application.commands.stock_losses import StockLoss
from orderwright.application.engine.batch import TransactionalStore
from orderwright.application.engine.order_runner import LoadedOrder, view_of
from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.engine.wakeups import SendWakeUps
from orderwright.application.ports.encryption import KeyStore
from orderwright.application.ports.store import AppendRequest, Meta, RecordedEvent, Transaction
from orderwright.application.support.failpoints import reach
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused, VersionConflict
from orderwright.domain.keys import decode_id, encode_id
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.process.runs import Step
from orderwright.domain.process.steps.context import backordered_elsewhere, require_placed

MAX_ATTEMPTS = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandHandler:
    """Runs the commands of every entry point. Thread-safe."""

    store: TransactionalStore
    send_wakeups: SendWakeUps
    policy: Policy
    warehouses: Sequence[str] = ()
    key_store: KeyStore | None = None

    def execute(self, command: Command, *, actor: str, key: str = "", dry_run: bool = False) -> CommandResult:
        """Run a command at most once per `key`. A dry run returns the same result and writes nothing.

        Raises `CommandRefused` if a rule forbids the command, `KeyConflict` if the key was used for a different
        request, and `StoreUnavailable` if the outcome is unknown. Retrying with the same key is always safe.
        """
        identity = command_id(command, key)
        meta = Meta(command_id=identity, causation_id=identity, actor=actor)

        def attempt() -> CommandResult:
            if isinstance(command, OrderCommand):
                return self._on_order(command, key, meta, dry_run=dry_run)
            return self._on_stock(command, structs.replace(meta, audit=command.records.__name__), dry_run=dry_run)

        for _ in range(MAX_ATTEMPTS - 1):
            with suppress(VersionConflict):
                return attempt()
        return attempt()

    def load_order(self, order_id: str) -> LoadedOrder:
        """Load an order by its encoded ID. Raises `CommandRefused` if it does not exist."""
        return LoadedOrder.of(self._load(order_id)[0], self.policy)

    def currency(self, order_id: str) -> str:
        """Return the currency in which to parse an amount for the order with this encoded ID."""
        return require_placed(self._load(order_id)[0]).total.currency

    def now(self) -> datetime:
        """Return the database time, against which deadlines are checked."""
        return self.store.now()

    def _load(self, order_id: str) -> tuple[OrderView, Sequence[RecordedEvent]]:
        history = self.store.read_orders([order_id])
        view = view_of(order_id, history)
        if view.order.placed is None:
            raise CommandRefused(f"there is no order {decode_id(order_id)}")
        return view, history

    def _on_order(self, command: OrderCommand, key: str, meta: Meta, *, dry_run: bool) -> CommandResult:
        view, history = self._load(encode_id(command.order_id))
        context = CommandContext(
            now=self.now(), policy=self.policy, actor=meta.actor, key_store=self.key_store, dry_run=dry_run
        )
        if earlier := find_earlier(command, key, history):
            if not command.matches(earlier, context):
                raise KeyConflict(
                    f"{key!r} was already used for a different {command.operation} request "
                    f"on order {command.order_id}; use a new key",
                    field="key",
                )
            too_late = command.status(earlier) is Status.TOO_LATE
            return CommandResult(status=Status.TOO_LATE if too_late else Status.DUPLICATE, awaited=_awaited(view))
        try:
            return self._change_order(command, view, context, meta)
        except TooLate as refusal:
            return CommandResult(status=Status.TOO_LATE, refusal=refusal)
        except CommandRefused:
            # The stock is read after the order, so a concurrent change to both can cause a false refusal.
            if command.stock_streams(view):
                self._require_unchanged(view)
            raise

    def _require_unchanged(self, view: OrderView) -> None:
        if newer := self.store.read(view.versions):
            raise VersionConflict(newer[0].stream, expected=view.versions[newer[0].stream], current=newer[0].version)

    def _change_order(
        self, command: OrderCommand, view: OrderView, context: CommandContext, meta: Meta
    ) -> CommandResult:
        target: TransactionalStore | Transaction = self.store
        with ExitStack() as stack:
            if streams := sorted(command.stock_streams(view)):
                cache = self._read_stock(streams, dry_run=context.dry_run)
                target = transaction = stack.enter_context(self.store.transaction())
                context = structs.replace(context, stock=cache.locked_book(transaction, streams, [view.order_id]))
            versions = {stream: context.stock.version(stream) for stream in streams}
            change = Transition.of(view, command.decide(view, context))
            result = _order_result(command, change)
            if context.dry_run or not change.events:
                return result
            audit = next((kind.__name__ for kind in command.records if change.find(kind)), result.events[0])
            meta = structs.replace(meta, correlation_id=view.order_id, audit=audit)
            request = request_for(change, self.policy, meta, versions)
            reach("before_command")
            append(target, [request])
        self._wake_workers([request])
        return result

    def _on_stock(self, command: StockCommand, meta: Meta, *, dry_run: bool) -> CommandResult:
        stream = processes.stock_stream(command.warehouse, encode_id(command.sku))
        if self._is_duplicate(command, stream, meta):
            return CommandResult(status=Status.DUPLICATE)
        try:
            requests = self._change_stock(command, stream, meta, dry_run=dry_run)
        except CommandRefused:
            if self._is_duplicate(command, stream, meta):  # a concurrent call with this key took the units
                return CommandResult(status=Status.DUPLICATE)
            raise
        if not requests:
            return CommandResult(status=Status.NO_CHANGE)
        if not dry_run:
            self._wake_workers(requests)
        events = [event for request in requests for event in request.events]
        affected = {name for request in requests for name in (request.lock, *request.due_now)} - {stream}
        effect = Effect(stock=_stock_changes(events), other_orders=tuple(sorted(map(decode_id, affected))))
        return CommandResult(status=Status.APPLIED, effect=effect, events=_names(events))

    def _change_stock(
        self, command: StockCommand, stream: str, meta: Meta, *, dry_run: bool
    ) -> Sequence[AppendRequest]:
        """Book the change. New units go to the orders waiting at this warehouse first, then to those at others."""
        change = command.to_domain(meta.actor, self.now())
        if isinstance(change, stocks.Adjust) and change.quantity < 0:
            cache = self._read_stock([stream], dry_run=dry_run)
            return StockLoss(self.store, self.policy, stream, change).book(cache, meta, dry_run=dry_run)
        sku = encode_id(command.sku)
        others = [processes.stock_stream(other, sku) for other in self.warehouses if other != command.warehouse]
        cache = self._read_stock([stream, *others], dry_run=dry_run)
        with self.store.transaction() as transaction:
            book = cache.locked_book(transaction, [stream], extra_locks=[f"command {meta.command_id}"])
            mark, version = book.savepoint(), book.version(stream)
            events = stocks.decide(change, book[stream])
            if not events:
                return []
            book.apply(stream, events)
            request = AppendRequest(
                lock=stream,
                expected={stream: version},
                events=[(stream, event) for event in events],
                meta=meta,
                due_now=[
                    *book.newly_fillable_orders(mark),
                    *backordered_elsewhere(cache.book([stream, *others]), stream, others),
                ],
            )
            if not dry_run:
                append(transaction, [request])
        return [request]

    def _is_duplicate(self, command: StockCommand, stream: str, meta: Meta) -> bool:
        """Stock streams are long, so first look the key up with an append that can never succeed."""
        probe = AppendRequest(lock=stream, expected={stream: -1}, events=(), meta=meta)
        if self.store.append([probe])[0].outcome != "repeated":
            return False
        for row in self.store.read({stream: 0}):
            if row.meta.command_id == meta.command_id and row.event.quantity != command.quantity:
                raise KeyConflict(
                    f"this delivery ID or key was booked with {row.event.quantity} units before; use a new one",
                    field="quantity",
                )
        return True

    def _read_stock(self, streams: Sequence[str], *, dry_run: bool) -> StockCache:
        cache = StockCache(self.store.stock, self.store.now, save_snapshots=not dry_run)
        cache.read(streams)
        return cache

    def _wake_workers(self, requests: Sequence[AppendRequest]) -> None:
        due = [(run.key.step, run.key.order_id) for request in requests for run in request.wanted if run.due is None]
        self.send_wakeups(due + [(Step.ALLOCATE, order_id) for request in requests for order_id in request.due_now])


def _order_result(command: OrderCommand, change: Transition) -> CommandResult:
    status, effect = command.status(change), Effect()
    if status is Status.APPLIED:
        effect = replace(command.effect(change), stock=_stock_changes(change.events))
    return CommandResult(status=status, effect=effect, events=_names(change.events), awaited=_awaited(change.after))


def _awaited(view: OrderView) -> tuple[str, ...]:
    return processes.awaited(view) if view.order.cancelling else ()


def _names(events: Iterable[tuple[str, Any]]) -> tuple[str, ...]:
    return tuple(type(event).__name__ for _, event in events)


def _stock_changes(events: Iterable[tuple[str, Any]]) -> tuple[StockChange, ...]:
    changes = []
    for stream, event in events:
        if isinstance(event, stocks.StockReceived | stocks.StockAdjusted):
            warehouse, _, sku = stream.removeprefix("stock-").partition("+")
            changes.append(StockChange(warehouse, decode_id(sku), event.quantity))
    return tuple(changes)
