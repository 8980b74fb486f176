"""The steps that call the carrier: buy a label, hand over the parcel, and request a refund for an unused label.

`begin_*` builds a step's request, and `conclude_*` records the response. `key.part` is the parcel's number.
"""

from datetime import datetime

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.process.core.context import Context, StepResult, on_fulfillment, with_hold
from orderwright.domain.process.core.jobs import JobKey
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.pending_calls import external_call, idempotency_key, unexpected_response
from orderwright.domain.process.payments.steps import defer_until_payable
from orderwright.domain.process.shipping.departures import deduct_allocated
from orderwright.domain.process.shipping.label_requests import label_request
from orderwright.domain.streams import fulfillment_id


def _pending_since(view: OrderView, key: JobKey) -> datetime | None:
    """Return when the parcel's pending call was started, if it has one."""
    parcel = view.fulfillments[key.part]
    return parcel.open_since if parcel.open else None


def begin_label(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Request a label. A retry uses the same address as the first attempt."""
    parcel = view.fulfillments[key.part]
    address = parcel.address if parcel.open else view.order.address
    changes = on_fulfillment(view, key.part, fulfillments.StartLabel(at=context.now, address=address))
    request = label_request(
        view,
        key=idempotency_key(changes, parcel.open_key),
        parcel_id=fulfillment_id(key.order_id, key.part),
        warehouse=parcel.warehouse(),
        address=address,
        units=parcel.units,
        details=parcel.details,
    )
    since = _pending_since(view, key) if context.policy.label_keys_expire else None
    return external_call(changes, request, since, context)


def conclude_label(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    """Record the label, or hold the order if the carrier rejects the request. By default, the address is the cause."""
    match response:
        case outside.LabelBought():
            bought = fulfillments.RecordLabel(
                tracking=response.tracking,
                carrier=response.carrier,
                cost=response.cost,
                at=context.now,
                followed=response.followed,
                tracking_url=response.tracking_url,
                voidable=response.voidable,
                paper_forms=response.paper_forms,
            )
            return StepResult(changes=on_fulfillment(view, key.part, bought))
        case outside.Refused(code=code):
            rejected = fulfillments.RecordLabelRefused(code=code, at=context.now)
            has_other_cause = code.startswith((outside.MISSING_DATA, outside.LABEL_UNAVAILABLE))
            reason = HoldReason.SHIPPING_LABEL if has_other_cause else HoldReason.INCORRECT_ADDRESS
            hold = PlaceHold(reason=reason, note=f"label refused ({code})", by="carrier", at=context.now)
            return StepResult(changes=with_hold(view, on_fulfillment(view, key.part, rejected), hold))
        case _:
            raise unexpected_response(key, response)


def begin_hand_over(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Give the parcel to the carrier. A new request waits until the authorization can pay for the parcel."""
    parcel = view.fulfillments[key.part]
    deferral = None if parcel.open else defer_until_payable(view, context)  # `open`: this repeats a pending call
    if deferral is not None:
        return deferral
    changes = on_fulfillment(view, key.part, fulfillments.StartHandOver(at=context.now))
    request = outside.HandOverParcel(key=idempotency_key(changes, parcel.open_key), tracking=parcel.tracking or "")
    return external_call(changes, request, _pending_since(view, key), context)


def conclude_hand_over(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    """Record that the carrier has the parcel and deduct its stock, or hold the order if the carrier refuses it."""
    match response:
        case outside.ParcelAccepted(scan_id=scan_id):
            accepted = fulfillments.RecordHandOver(scan_id=scan_id, at=context.now)
            changes = on_fulfillment(view, key.part, accepted)
            if changes:
                changes += deduct_allocated(view, key.part, context)
            return StepResult(changes=changes)
        case outside.Refused(code=code):
            rejected = fulfillments.RecordHandOverRefused(code=code, at=context.now)
            hold = PlaceHold(reason=HoldReason.OTHER, note=f"hand-over refused ({code})", by="carrier", at=context.now)
            return StepResult(changes=with_hold(view, on_fulfillment(view, key.part, rejected), hold))
        case _:
            raise unexpected_response(key, response)


def begin_refund_label(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Ask the carrier to refund the spare label if the parcel shipped with another, or else its current label."""
    refund = fulfillments.StartLabelRefund(at=context.now, address=view.order.address)
    changes = on_fulfillment(view, key.part, refund)
    parcel = view.fulfillments[key.part]
    unused_label = parcel.spare or parcel.tracking or ""
    request = outside.RefundLabel(key=idempotency_key(changes, parcel.open_key), tracking=unused_label)
    return external_call(changes, request, _pending_since(view, key), context)


def conclude_refund_label(view: OrderView, key: JobKey, response: outside.Answer, context: Context) -> StepResult:
    match response:
        case outside.LabelRefunded():
            command = fulfillments.RecordLabelRefund(at=context.now)
        case outside.Refused(code=code):
            command = fulfillments.RecordLabelRefund(at=context.now, refused=code)
        case _:
            raise unexpected_response(key, response)
    return StepResult(changes=on_fulfillment(view, key.part, command))
