"""Register, start and conclude the steps of order processing. Each step is a pure function in its subject's folder.

A step first returns events and, optionally, a request to an external service. The worker stores the events and sends
the request. The step then turns the response into more events.

A step that changes stock declares which stock records it needs, so that the worker can lock and load them first.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from orderwright.domain import outside
from orderwright.domain.outside_text import ExplainedPending
from orderwright.domain.payment import RecordUnknown
from orderwright.domain.process.core.context import Context, StepResult, StockBook, on_payment
from orderwright.domain.process.core.jobs import Job, JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.pending_calls import is_open, unexpected_response
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.edits import steps as edit_steps
from orderwright.domain.process.payments.sync import sync_first
from orderwright.domain.process.recovery import guard
from orderwright.domain.process.shipping.parcels import limit_pending_hand_over
from orderwright.domain.process.steps import provider_guard
from orderwright.domain.process.steps.definitions import DEFINITIONS, is_payment
from orderwright.domain.process.steps.manual_resolution import can_resolve, resolve_manually

__all__ = ["Context", "StepResult", "StockBook", "can_resolve", "resolve_manually"]  # besides the functions below


def begin(view: OrderView, job: Job, context: Context) -> StepResult:
    """Start a step and return its events and its request, if any. It is finished once it is no longer scheduled.

    After a change of provider or a database restore, or if the payment may have changed, a comparison comes first.
    """
    if context.providers or view.process.providers.changes:
        return provider_guard.begin_guarded(view, job.key, context, _begin)
    return _begin(view, job.key, context)


def _begin(view: OrderView, key: JobKey, context: Context) -> StepResult:
    recovery_result = guard.recover_first(view, key, context) if context.restore else None
    if recovery_result is not None:
        return recovery_result
    sync_request = sync_first(view, key, context) if context.policy.sync_payments else None
    if sync_request is not None:
        return sync_request
    result = DEFINITIONS[key.step].begin(view, key, context)
    return guard.look_up_first(view, result) if context.restore else result


def conclude(view: OrderView, job: Job, response: outside.Answer, context: Context) -> StepResult:
    """Process the response to a step's request. A `Pending` response schedules another poll."""
    handler = DEFINITIONS[job.key.step].conclude
    if handler is None:
        raise unexpected_response(job.key, response)
    if isinstance(response, outside.ProvidersCompared):
        return StepResult(again_after=_MIN_POLL_DELAY)
    if isinstance(response, outside.Pending) and job.key.step is Step.SURCHARGE:
        response = edit_steps.stop_waiting(view, job.key, response, context)  # an overdue checkout counts as declined
    if isinstance(response, outside.Pending) and job.key.step is Step.HAND_OVER:
        limit_pending_hand_over(view, job.key, context)
    # The sync step polls a pending refund. Polling it here would block the order's other payment operations.
    if isinstance(response, outside.Pending) and not (job.key.step is Step.REFUND and context.policy.sync_payments):
        delay = min(max(response.after, _MIN_POLL_DELAY), _MAX_POLL_DELAY)
        reason = response.reason if isinstance(response, ExplainedPending) else ""
        return StepResult(again_after=delay, wait_reason=reason)
    return handler(view, job.key, response, context)


def record_unknown_outcome(view: OrderView, job: Job, reason: str, now: datetime) -> StepResult:
    """Record that the outcome of a payment call is unknown. Other steps record nothing."""
    if not is_payment(job.key.step):
        return StepResult()
    command = RecordUnknown(reason=reason, at=now)
    return StepResult(changes=on_payment(view, command))


def may_have_taken_effect(view: OrderView, job: Job) -> bool:
    """Return whether the job's call may have taken effect, regardless of its latest error."""
    if not is_open(view, job.key):
        return False
    if view.payment.open and is_payment(job.key.step):
        return view.payment.open.unknown or job.crashes > 0
    return job.attempts > 1 or job.crashes > 0  # parcels do not record that an outcome is unknown


def stock_to_begin(view: OrderView, key: JobKey, warehouses: Sequence[Warehouse]) -> set[str]:
    """Return the stock streams that `begin` needs: the step's own, or else those that `recover_first` may change."""
    streams = DEFINITIONS[key.step].stock_to_begin
    return streams(view, warehouses) if streams else guard.stock_to_dispatch(view, key, warehouses)


def stock_to_conclude(view: OrderView, key: JobKey) -> set[str]:
    streams = DEFINITIONS[key.step].stock_to_conclude
    return streams(view, key.part) if streams else set()


_MIN_POLL_DELAY = timedelta(seconds=1)
_MAX_POLL_DELAY = timedelta(days=1)
