"""The steps of order processing, such as capturing a payment, written as pure functions.

A step's `begin` function returns events and, optionally, a request to an external service. The worker stores the
events, sends the request, and passes the response to the step's `conclude` function, which returns more events. The
step is finished when the process manager no longer schedules it.

A step that changes stock declares which stock records it needs, so that the worker can lock and load them first.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from orderwright.domain import outside
from orderwright.domain.payment import RecordUnknown
from orderwright.domain.process.jobs import Run, RunKey, Step
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.pending_calls import is_open
from orderwright.domain.process.steps.context import (
    Changes,
    Context,
    StepResult,
    StockBook,
    StreamEvent,
    on_payment,
    unexpected_response,
)
from orderwright.domain.process.steps.definitions import DEFINITIONS, is_payment
from orderwright.domain.process.steps.manual_resolution import can_resolve, resolve_manually
from orderwright.domain.process.steps.parcels import tracking_interval
from orderwright.domain.process.steps.payment_sync import sync_first
from orderwright.domain.process.warehouse_selection import Warehouse

__all__ = [
    "Changes",
    "Context",
    "StepResult",
    "StockBook",
    "StreamEvent",
    "begin",
    "can_resolve",
    "conclude",
    "may_have_taken_effect",
    "record_unknown_outcome",
    "resolve_manually",
    "stock_to_begin",
    "stock_to_conclude",
    "tracking_interval",
]


def begin(view: OrderView, run: Run, context: Context) -> StepResult:
    """Start a step and return its events and its request, if any."""
    if context.policy.sync_payments and (sync := sync_first(view, run.key, context)) is not None:
        return sync
    return DEFINITIONS[run.key.step].begin(view, run.key, context)


def conclude(view: OrderView, run: Run, response: outside.Answer, context: Context) -> StepResult:
    """Process the response to a step's request. A `Pending` response schedules another poll."""
    handler = DEFINITIONS[run.key.step].conclude
    if handler is None:
        raise unexpected_response(run.key, response)
    # The sync step follows a pending refund, so that it does not stay the order's one open payment operation.
    if isinstance(response, outside.Pending) and not (run.key.step is Step.REFUND and context.policy.sync_payments):
        return StepResult(again_after=min(max(response.after, _MIN_POLL_DELAY), _MAX_POLL_DELAY))
    return handler(view, run.key, response, context)


def record_unknown_outcome(view: OrderView, run: Run, reason: str, now: datetime) -> StepResult:
    """Record that the outcome of a payment call is unknown. Other steps record nothing."""
    if not is_payment(run.key.step):
        return StepResult()
    command = RecordUnknown(reason=reason, at=now)
    return StepResult(changes=on_payment(view, command))


def may_have_taken_effect(view: OrderView, run: Run) -> bool:
    """Return whether the run's call may have taken effect, regardless of its latest error."""
    if not is_open(view, run.key):
        return False
    if view.payment.open and is_payment(run.key.step):
        return view.payment.open.unknown or run.crashes > 0
    return run.attempts > 1 or run.crashes > 0  # parcels do not record that an outcome is unknown


def stock_to_begin(view: OrderView, key: RunKey, warehouses: Sequence[Warehouse]) -> set[str]:
    """Return the stock streams that `begin` needs for this run."""
    streams = DEFINITIONS[key.step].stock_to_begin
    return streams(view, warehouses) if streams else set()


def stock_to_conclude(view: OrderView, key: RunKey) -> set[str]:
    """Return the stock streams that `conclude` needs for this run."""
    streams = DEFINITIONS[key.step].stock_to_conclude
    return streams(view, key.part) if streams else set()


_MIN_POLL_DELAY, _MAX_POLL_DELAY = timedelta(seconds=1), timedelta(days=1)
