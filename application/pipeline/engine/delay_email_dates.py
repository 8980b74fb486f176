"""Supply the promise dates that delay emails state."""

from collections.abc import Sequence

from orderwright.application.pipeline.engine.batch_part import BatchFeature, Part
from orderwright.application.pipeline.engine.promise_reader import PromiseReader
from orderwright.application.pipeline.ports.store import (
    EventStore,
    StockStore,
)
from orderwright.domain.process import Policy
from orderwright.domain.process.orders.notifications import needs_promise_date
from orderwright.domain.process.stock.promise_dates import PromiseRules


class DelayEmailDates(BatchFeature):
    """Reads the promise date of each order that is about to prepare its delay email."""

    def __init__(self, events: EventStore, stock: StockStore, policy: Policy, warehouses: Sequence[str]) -> None:
        rules = PromiseRules(
            warehouses=tuple(warehouse for warehouse in warehouses if not policy.setup_of(warehouse).untracked),
            has_warehouse_rule=policy.warehouse_rule is not None,
            backorder_wait=policy.backorder_wait,
            zone=policy.zone,
        )
        self._reader = PromiseReader(events, stock, rules)

    def prepare(self, part: Part) -> None:
        jobs = [
            job
            for order_id, inputs in part.inputs.items()
            for job in inputs.to_start
            if needs_promise_date(part.orders[order_id].view, job.key)
        ]
        if not jobs:
            return
        promises = self._reader.promises([part.orders[job.key.order_id].view for job in jobs])
        for job, promise in zip(jobs, promises, strict=True):
            # An earlier release may have made the first attempt, which had no date and recorded nothing.
            part.promise_dates[job.key.order_id] = promise.expected_on if job.attempts <= 1 else None
