"""A person's command on one order or one stock: read, decide, append; on a conflict again.

The unit expects every stream of the order as it was read, so a command never decides on a view that a worker has just changed. What
the process manager wants because of it is written with it. A repeated command id does nothing.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from msgspec.structs import replace

from orderwright.application.commands.stock_losses import Loss
from orderwright.application.engine.batch import Batch, Store
from orderwright.application.engine.order_runner import LoadedOrder
from orderwright.application.engine.stock_cache import StockCache
from orderwright.application.engine.wakeups import SendWakeUps
from orderwright.application.ports.store import AppendRequest, AppendResult, Meta
from orderwright.application.support.failpoints import reach
from orderwright.domain import order as orders
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused, VersionConflict
from orderwright.domain.keys import decode_id
from orderwright.domain.personal import Seal, as_typed
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.process.runs import Step
from orderwright.domain.process.steps import Context
from orderwright.domain.process.steps.context import Changes, on_order, parcel_stock, waiting_elsewhere
from orderwright.domain.values import Units

TRIES = 10

Decision = Callable[[OrderView, datetime], Changes]
"""What becomes of an order as it is now."""
Report = Callable[[OrderView, Context], Changes]
"""The same where the stock of a parcel moves, too."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandResult:
    """The names of the events that a command caused; none: there was nothing to do, or the command id was known.

    `awaited`: the keys of the operations whose outcome a cancellation waits for.
    """

    events: tuple[str, ...]
    awaited: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandHandler:
    """Commands for orders and stock on one store; `seal` closes what people say with them. Errors: `CommandRefused`, `StoreUnavailable`."""

    store: Store
    announce: SendWakeUps
    policy: Policy
    warehouses: Sequence[str] = ()
    seal: Seal = as_typed

    def on_order(
        self,
        order_id: str,
        command: Callable[[OrderView, datetime], orders.OrderCommand],
        *,
        command_id: str,
        actor: str,
    ) -> CommandResult:
        """`command` makes the command from the order as it is now and the time."""

        def decision(view: OrderView, now: datetime) -> Changes:
            return on_order(view, self._sealed(command(view, now), view))

        return self.decide(order_id, decision, command_id=command_id, actor=actor)

    def decide(self, order_id: str, decision: Decision, *, command_id: str, actor: str) -> CommandResult:
        """`decision` may change all streams of the order."""
        stream = processes.order_stream(order_id)
        meta = Meta(command_id=command_id, causation_id=command_id, correlation_id=order_id, actor=actor)
        return self._unless_done(meta, stream, lambda: self._decide(order_id, decision, meta))

    def _decide(self, order_id: str, decision: Decision, meta: Meta) -> CommandResult:
        verdict = AppendResult(outcome="conflict", stream=processes.order_stream(order_id))
        for _ in range(TRIES):
            known = self.known(order_id)
            unit, after = unit_of(known, decision(known.view, self.store.now()), self.policy, meta)
            awaited = processes.awaited(after.view) if after.view.order.cancelling else ()
            if not unit.events:
                return CommandResult(events=(), awaited=awaited)
            reach("before_command")
            verdict = self.store.append([unit])[0]
            if verdict.outcome == "appended":
                self._announce(unit)
                return CommandResult(events=_names(unit), awaited=awaited)
            if verdict.outcome == "repeated":
                return CommandResult(events=())
        raise _conflict(verdict)

    def on_parcel(self, order_id: str, number: int, report: Report, *, command_id: str, actor: str) -> CommandResult:
        """What somebody reports of a parcel: the order and the stock change together, or nothing does."""
        stream = processes.order_stream(order_id)
        meta = Meta(command_id=command_id, causation_id=command_id, correlation_id=order_id, actor=actor)
        return self._unless_done(meta, stream, lambda: self._on_parcel(order_id, number, report, meta))

    def _on_parcel(self, order_id: str, number: int, report: Report, meta: Meta) -> CommandResult:
        verdict = AppendResult(outcome="conflict", stream=processes.order_stream(order_id))
        for _ in range(TRIES):
            known, memory = self.known(order_id), StockCache(self.store.stock, self.store.now)
            streams = sorted(parcel_stock(known.view, number))
            memory.read(streams)
            with self.store.transaction() as transaction:
                book = memory.locked_book(transaction, streams, beside=[order_id])
                before = {stream: book.version(stream) for stream in streams}
                context = Context(now=self.store.now(), policy=self.policy, stock=book)
                unit, _ = unit_of(known, report(known.view, context), self.policy, meta, before)
                if not unit.events:
                    return CommandResult(events=())
                verdict = transaction.append([unit])[0]
            if verdict.outcome == "appended":
                self._announce(unit)
                return CommandResult(events=_names(unit))
            if verdict.outcome == "repeated":
                return CommandResult(events=())
        raise _conflict(verdict)

    def _announce(self, unit: AppendRequest) -> None:
        self.announce([(want.key.step, unit.lock) for want in unit.wanted if want.due is None])
        self.announce([(Step.ALLOCATE, order_id) for order_id in unit.due_now])

    def _sealed(self, command: orders.OrderCommand, view: OrderView) -> orders.OrderCommand:
        """Whoever types a note may say anything about the customer in it."""
        if not isinstance(command, (orders.PlaceHold, orders.ReleaseHold, orders.RequestCancellation)):
            return command
        if isinstance(command.note, str) and view.order.placed is not None:
            return replace(command, note=self.seal(view.order.placed.person.owner, command.note))
        return command

    def on_stock(
        self, warehouse: str, sku: str, command: stocks.StockCommand, *, command_id: str, actor: str
    ) -> CommandResult:
        """One command on one stock; whoever waits for what came in is planned again, those who wait at this warehouse first.

        Raises `CommandRefused` for the id of a delivery that was received with another quantity.
        """
        stream = processes.stock_stream(warehouse, sku)
        meta = Meta(command_id=command_id, causation_id=command_id, actor=actor)
        others = [processes.stock_stream(other, sku) for other in self.warehouses if other != warehouse]
        if isinstance(command, stocks.Adjust) and command.quantity < 0:
            return self._unless_done(meta, stream, lambda: self._lose(stream, command, meta))
        done = self._unless_done(meta, stream, lambda: self._on_stock(stream, others, command, meta))
        if not done.events and isinstance(command, stocks.Receive):
            self._refuse_another_delivery(stream, command, meta)
        return done

    def _on_stock(self, stream: str, others: Sequence[str], command: stocks.StockCommand, meta: Meta) -> CommandResult:
        verdict = AppendResult(outcome="conflict", stream=stream)
        for _ in range(TRIES):
            memory = StockCache(self.store.stock, self.store.now)
            memory.read([stream, *others])
            with self.store.transaction() as transaction:
                book = memory.locked_book(transaction, [stream], beside=[f"command {meta.command_id}"])
                before, version = book.mark(), book.version(stream)
                events = stocks.decide(command, book[stream])
                if not events:
                    return CommandResult(events=())
                book.apply(stream, events)
                waiting = [*book.gainers(before), *waiting_elsewhere(memory.book([stream, *others]), stream, others)]
                unit = AppendRequest(
                    lock=stream,
                    expected={stream: version},
                    events=[(stream, event) for event in events],
                    meta=meta,
                    due_now=waiting,
                )
                verdict = transaction.append([unit])[0]
            if verdict.outcome == "appended":
                self.announce(("allocate", order_id) for order_id in waiting)
                return CommandResult(events=tuple(type(event).__name__ for event in events))
            if verdict.outcome == "repeated":
                return CommandResult(events=())
        raise _conflict(verdict)

    def _lose(self, stream: str, loss: stocks.Adjust, meta: Meta) -> CommandResult:
        """Whoever goes without his goods is planned anew."""
        if self._is_done(meta, stream):
            return CommandResult(events=())
        units = Loss(self.store, self.policy, stream, loss).book(meta)
        wanted = [want for unit in units for want in unit.wanted]
        self.announce([(want.key.step, want.key.order_id) for want in wanted if want.due is None])
        return CommandResult(events=tuple(type(event).__name__ for unit in units for _, event in unit.events))

    def _refuse_another_delivery(self, stream: str, command: stocks.Receive, meta: Meta) -> None:
        for recorded in self.store.read({stream: 0}):
            if recorded.meta.command_id == meta.command_id and recorded.event.quantity != command.quantity:
                raise CommandRefused(
                    f"this delivery was received with {recorded.event.quantity} units before", field="quantity"
                )

    def _unless_done(self, meta: Meta, stream: str, attempt: Callable[[], CommandResult]) -> CommandResult:
        """Repeating a command that was done is no refusal, even if it could not be done once more."""
        try:
            return attempt()
        except CommandRefused:
            if self._is_done(meta, stream):
                return CommandResult(events=())
            raise

    def _is_done(self, meta: Meta, stream: str) -> bool:
        """The command was done before."""
        never = AppendRequest(lock=stream, expected={stream: -1}, events=(), meta=meta)
        return self.store.append([never])[0].outcome == "repeated"

    def known(self, order_id: str) -> LoadedOrder:
        """The order as it is now. Raises `CommandRefused` if there is none."""
        batch = Batch(self.store, self.policy, ())
        known = batch.look(order_id)
        if known.view.order.placed is None:
            raise CommandRefused(f"there is no order {decode_id(order_id)}")
        return known


