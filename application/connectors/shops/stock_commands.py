"""The stock commands with which the connector follows a shop's products."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Self

from orderwright.application.pipeline.commands.stock_command import StockCommand, StockContext, StockPlan
from orderwright.application.pipeline.engine.batch_processor import TransactionalStore
from orderwright.domain import stock as stocks
from orderwright.domain.process.core.context import StockBook

OPENING_REASON = "first quantity from the shop"


@dataclass(frozen=True, kw_only=True)
class SetTracking(StockCommand):
    """Start to track a SKU with `on_hand` units, or stop if that is None. Stock that is tracked keeps its quantity."""

    operation = "shop-tracking"
    records = stocks.StockTrackingChanged

    on_hand: int | None
    confirm: bool = True  # the shop reports a fact

    @classmethod
    def plan(cls, commands: Sequence[Self], context: StockContext) -> Sequence[StockPlan]:
        streams = [command.stream(warehouse) for command in commands for warehouse in context.warehouses]
        recorded = recorded_streams(context.store, context.stock, streams)
        return [command._plan(recorded, context) for command in commands]  # noqa: SLF001 - the same class

    def conflict(self, _earlier: stocks.StockTrackingChanged) -> str:
        return ""

    def _plan(self, recorded: Collection[str], context: StockContext) -> StockPlan:
        stream = self.stream()
        stock = context.stock[stream]
        event = stocks.StockTrackingChanged(is_tracked=self.on_hand is not None, by=context.actor, at=context.now)
        record = (stream, stocks.Record(event=event))
        if self.on_hand is None:
            return StockPlan([record] if stock.is_tracked else [])
        streams = [self.stream(warehouse) for warehouse in context.warehouses]
        if stock.is_tracked and any(name in recorded for name in streams):
            return StockPlan()
        change = max(self.on_hand, stock.allocated) - stock.on_hand  # parcels keep the units that they have
        adjust = stocks.Adjust(quantity=change, reason=OPENING_REASON, by=context.actor, at=context.now)
        based_on = {name: context.stock.version(name) for name in streams}
        return StockPlan([(stream, adjust), record], based_on=based_on, counted_parcels=set(stock.allocations))


def recorded_streams(store: TransactionalStore, book: StockBook, streams: Collection[str]) -> set[str]:
    """Return the streams whose stock anybody has recorded: by a movement, a count or an expected delivery."""
    moved = store.stock.moved_by(streams, store.now() + timedelta(days=1)) if streams else ()
    return {*moved, *(stream for stream in streams if book[stream].corrections.counted_at or book[stream].incoming)}
