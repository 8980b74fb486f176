"""The step that writes to the customer. What goes out when is for `process` to say; here is what it says."""

from collections.abc import Sequence

from orderwright.domain import outside
from orderwright.domain.keys import decode_id
from orderwright.domain.process.events import StepSucceeded
from orderwright.domain.process.order_view import OrderView, process_stream
from orderwright.domain.process.runs import RunKey
from orderwright.domain.process.scheduling import Template
from orderwright.domain.process.steps.context import Context, StepResult, accepted, unexpected_response
from orderwright.domain.process.steps.manual_answers import BY_HAND
from orderwright.domain.values import Units

Said = tuple[str, tuple[tuple[str, str], ...]]
"""The name of a letter, and its facts."""

_NAMED = 20
"""Lines in a letter."""


def begin_notify(view: OrderView, key: RunKey, _context: Context) -> StepResult:
    """A repeated letter says what the first one said, whatever has happened to the order since."""
    letter, facts = _said(view, key)
    if accepted(view).language:
        facts = (*facts, ("language", accepted(view).language))
    request = outside.NotifyCustomer(
        key=f"{key.order_id}:notify:{key.part}:{key.ordinal}",
        order_id=key.order_id,
        person=(*view.order.former_people, accepted(view).person)[0],
        template=letter,
        facts=facts,
    )
    return StepResult(request=request)


def conclude_notify(_view: OrderView, key: RunKey, answer: outside.Answer, context: Context) -> StepResult:
    match answer:
        case outside.CustomerNotified(message_id=message_id):
            detail = message_id
        case outside.Refused(code=code):
            detail = f"refused ({code})"
        case _:
            raise unexpected_response(key, answer)
    done = StepSucceeded(step=key.step, part=key.part, ordinal=key.ordinal, detail=detail, at=context.now)
    return StepResult(changes=((process_stream(key.order_id), (done,)),))


def _said(view: OrderView, key: RunKey) -> Said:
    match key.ordinal:
        case Template.SHIPPED:
            return _shipped(view, key.part)
        case Template.PLACED:
            placed = accepted(view)
            ordered = [Units(line=line.number, sku=line.sku, quantity=line.quantity) for line in placed.lines]
            return "order_placed", (_lines(ordered), *_amount(placed.total.amount, placed.total.currency))
        case Template.DELAYED:
            return "order_delayed", (_lines([waiting.units for waiting in view.order.backorders]),)
        case number if number > Template.REFUNDED:
            refund = view.payment.refunds[number - Template.REFUNDED]
            return "refunded", _amount(refund.amount(), accepted(view).total.currency)
        case number if number > Template.CANCELLED:
            return _cancelled(view, number - Template.CANCELLED)
        case number:
            code = view.payment.decline_codes.get(number - Template.PAYMENT_DECLINED)
            return "payment_unfinished" if code == outside.MUST_ACT else "payment_declined", ()


def _shipped(view: OrderView, number: int) -> Said:
    parcel = view.fulfillments[number]
    tracking = (parcel.tracking or "") if parcel.is_numbered else ""
    is_named = tracking and parcel.carrier not in {"", BY_HAND}
    return "parcel_shipped", (("tracking", tracking), *([("carrier", parcel.carrier)] if is_named else []))


def _amount(amount: int, currency: str) -> tuple[tuple[str, str], ...]:
    return ("amount", str(amount)), ("currency", currency)


def _cancelled(view: OrderView, cancellation: int) -> Said:
    """Who cancelled single lines keeps the rest of the order, and is told what he does not get."""
    reason = ("reason", str(view.order.cancel_reasons[cancellation - 1]))
    lines = view.order.cancelled_lines.get(cancellation)
    if lines is None:
        return "order_cancelled", (reason,)
    return "lines_cancelled", (reason, _lines(lines))


def _lines(some: Sequence[Units]) -> tuple[str, str]:
    named = [f"{units.quantity} x {decode_id(units.sku)}" for units in some[:_NAMED]]
    more = [f"and {len(some) - _NAMED} more"] if len(some) > _NAMED else []
    return "lines", ", ".join([*named, *more])
