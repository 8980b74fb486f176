"""The steps that judge and move money: risk, authorization, capture and void.

Each is `begin` (record the intent, name the request) and `conclude` (record the answer). A begin that finds its intent recorded
already asks for an inquiry instead of a second try. Where nothing is to be paid, nothing is asked: gateways refuse an amount of 0.
"""

from collections.abc import Sequence
from datetime import datetime

from orderwright.domain import order as orders
from orderwright.domain import outside
from orderwright.domain import payment as payments
from orderwright.domain.order import CancelReason, HoldReason, PlaceHold
from orderwright.domain.process.order_view import OrderView, fulfillment_id
from orderwright.domain.process.pricing import parcel_value, value_handed_over, value_ordered, value_to_come
from orderwright.domain.process.runs import RunKey
from orderwright.domain.process.scheduling import ended_unseen, to_capture
from orderwright.domain.process.steps.context import (
    Changes,
    Context,
    StepResult,
    accepted,
    ask,
    held_by,
    intent,
    on_order,
    on_payment,
    unexpected_response,
)
from orderwright.domain.values import Money


def begin_risk(view: OrderView, key: RunKey, _context: Context) -> StepResult:
    placed = accepted(view)
    request = outside.AssessRisk(
        key=f"{key.order_id}:risk" + (f":{key.ordinal}" if key.ordinal > 1 else ""),
        order_id=key.order_id,
        person=placed.person,
        total=placed.total,
        country=placed.country,
    )
    return StepResult(request=request)


