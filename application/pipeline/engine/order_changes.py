"""Collect the uncommitted events of one order, and keep its state current while its steps run."""

from typing import Any

from orderwright.application.pipeline.engine.loaded_order import LoadedOrder
from orderwright.domain import process as processes
from orderwright.domain.process import ProcessEvent
from orderwright.domain.process.steps import Context, StepResult
from orderwright.domain.process.stock.backorders import update_claims
from orderwright.domain.streams import is_stock_stream


class OrderChanges:
    """The new events of an order and of its stock, with the stream versions that they were decided on."""

    def __init__(self, order: LoadedOrder, context: Context) -> None:
        self.view = order.view
        self.events: list[tuple[str, Any]] = []
        self.expected_versions = dict(order.view.versions)
        self._initial = order
        self._current: LoadedOrder | None = order
        self._context = context
        self._initial_stock = context.stock.savepoint()
        self._orders_to_wake: list[str] = []

    def order(self) -> LoadedOrder:
        """Return the order with the new events applied. Deriving its jobs is expensive, so that happens on demand."""
        if self._current is None:
            self._current = LoadedOrder.of(self.view, self._context.policy, self._initial.traceparent)
        return self._current

    def apply(self, result: StepResult) -> None:
        """Add a step's events, and the changes to the order's claims on stock that follow from them."""
        before = self.view
        self._orders_to_wake += result.wakes
        written: dict[str, int] = {}
        for stream, events in result.changes:
            written[stream] = written.get(stream, 0) + len(events)
        for stream, events in result.changes:
            self._current = None
            self.events += [(stream, event) for event in events]
            if not is_stock_stream(stream):
                self.expected_versions.setdefault(stream, 0)
                self.view = processes.extend(self.view, stream, events)  # type: ignore[arg-type]
            elif stream not in self.expected_versions:  # the step has already applied its events to the stock
                self.expected_versions[stream] = self._context.stock.version(stream) - written[stream]
        if self.view is not before and (claims := update_claims(before, self.view, self._context)):
            self.apply(StepResult(changes=claims))

    def add_process_event(self, event: ProcessEvent) -> None:
        """Add an event to the stream that records the progress of the order's jobs."""
        self.apply(StepResult(changes=((processes.process_stream(self.view.order_id), (event,)),)))

    def orders_to_allocate(self) -> list[str]:
        """Return the orders whose `allocate` job is due now: possibly this one, then those that gain released stock."""
        waiting = self._context.stock.newly_fillable_orders(self._initial_stock) + self._orders_to_wake
        others = [order_id for order_id in dict.fromkeys(waiting) if order_id != self.view.order_id]
        return [*self.order().expedited(self._initial), *others]
