"""Start, repeat and find an order's calls to external services. A pending (`open`) call has no recorded result yet."""

from datetime import datetime, timedelta
from typing import Any

from orderwright.domain import outside
from orderwright.domain.errors import Poison
from orderwright.domain.process.core.context import Changes, Context, StepResult
from orderwright.domain.process.core.jobs import JobKey, Step
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.streams import fulfillment_number


def awaited(view: OrderView) -> tuple[str, ...]:
    """Return the idempotency keys of the payment's and the parcels' pending calls, for which a cancellation waits."""
    payment = (view.payment.open.key,) if view.payment.open else ()
    return payment + tuple(parcel.open_key for _, parcel in sorted(view.fulfillments.items()) if parcel.open)


def is_open(view: OrderView, key: JobKey) -> bool:
    """Return whether this job has started an external call whose result is not recorded."""
    if key.step is Step.RETURN_LABEL:
        item = view.returns.by_number.get(key.part)
        return item is not None and item.label.open is not None and key.ordinal == item.label.calls
    if key.step is Step.SURCHARGE:
        surcharge = view.payment.surcharges.get(key.part)
        return surcharge is not None and surcharge.open is not None and key.ordinal == surcharge.calls
    if operation := view.payment.open:
        part = fulfillment_number(operation.fulfillment_id)
        if key == JobKey(view.order_id, Step(operation.operation), part, operation.ordinal):
            return True
    parcel = view.fulfillments.get(key.part)
    if parcel is None or parcel.open is None:
        return False
    return (key.step, key.ordinal) == (Step(parcel.open), parcel.open_ordinal())


def external_call(changes: Changes, request: outside.Request, since: datetime | None, context: Context) -> StepResult:
    """Build the result for an external call.

    If `changes` records the start of a new call, the worker sends the request directly. If the call was started
    earlier, at `since`, the worker looks up its status first. Without `since`, the call's key never expires.
    """
    if changes or since is None:
        return StepResult(changes=changes, request=request, inquire=not changes)
    remaining = context.policy.may_act_for(since, context.now)
    if remaining > timedelta(0):
        return StepResult(request=request, inquire=True, resend_within=remaining)
    return StepResult(request=request, inquire=True, may_resend=False)


def idempotency_key(changes: Changes, recorded: str | None) -> str:
    """Return the idempotency key of the `*Started` event in `changes`, or else the previously `recorded` key."""
    started: Any = changes[0][1][0] if changes else None  # the first event of the first stream
    key = started.key if started else recorded
    if not key:
        raise Poison("no event records the start of this external call, so it has no idempotency key")
    return str(key)


def unexpected_response(key: JobKey, response: outside.Answer) -> Poison:
    return Poison(f"{key}: {type(response).__name__} is not a valid response for this step")