def conclude_risk(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    if not isinstance(answer, outside.RiskVerdict):
        raise unexpected_response(key, answer)
    if key.ordinal != view.order.address + 1:
        return StepResult()  # of an address that it does not go to any more
    command = orders.RecordRisk(decision=answer.decision, score=answer.score, reasons=answer.reasons, at=context.now)
    return StepResult(changes=on_order(view, command))


def _since(view: OrderView) -> datetime | None:
    return view.payment.open.started_at if view.payment.open else None


def _open_key(view: OrderView) -> str | None:
    return view.payment.open.key if view.payment.open else None


def begin_authorize(view: OrderView, key: RunKey, context: Context) -> StepResult:
    placed, already = accepted(view), view.payment.open
    amount = already.amount if already and already.amount else value_to_come(view)
    if ended_unseen(view, context.policy):
        amount = value_ordered(view)
    token = already.token if already else view.order.payment_token
    command = payments.StartAuthorization(order_id=key.order_id, amount=amount, token=token, at=context.now)
    if amount.amount == 0:
        free = payments.RecordAuthorized(reference="", amount=amount, expires_at=context.now, at=context.now)
        return StepResult(changes=on_payment(view, command, free))
    changes = on_payment(view, command)
    request = outside.AuthorizePayment(
        key=intent(changes, _open_key(view)),
        order_id=key.order_id,
        amount=amount,
        token=token or placed.payment_token,
    )
    return ask(changes, request, _since(view), context)


def conclude_authorize(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    now = context.now
    match answer:
        case outside.PaymentAuthorized():
            command = payments.RecordAuthorized(
                reference=answer.reference,
                amount=answer.amount,
                expires_at=answer.expires_at,
                at=now,
                one_capture=answer.one_capture or context.policy.one_capture,
                one_use=answer.one_use,
            )
            return StepResult(changes=on_payment(view, command))
        case outside.PaymentCaptured(reference=reference, amount=amount):
            taken = payments.RecordAuthorized(
                reference=reference, amount=amount, expires_at=now, at=now, taken=reference
            )
            return StepResult(changes=on_payment(view, taken))
        case outside.PaymentDeclined(code=code, hard=hard):
            changes = on_payment(view, payments.RecordDeclined(code=code, hard=hard, at=now))
            nothing_left = not (view.order.to_plan() or view.order.assignments)
            if not changes or view.order.is_ending() or nothing_left:
                return StepResult(changes=changes)
            return StepResult(changes=changes + _after_decline(view, answer, context))
        case _:
            raise unexpected_response(key, answer)


def _gives_up(view: OrderView, answer: outside.PaymentDeclined, context: Context) -> bool:
    if view.payment.authorized is None:
        return answer.hard
    return context.policy.cancel_unpaid and view.payment.one_use and not _is_owed(view)


def _is_owed(view: OrderView) -> bool:
    """Something was sent and is not paid."""
    return any(
        parcel.handed_over and not view.payment.is_paid(fulfillment_id(view.order_id, number))
        for number, parcel in view.fulfillments.items()
    )


def _after_decline(view: OrderView, answer: outside.PaymentDeclined, context: Context) -> Changes:
    """Only who has never paid anything is cancelled at once: whoever has waited for his goods may name another means of payment.

    For what was sent nobody's patience ends.
    """
    note, now = f"payment declined ({answer.code})", context.now
    if _gives_up(view, answer, context):
        return on_order(view, orders.RequestCancellation(reason=CancelReason.DECLINED, note=note, by="payment", at=now))
    until = None if _is_owed(view) else now + context.policy.payment_answer
    return on_order(
        view, orders.PlaceHold(reason=HoldReason.AWAITING_PAYMENT, note=note, by="payment", at=now, until=until)
    )


def expires_too_soon(view: OrderView, context: Context) -> bool:
    """The authorization will not live long enough to be captured after a hand-over now.

    With gateways that free the rest after the first capture, it has ended with that.
    """
    payment = view.payment
    if payment.taken:
        return False
    if payment.remainder() > 0 and payment.drawn_on and (payment.one_capture or context.policy.one_capture):
        return True
    last_call = payment.last_call(context.policy.authorization_margin)
    return last_call is not None and context.now >= last_call


def begin_capture(view: OrderView, key: RunKey, context: Context) -> StepResult:
    identity = fulfillment_id(key.order_id, key.part)
    already = view.payment.open
    if already and already.amount:
        amount, along, last = already.amount, already.along, already.last
    else:
        own = parcel_value(view, key.part)
        along = _along(view, key.part, own)
        amount, last = _sum(own, along), _is_last(view, key.part, along)
    command = payments.StartCapture(
        fulfillment_id=identity,
        amount=amount,
        allowance=value_handed_over(view),
        at=context.now,
        last=last,
        along=along,
    )
    if amount.amount == 0 or view.payment.taken:
        reference = view.payment.taken if amount.amount else ""
        done = payments.RecordCaptured(fulfillment_id=identity, reference=reference, amount=amount, at=context.now)
        return StepResult(changes=on_payment(view, command, done))
    changes = on_payment(view, command)
    request = outside.CapturePayment(
        key=intent(changes, _open_key(view)), authorization=view.payment.reference or "", amount=amount, last=last
    )
    return ask(changes, request, _since(view), context)


def _along(view: OrderView, number: int, amount: Money) -> tuple[payments.ParcelShare, ...]:
    """What else has left is paid by the same capture where there is but one, as far as the authorization reaches.

    Parcels that cost nothing are left out: of them the gateway is told nothing.
    """
    payment = view.payment
    if not payment.one_capture or payment.taken or amount.amount == 0:
        return ()
    shares: list[payments.ParcelShare] = []
    total, together = amount.amount, [number]
    for other in to_capture(view):
        share = parcel_value(view, other, after=together) if other != number else None
        if share and share.amount and total + share.amount <= payment.remainder():
            shares.append(payments.ParcelShare(fulfillment_id=fulfillment_id(view.order_id, other), amount=share))
            total += share.amount
            together.append(other)
    return tuple(shares)


def _sum(amount: Money, along: Sequence[payments.ParcelShare]) -> Money:
    return Money(amount=amount.amount + sum([share.amount.amount for share in along]), currency=amount.currency)


def _is_last(view: OrderView, number: int, along: Sequence[payments.ParcelShare]) -> bool:
    """Everything else is paid, cancelled or written off."""
    these = {fulfillment_id(view.order_id, number), *(share.fulfillment_id for share in along)}
    others = [parcel for parcel in view.order.assignments if parcel.fulfillment_id not in these]
    return not view.order.to_plan() and all(view.payment.is_paid(parcel.fulfillment_id) for parcel in others)


def conclude_capture(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    identity, now = fulfillment_id(key.order_id, key.part), context.now
    match answer:
        case outside.PaymentCaptured(reference=reference, amount=amount):
            done = payments.RecordCaptured(fulfillment_id=identity, reference=reference, amount=amount, at=now)
            return StepResult(changes=on_payment(view, done))
        case outside.Refused(code=code):
            refused = payments.RecordCaptureRefused(fulfillment_id=identity, code=code, at=now)
            note = f"capture refused ({code}){_too_late(view, now)}"
            hold = PlaceHold(reason=HoldReason.AWAITING_PAYMENT, note=note, by="payment", at=now)
            return StepResult(changes=held_by(view, on_payment(view, refused), hold))
        case _:
            raise unexpected_response(key, answer)


def _too_late(view: OrderView, now: datetime) -> str:
    """What the person who looks at a refused capture must know: a further try at a dead authorization is refused as well."""
    ended = view.payment.expires_at
    if ended is None or now < ended:
        return ""
    return f": the authorization ended at {ended:%Y-%m-%d %H:%M} UTC, the goods are handed over; collect the money in another way"


def begin_void(view: OrderView, key: RunKey, context: Context) -> StepResult:
    if view.payment.taken:
        return StepResult(changes=_give_back(view, context))
    start = payments.StartVoid(order_id=key.order_id, at=context.now)
    once = view.payment.one_capture or context.policy.one_capture
    if once and view.payment.drawn_on and view.payment.open is None:
        return StepResult(changes=on_payment(view, start, payments.RecordVoided(reference="", at=context.now)))
    changes = on_payment(view, start)
    request = outside.VoidPayment(key=intent(changes, _open_key(view)), authorization=view.payment.reference or "")
    return ask(changes, request, _since(view), context)


def _give_back(view: OrderView, context: Context) -> Changes:
    """What was taken for goods that will not be sent belongs to no parcel: it is booked under number 0, and refunded."""
    rest = Money(amount=view.payment.remainder(), currency=accepted(view).total.currency)
    nothing = fulfillment_id(view.order_id, 0)
    captured = payments.StartCapture(
        fulfillment_id=nothing,
        amount=rest,
        allowance=view.payment.authorized or rest,
        at=context.now,
    )
    done = payments.RecordCaptured(fulfillment_id=nothing, reference=view.payment.taken, amount=rest, at=context.now)
    back = payments.PromiseRefund(
        amount=rest, reason=payments.RefundReason.NOT_SENT, by="payment", note="", at=context.now
    )
    return on_payment(view, captured, done, back)


def conclude_void(view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    match answer:
        case outside.PaymentVoided(reference=reference):
            return StepResult(changes=on_payment(view, payments.RecordVoided(reference=reference, at=context.now)))
        case outside.Refused(code=code):
            return StepResult(changes=on_payment(view, payments.RecordVoidRefused(code=code, at=context.now)))
        case _:
            raise unexpected_response(key, answer)
