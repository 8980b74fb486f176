"""Query promise dates from the `stock_levels` read model. The time does not grow with an order's place in the queue."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from typing import NamedTuple

from msgspec.structs import replace

from orderwright.application.pipeline.projections.query_interface import ReadModelRouter
from orderwright.domain.bundles import as_ordered
from orderwright.domain.process import OrderView
from orderwright.domain.process.stock.promise_dates import Promise, PromiseRules, awaited_skus, next_available, promise

_NO_EXPIRY = timedelta(days=36_500)
_BEFORE_ALL_DELIVERIES = datetime(1970, 1, 1, tzinfo=UTC)


class WaitingLine(NamedTuple):
    """The backordered units of a line or bundle. Unless they arrive by `expires_at`, all unshipped units are cancelled."""

    quantity: int
    expected_on: date | None
    expires_at: datetime
    is_too_late: bool  # the backorder expires before `expected_on`
    is_overdue: bool  # there is no date, because a delivery that the line needs has missed its own


@dataclass(frozen=True, slots=True, kw_only=True)
class PromiseQuery:
    models: ReadModelRouter
    rules: PromiseRules
    now: Callable[[], datetime]

    def of_orders(self, views: Sequence[OrderView]) -> list[Promise]:
        """Return the dates of these orders. Unless one of them is backordered, this reads nothing."""
        waiting = {view.order_id: skus for view in views if (skus := awaited_skus(view.order))}
        if not waiting:
            return [Promise()] * len(views)
        supplies = self.models.on_primary().supplies(set().union(*waiting.values()), waiting)
        return [promise(view, supplies, self.rules, self.now()) for view in views]

    def waiting_lines(self, view: OrderView) -> dict[int, WaitingLine]:
        """Return the order's backordered lines by number. Unlike a `Promise`, they have dates after the expiry."""
        order = view.order
        if order.short_since is None or order.is_ending():
            return {}
        expires_at = order.short_since + self.rules.backorder_wait
        supplies = self.models.on_primary().supplies(awaited_skus(order), [view.order_id])
        rules = replace(self.rules, backorder_wait=_NO_EXPIRY)
        days = promise(view, supplies, rules, self.now()).lines
        days_with_overdue = promise(view, supplies, rules, _BEFORE_ALL_DELIVERIES).lines
        lines = view.placed.lines_by_number()
        waiting = {}
        for units in as_ordered(view.placed.bundles, [item.units for item in order.backorders if item.units.quantity]):
            number = lines[units.line].bundle or units.line
            day = days.get(number)
            is_too_late = day is not None and day >= self.rules.expiry_day(order.short_since)
            is_overdue = day is None and number in days_with_overdue
            waiting[units.line] = WaitingLine(units.quantity, day, expires_at, is_too_late, is_overdue)
        return waiting

    def next_available(self, needed: Mapping[str, int]) -> date | None:
        """Return when a delivery first leaves these units, by encoded SKU, for a new order."""
        return next_available(needed, self.models.on_primary().supplies(needed, ()), self.rules, self.now())
