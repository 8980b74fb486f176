"""What each step does, purely: `begin` a claimed run, then `conclude` it with the answer of the outside.

A step returns a `StepResult`: the events to append, by stream, and, where the outside has to be asked, the request. Nothing here calls
anything; the shell appends the events (the intent among them) before it makes the request. A run is finished when the process
manager no longer wants it, so a step never says "done".

Steps that move stock (plan, hand over, cancel) say by `stock_to_begin` and `stock_to_conclude` which stock streams must be at hand;
the shell locks and loads them into the `StockBook` of the batch.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from orderwright.domain import outside
from orderwright.domain.payment import RecordUnknown
from orderwright.domain.process.open_operations import is_open
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.routing import Warehouse
from orderwright.domain.process.runs import Run, RunKey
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
from orderwright.domain.process.steps.manual_resolution import by_hand, can_conclude
from orderwright.domain.process.steps.parcels import tracking_interval

__all__ = [
    "Changes",
    "Context",
    "StepResult",
    "StockBook",
    "StreamEvent",
    "begin",
    "by_hand",
    "can_conclude",
    "conclude",
    "doubtful",
    "stock_to_begin",
    "stock_to_conclude",
    "tracking_interval",
    "unknown",
]


def begin(view: OrderView, run: Run, context: Context) -> StepResult:
    """The first half of a step."""
    return DEFINITIONS[run.key.step].begin(view, run.key, context)


def conclude(view: OrderView, run: Run, answer: outside.Answer, context: Context) -> StepResult:
    """The second half, with the answer to the request of the first. What is decided later is asked about again."""
    handler = DEFINITIONS[run.key.step].conclude
    if handler is None:
        raise unexpected_response(run.key, answer)
    if isinstance(answer, outside.Pending):
        return StepResult(again_after=min(max(answer.after, _SOONEST), _LATEST))
    return handler(view, run.key, answer, context)


def unknown(view: OrderView, run: Run, reason: str, now: datetime) -> StepResult:
    """The outside may have acted and did not say: record it where money is concerned."""
    if not is_payment(run.key.step):
        return StepResult()
    command = RecordUnknown(reason=reason, at=now)
    return StepResult(changes=on_payment(view, command))


def doubtful(view: OrderView, run: Run) -> bool:
    """What this run asked for may have happened, although its last error alone does not say so."""
    if not is_open(view, run.key):
        return False
    if view.payment.open and is_payment(run.key.step):
        return view.payment.open.unknown or run.crashes > 0
    return run.attempts > 1 or run.crashes > 0  # parcels do not record that an outcome is unknown


def stock_to_begin(view: OrderView, key: RunKey, warehouses: Sequence[Warehouse]) -> set[str]:
    """The stock streams that `begin` of this run decides upon."""
    streams = DEFINITIONS[key.step].stock_to_begin
    return streams(view, warehouses) if streams else set()


def stock_to_conclude(view: OrderView, key: RunKey) -> set[str]:
    """The stock streams that `conclude` of this run decides upon."""
    streams = DEFINITIONS[key.step].stock_to_conclude
    return streams(view, key.part) if streams else set()


_SOONEST, _LATEST = timedelta(seconds=1), timedelta(days=1)