def unit_of(
    known: LoadedOrder, changes: Changes, policy: Policy, meta: Meta, stock: Mapping[str, int] | None = None
) -> tuple[AppendRequest, LoadedOrder]:
    """What is to be written, with all work that follows, and the order after it. `stock`: the versions that it was decided on."""
    view, events = known.view, []
    for stream, some in changes:
        events += [(stream, event) for event in some]
        if not stream.startswith("stock-"):
            view = processes.extend(view, stream, some)  # type: ignore[arg-type]
    after = LoadedOrder.of(view, policy)
    unit = AppendRequest(
        lock=view.order_id,
        expected={stream: 0 for stream, _ in changes} | dict(known.view.versions) | dict(stock or {}),
        events=events,
        meta=meta,
        wanted=sorted(want for key, want in after.wants.items() if key not in known.wants),
        dropped=sorted(known.wants.keys() - after.wants.keys()),
        due_now=after.hastened(known.wants),
    )
    return unit, after


def _names(unit: AppendRequest) -> tuple[str, ...]:
    return tuple(type(event).__name__ for _, event in unit.events)


def _conflict(verdict: AppendResult) -> VersionConflict:
    return VersionConflict(verdict.stream, expected=verdict.expected, current=verdict.current)


def cancel(
    reason: orders.CancelReason, note: str, by: str, lines: Sequence[tuple[int, int]] = ()
) -> Callable[[OrderView, datetime], orders.OrderCommand]:
    """Cancel what is not handed over yet, or of that so many units of some lines (by number)."""

    def command(view: OrderView, now: datetime) -> orders.OrderCommand:
        return orders.RequestCancellation(
            reason=reason,
            note=note,
            by=by,
            at=now,
            handed_over=view.handed_over(),
            units=tuple([Units(line=line, sku="", quantity=quantity) for line, quantity in lines]),
        )

    return command


def hold(
    reason: orders.HoldReason, note: str, by: str, until: datetime | None = None
) -> Callable[[OrderView, datetime], orders.OrderCommand]:
    """Stop everything before the hand-over until the hold is released."""
    return lambda _, now: orders.PlaceHold(reason=reason, note=note, by=by, at=now, until=until)


def release(
    reason: orders.HoldReason | None, note: str, by: str
) -> Callable[[OrderView, datetime], orders.OrderCommand]:
    """Release one hold, or all of them."""
    return lambda _, now: orders.ReleaseHold(reason=reason, note=note, by=by, at=now)
