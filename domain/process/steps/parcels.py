"""The steps of one parcel: label, hand-over, delivery, and the refund of a label that is not needed any more."""

from datetime import datetime, timedelta

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain import stock as stocks
from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.process.order_view import OrderView, fulfillment_id
from orderwright.domain.process.runs import RunKey
from orderwright.domain.process.scheduling import awaits_capture
from orderwright.domain.process.steps.context import (
    Context,
    StepResult,
    accepted,
    ask,
    held_by,
    intent,
    on_fulfillment,
    on_payment,
    on_stock,
    parcel_stock,
    unexpected_response,
)
from orderwright.domain.process.steps.payments import expires_too_soon


def _since(view: OrderView, key: RunKey) -> datetime | None:
    parcel = view.fulfillments[key.part]
    return parcel.open_since if parcel.open else None


def begin_label(view: OrderView, key: RunKey, context: Context) -> StepResult:
    """A repeated call is about the address that the first one was about."""
    parcel, order, placed = view.fulfillments[key.part], view.order, accepted(view)
    address = parcel.address if parcel.open else order.address
    changes = on_fulfillment(view, key.part, fulfillments.StartLabel(at=context.now, address=address))
    identity = fulfillment_id(key.order_id, key.part)
    request = outside.BuyLabel(
        key=intent(changes, parcel.open_key),
        fulfillment_id=identity,
        warehouse=parcel.created.warehouse if parcel.created else "",
        person=(*order.former_people, placed.person)[address],
        units=sum(units.quantity for units in parcel.units),
    )
    return ask(changes, request, _since(view, key), context)


def conclude_label(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    match answer:
        case outside.LabelBought():
            bought = fulfillments.RecordLabel(
                tracking=answer.tracking,
                carrier=answer.carrier,
                cost=answer.cost,
                at=context.now,
                followed=answer.followed,
            )
            return StepResult(changes=on_fulfillment(view, key.part, bought))
        case outside.Refused(code=code):
            refused = fulfillments.RecordLabelRefused(code=code, at=context.now)
            hold = PlaceHold(
                reason=HoldReason.INCORRECT_ADDRESS, note=f"label refused ({code})", by="carrier", at=context.now
            )
            return StepResult(changes=held_by(view, on_fulfillment(view, key.part, refused), hold))
        case _:
            raise unexpected_response(key, answer)


def begin_hand_over(view: OrderView, key: RunKey, context: Context) -> StepResult:
    if not view.fulfillments[key.part].open and (waits := may_leave(view, context)) is not None:
        return waits
    changes = on_fulfillment(view, key.part, fulfillments.StartHandOver(at=context.now))
    request = outside.HandOverParcel(
        key=intent(changes, view.fulfillments[key.part].open_key), tracking=view.fulfillments[key.part].tracking or ""
    )
    return ask(changes, request, _since(view, key), context)


def may_leave(view: OrderView, context: Context) -> StepResult | None:
    """None, unless the authorization cannot pay for this parcel; then what is done about that.

    Of an authorization that came before `Authorized.one_capture` was recorded, the process manager does not know that a parcel has to wait.
    """
    if expires_too_soon(view, context):
        changes = on_payment(view, payments.RecordExpiring(at=context.now))
        return StepResult(changes=changes, again_after=None if changes else _until_money_moves(view, context))
    is_short_of_money = view.payment.remainder() > 0 and not view.payment.taken
    if context.policy.one_capture and is_short_of_money and awaits_capture(view):
        return StepResult(again_after=_until_money_moves(view, context))
    return None


def _until_money_moves(view: OrderView, context: Context) -> timedelta:
    """A gateway may take days for an answer: the longer it has taken already, the more seldom we look."""
    asked = view.payment.open.started_at if view.payment.open else context.now
    return min(max((context.now - asked) / 10, _SOONEST), _LATEST)


def conclude_hand_over(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    identity = fulfillment_id(key.order_id, key.part)
    match answer:
        case outside.ParcelAccepted(scan_id=scan_id):
            accepted = fulfillments.RecordHandOver(scan_id=scan_id, at=context.now)
            changes = on_fulfillment(view, key.part, accepted)
            if changes:
                for stream in sorted(parcel_stock(view, key.part)):
                    changes += on_stock(context, stream, stocks.ConfirmShipped(fulfillment_id=identity))
            return StepResult(changes=changes)
        case outside.Refused(code=code):
            refused = fulfillments.RecordHandOverRefused(code=code, at=context.now)
            hold = PlaceHold(reason=HoldReason.OTHER, note=f"hand-over refused ({code})", by="carrier", at=context.now)
            return StepResult(changes=held_by(view, on_fulfillment(view, key.part, refused), hold))
        case _:
            raise unexpected_response(key, answer)


_SOONEST, _LATEST = timedelta(seconds=1), timedelta(hours=1)
TRACKING_INTERVALS = (timedelta(milliseconds=200), timedelta(seconds=1), timedelta(minutes=1), timedelta(hours=1))


def begin_deliver(view: OrderView, key: RunKey, context: Context) -> StepResult:
    """What went by another carrier than ours is taken for delivered in the end, if nobody says anything else."""
    parcel = view.fulfillments[key.part]
    if parcel.followed or parcel.left_at is None:
        return StepResult(request=outside.TrackParcel(tracking=parcel.tracking or ""))
    left = parcel.left_at + context.policy.unheard_of - context.now
    if left > timedelta(0):
        return StepResult(again_after=left)
    return StepResult(changes=on_fulfillment(view, key.part, fulfillments.RecordDelivered(at=context.now)))


def conclude_deliver(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    if not isinstance(answer, outside.ParcelStatus):
        raise unexpected_response(key, answer)
    match answer.status:
        case "in_transit":
            since = min(answer.at, view.fulfillments[key.part].left_at or answer.at)
            return StepResult(again_after=tracking_interval(context.now - since))
        case "delivered":
            return StepResult(changes=on_fulfillment(view, key.part, fulfillments.RecordDelivered(at=answer.at)))
        case fate:
            return StepResult(
                changes=on_fulfillment(view, key.part, fulfillments.RecordUndelivered(fate=fate, at=answer.at))
            )


def tracking_interval(under_way: timedelta) -> timedelta:
    """How long to wait before asking again: the longer a parcel travels, the more seldom."""
    for interval in TRACKING_INTERVALS:
        if under_way < interval * 20:
            return interval
    return TRACKING_INTERVALS[-1]


def begin_refund_label(view: OrderView, key: RunKey, context: Context) -> StepResult:
    refund = fulfillments.StartLabelRefund(at=context.now, address=view.order.address)
    changes = on_fulfillment(view, key.part, refund)
    parcel = view.fulfillments[key.part]
    request = outside.RefundLabel(key=intent(changes, parcel.open_key), tracking=parcel.spare or parcel.tracking or "")
    return ask(changes, request, _since(view, key), context)


def conclude_refund_label(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    match answer:
        case outside.LabelRefunded():
            command = fulfillments.RecordLabelRefund(at=context.now)
        case outside.Refused(code=code):
            command = fulfillments.RecordLabelRefund(at=context.now, refused=code)
        case _:
            raise unexpected_response(key, answer)
    return StepResult(changes=on_fulfillment(view, key.part, command))
