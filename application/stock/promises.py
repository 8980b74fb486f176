"""Query promise dates from the `stock_levels` read model. The time does not grow with an order's place in the queue."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime

from orderwright.application.projections.query_interface import ReadModelRouter
from orderwright.domain.process import OrderView
from orderwright.domain.process.stock.promise_dates import Promise, PromiseRules, awaited_skus, next_available, promise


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

    def next_available(self, needed: Mapping[str, int]) -> date | None:
        """Return when a delivery first leaves these units, by encoded SKU, for a new order."""
        return next_available(needed, self.models.on_primary().supplies(needed, ()), self.rules, self.now())
