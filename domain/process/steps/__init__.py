"""What each step does, purely: `begin` a claimed run, then `conclude` it with the answer of the outside.

A step returns a `StepResult`: the events to append, by stream, and, where the outside has to be asked, the request. Nothing here calls
anything; the shell appends the events (the intent among them) before it makes the request. A run is finished when the process
manager no longer wants it, so a step never says "done".

Steps that move stock (plan, hand over, cancel) say by `stock_to_begin` and `stock_to_conclude` which stock streams must be at hand;
the shell locks and loads them into the `StockBook` of the batch.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta

from orderwright.domain import outside
from orderwright.domain import process as processes
from orderwright.domain.payment import RecordUnknown
from orderwright.domain.process import OrderView
from orderwright.domain.process.routing import Warehouse
from orderwright.domain.process.runs import Run, RunKey, Step
from orderwright.domain.process.steps import notifications, parcels, picking, planning, refunds, termination
from orderwright.domain.process.steps import payments as money
from orderwright.domain.process.steps.context import (
    Changes,
    Context,
    StepResult,
    StockBook,
    StreamEvent,
    on_payment,
    parcel_stock,
    unexpected_response,
)
from orderwright.domain.process.steps.manual_resolution import by_hand, can_conclude, is_payment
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
    return _BEGIN[run.key.step](view, run.key, context)


def conclude(view: OrderView, run: Run, answer: outside.Answer, context: Context) -> StepResult:
    """The second half, with the answer to the request of the first. What is decided later is asked about again."""
    if run.key.step not in _CONCLUDE:
        raise unexpected_response(run.key, answer)
    if isinstance(answer, outside.Pending):
        return StepResult(again_after=min(max(answer.after, _SOONEST), _LATEST))
    return _CONCLUDE[run.key.step](view, run.key, answer, context)


def unknown(view: OrderView, run: Run, reason: str, now: datetime) -> StepResult:
    """The outside may have acted and did not say: record it where money is concerned."""
    if not is_payment(run.key.step):
        return StepResult()
    command = RecordUnknown(reason=reason, at=now)
    return StepResult(changes=on_payment(view, command))


def doubtful(view: OrderView, run: Run) -> bool:
    """What this run asked for may have happened, although its last error alone does not say so."""
    if not processes.is_open(view, run.key):
        return False
    if view.payment.open and is_payment(run.key.step):
        return view.payment.open.unknown or run.crashes > 0
    return run.attempts > 1 or run.crashes > 0  # parcels do not record that an outcome is unknown


def stock_to_begin(view: OrderView, key: RunKey, warehouses: Sequence[Warehouse]) -> set[str]:
    """The stock streams that `begin` of this run decides upon."""
    if key.step not in (Step.ALLOCATE, Step.CANCEL):
        return set()
    waiting = {processes.stock_stream(b.warehouse, b.units.sku) for b in view.order.backorders}
    if key.step is Step.ALLOCATE:
        skus = {units.sku for units in planning.by_kind(view.order)[0]}
        return waiting | {processes.stock_stream(warehouse.id, sku) for warehouse in warehouses for sku in skus}
    open_parcels = [n for n, f in view.fulfillments.items() if not (f.handed_over or f.stood_down)]
    return waiting.union(*(parcel_stock(view, number) for number in open_parcels))


def stock_to_conclude(view: OrderView, key: RunKey) -> set[str]:
    """The stock streams that `conclude` of this run decides upon."""
    return parcel_stock(view, key.part) if key.step in (Step.HAND_OVER, Step.PICK, Step.SHIP) else set()


_SOONEST, _LATEST = timedelta(seconds=1), timedelta(days=1)

_BEGIN: Mapping[Step, Callable[[OrderView, RunKey, Context], StepResult]] = {
    Step.RISK: money.begin_risk,
    Step.AUTHORIZE: money.begin_authorize,
    Step.ALLOCATE: planning.begin_allocate,
    Step.LABEL: parcels.begin_label,
    Step.PICK: picking.begin_pick,
    Step.SHIP: picking.begin_ship,
    Step.STAND_DOWN: picking.begin_stand_down,
    Step.HAND_OVER: parcels.begin_hand_over,
    Step.CAPTURE: money.begin_capture,
    Step.DELIVER: parcels.begin_deliver,
    Step.NOTIFY: notifications.begin_notify,
    Step.CANCEL: termination.begin_cancel,
    Step.VOID: money.begin_void,
    Step.REFUND: refunds.begin_refund,
    Step.REFUND_LABEL: parcels.begin_refund_label,
    Step.EXPIRE: termination.begin_expire,
    Step.CLOSE: termination.begin_close,
}

_CONCLUDE: Mapping[Step, Callable[[OrderView, RunKey, outside.Answer, Context], StepResult]] = {
    Step.RISK: money.conclude_risk,
    Step.AUTHORIZE: money.conclude_authorize,
    Step.LABEL: parcels.conclude_label,
    Step.PICK: picking.conclude_pick,
    Step.SHIP: picking.conclude_ship,
    Step.STAND_DOWN: picking.conclude_stand_down,
    Step.HAND_OVER: parcels.conclude_hand_over,
    Step.CAPTURE: money.conclude_capture,
    Step.DELIVER: parcels.conclude_deliver,
    Step.NOTIFY: notifications.conclude_notify,
    Step.VOID: money.conclude_void,
    Step.REFUND: refunds.conclude_refund,
    Step.REFUND_LABEL: parcels.conclude_refund_label,
}
