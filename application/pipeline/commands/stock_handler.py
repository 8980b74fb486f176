"""Execute stock commands: check their idempotency keys, plan their changes and store them."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import islice
from typing import Any
from uuid import uuid4

from orderwright.application.pipeline.commands.key_spellings import stored_spellings
from orderwright.application.pipeline.commands.repetitions import is_callers_key, with_repetition_doubt
from orderwright.application.pipeline.commands.result import (
    SUMMARY_LINES,
    CommandResult,
    Effect,
    KeyConflict,
    Status,
    StockChange,
    refuse_doubts,
    require_effect,
)
from orderwright.application.pipeline.commands.similar_skus import spelling_doubts, with_doubt
from orderwright.application.pipeline.commands.stock_changes import Booking, StockAddition, StockLoss, needs_orders
from orderwright.application.pipeline.commands.stock_command import StockBatchCommand, StockCommand, StockContext
from orderwright.application.pipeline.engine.batch_processor import TransactionalStore
from orderwright.application.pipeline.engine.stock_cache import StockCache
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id, encode_id, validate_id
from orderwright.domain.process import Policy
from orderwright.domain.streams import warehouse_and_sku
from orderwright.domain.text import Text, join, product


@dataclass(frozen=True, slots=True)
class StockHandler:
    """One attempt to run stock commands for `CommandHandler`."""

    store: TransactionalStore
    policy: Policy
    warehouses: Sequence[str]
    actor: str
    key: str
    dry_run: bool
    reviewed_doubt: str = ""

    def execute(
        self, command: StockCommand | StockBatchCommand, expect: Effect | None
    ) -> tuple[CommandResult, Sequence[AppendRequest]]:
        """Return the result and the requests that were appended."""
        parts = command.parts() if isinstance(command, StockBatchCommand) else [command]
        if command.confirm:
            parts = [replace(part, confirm=True) for part in parts]
        notice = "; ".join(f"the {name} of the first request is kept" for name in parts[0].explanations)
        duplicate = CommandResult(status=Status.DUPLICATE, notice=notice)
        unbooked = self._not_booked(parts)
        if not unbooked:
            return duplicate, ()
        is_delayed = isinstance(command, StockCommand) and command.delays_allocation  # a batch brings all its SKUs
        delay = self.policy.consolidation_window if is_delayed else timedelta(0)
        try:
            booking = self._book(unbooked, delay, expect)
        except CommandRefused:
            if not self._not_booked(unbooked):  # a concurrent call with this key took the units
                return duplicate, ()
            raise
        return _result(booking), () if self.dry_run else booking.requests

    def booked(self, parts: Sequence[StockCommand]) -> list[Any]:
        """Return the event that each command has already recorded under the key, or None."""
        events: list[Any] = [None] * len(parts)
        if not (self.key or parts[0].idempotency_key("")):  # neither the caller nor the command has a key
            return events
        spellings = stored_spellings(self.key)
        streams = [(part, part.stream()) for part in parts]
        streams += [(part, parent.stream()) for part, parent in self._parents(parts).items()]
        found = self.store.stock.booked(
            [(stream, _command_id(part, key)) for key in spellings for part, stream in streams]
        )
        for key in spellings:
            events = [found.get(_command_id(part, key), event) for part, event in zip(parts, events, strict=True)]
        return events

    def context(self, parts: Sequence[StockCommand]) -> tuple[StockCache, StockContext]:
        """Read the stock of the commands' SKUs, without locking it."""
        streams = {
            part.stream(warehouse)
            for part in parts
            for warehouse in (part.warehouse, part.stocked_warehouse() or "", *self.warehouses)
        }
        cache = StockCache(self.store.stock, self.store.now, save_snapshots=not self.dry_run)
        cache.read(streams)
        return cache, StockContext(
            self.store, cache.book(streams), self.warehouses, self.actor, self.store.now(), self.policy
        )

    def resolved(self, parts: Sequence[StockCommand]) -> Sequence[StockCommand]:
        """Return the commands with the SKUs whose stock they change."""
        parents = self._parents(parts)
        if not parents:
            return parts
        _, context = self.context(list(parents))
        moved = {part for part in parents if part.applies_to_parent(context.stock[part.stream()])}
        return [parents[part] if part in moved else part for part in parts]

    def require_tracked(self, part: StockCommand) -> None:
        warehouse = part.stocked_warehouse()
        if warehouse and self.policy.setup_of(warehouse).untracked:
            raise CommandRefused(
                f"the stock of {warehouse} is not tracked; add the SKU to that warehouse in the settings instead",
                field="warehouse",
            )

    def _not_booked(self, parts: Sequence[StockCommand]) -> list[StockCommand]:
        """Return the commands that are not yet recorded. Raises `KeyConflict` if a recorded one differs."""
        booked = list(zip(parts, self.booked(parts), strict=True))
        for part, earlier in booked:
            conflict = part.conflict(earlier) if earlier else ""
            if conflict:
                raise KeyConflict(Text(product(part.sku), f" at {part.warehouse} ", conflict), field="quantity")
        return [part for part, earlier in booked if earlier is None]

    def _book(self, parts: Sequence[StockCommand], delay: timedelta, expect: Effect | None) -> Booking:
        """Plan and store the commands. A write-off that affects parcels also changes orders, so it must come alone."""

        def check(booking: Booking) -> None:
            effect = _result(booking).effect
            doubts = (plan.doubt for part, (plan, _) in zip(parts, plans, strict=True) if not part.confirm)
            refuse_doubts(doubts, effect, self.reviewed_doubt)
            require_effect(effect, expect)

        for part in parts:
            self.require_tracked(part)
        metas = [self._meta(part) for part in parts]  # two variations in one delivery are no duplicates
        resolved = self.resolved(parts)
        cache, context = self.context(resolved)
        planned = type(parts[0]).plan(resolved, context)
        if doubts := spelling_doubts([part for part in resolved if not part.confirm], context):
            planned = [with_doubt(plan, doubts.get(part.sku)) for part, plan in zip(resolved, planned, strict=True)]
        if not is_callers_key(self.key):
            planned = [with_repetition_doubt(part, plan, context) for part, plan in zip(parts, planned, strict=True)]
        plans = list(zip(planned, metas, strict=True))
        if not any(needs_orders(plan, context.stock) for plan, _ in plans):
            return StockAddition(self.store, self.warehouses, plans, delay).book(cache, check, dry_run=self.dry_run)
        if len(plans) > 1:
            raise CommandRefused("a write-off affects parcels, so it must be recorded separately")
        [(plan, meta)] = plans
        return StockLoss(self.store, self.policy, self.warehouses, plan).book(cache, meta, check, dry_run=self.dry_run)

    def _parents(self, parts: Sequence[StockCommand]) -> dict[StockCommand, StockCommand]:
        """Return the same command for the parent, for each one that names a variation."""
        if self.actor.startswith("shop:"):  # a connector has already chosen its SKUs
            return {}
        _, variations = self.store.bundles.definitions({encode_id(part.sku) for part in parts})
        skus = {decode_id(sku): decode_id(variation.parent_sku) for sku, variation in variations.items()}
        return {part: replace(part, sku=skus[part.sku]) for part in parts if part.sku in skus}

    def _meta(self, command: StockCommand) -> Meta:
        identity = _command_id(command, self.key)
        return Meta(command_id=identity, causation_id=identity, actor=self.actor, audit=command.records.__name__)


def stock_changes(events: Iterable[tuple[str, Any]]) -> tuple[StockChange, ...]:
    """Return the units that these events add to the stock on hand, write off, sell or transfer."""
    changes = []
    for stream, event in events:
        if isinstance(event, stocks.StockReceived | stocks.StockAdjusted | stocks.StockTransferred):
            warehouse, sku = warehouse_and_sku(stream)
            destination = event.destination if isinstance(event, stocks.StockTransferred) else ""
            changes.append(StockChange(warehouse, decode_id(sku), sum(stocks.movements(event).values()), destination))
        elif isinstance(event, stocks.StockSold):
            warehouse, sku = warehouse_and_sku(stream)
            changes.append(StockChange(warehouse, decode_id(sku), -event.quantity, is_sale=True))
    return tuple(changes)


def _command_id(command: StockCommand, key: str) -> str:
    """Scope a key to the operation and to the stock. Without a key the ID is random."""
    key = validate_id(command.idempotency_key(key) or str(uuid4()))
    scope = f":{encode_id(command.key_scope())}" if command.key_scope() else ""
    return f"{command.operation}:{encode_id(key)}:{command.warehouse}:{encode_id(command.sku)}{scope}"


def _result(booking: Booking) -> CommandResult:
    notice = join("; ", islice(filter(None, booking.notices), SUMMARY_LINES))
    if not booking.requests:
        return CommandResult(status=Status.NO_CHANGE, notice=notice)
    events = [event for request in booking.requests for event in request.events]
    # The other events of a receipt only correct where a transfer went, and cancel each other out.
    receipts = [(stream, event) for stream, event in events if isinstance(event, stocks.StockReceived)]
    effect = Effect(
        stock=stock_changes(receipts or events),
        incoming=tuple(booking.incoming),
        other_orders=tuple(sorted(map(decode_id, booking.orders))),
    )
    names = tuple(type(event).__name__ for _, event in events)
    return CommandResult(status=Status.APPLIED, effect=effect, events=names, notice=notice)
