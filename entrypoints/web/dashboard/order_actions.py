"""Dashboard forms that run a command on an order, with the signed-in user as the actor."""

from datetime import timedelta
from enum import StrEnum

import orjson

from orderwright.application.commands.command import Command, OrderCommand
from orderwright.application.commands.orders import CancelOrder, ChangeAddress, HoldOrder, ReleaseOrder
from orderwright.application.commands.parcels import DeliveryOutcome, RecordDelivery
from orderwright.application.commands.payments import Collection, CollectPayment, RefundOrder
from orderwright.application.commands.result import Status
from orderwright.application.submission import parse_amount, parse_ship_to
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.entrypoints.web.dashboard.forms import choice, idempotency_key, key, lines, note, number
from orderwright.entrypoints.web.dashboard.request_context import Done, RequestContext

ADDRESS = ("name", "company", "street", "street2", "postal_code", "city", "region", "country")

_COLLECTED = {
    Collection.AGAIN: "The customer will be charged again.",
    Collection.ELSEWHERE: "Recorded as paid elsewhere.",
    Collection.WRITTEN_OFF: "The unpaid amount is written off.",
}
_NOT_APPLIED = {
    Status.DUPLICATE: "This form was already submitted. Nothing changed.",
    Status.NO_CHANGE: "There was nothing to do.",
    Status.TOO_LATE: "Too late: the carrier has everything. A return is offered.",
}


class RefundScope(StrEnum):
    """The options of the refund form."""

    LINES = "lines"
    AMOUNT = "amount"
    ALL = "all"


def hold(visit: RequestContext, order_id: str) -> Done:
    """Hold the order for some days, or until it is released."""
    reason, days = choice(visit.request, "reason", HoldReason), number(visit.request, "days", most=365)
    until = visit.desk.handler.now() + timedelta(days=days) if days else None
    command = HoldOrder(order_id, reason=reason, note=note(visit.request), until=until)
    return _submit(visit, command, "The order is held.")


def release(visit: RequestContext, order_id: str) -> Done:
    """Release one hold, or all holds."""
    reason = choice(visit.request, "reason", HoldReason) if visit.request.form.get("reason") else None
    command = ReleaseOrder(order_id, reason=reason, note=note(visit.request))
    return _submit(visit, command, "This hold is released." if reason else "The order is released.")


def cancel(visit: RequestContext, order_id: str) -> Done:
    """Cancel all unshipped units, or the selected ones."""
    selected, partial = lines(visit.request), visit.request.form.get("what") == "lines"
    if partial and not selected:
        raise CommandRefused("name the units to cancel, or cancel the whole order")
    reason = choice(visit.request, "reason", CancelReason)
    command = CancelOrder(order_id, lines=selected if partial else None, reason=reason, note=note(visit.request))
    return _submit(visit, command, "Cancellation requested.")


def refund(visit: RequestContext, order_id: str) -> Done:
    """Refund units, the shipping, an amount or everything."""
    form, scope = visit.request.form, choice(visit.request, "what", RefundScope)
    selected, shipping, amount = None, False, None
    if scope is RefundScope.LINES:
        selected, shipping = lines(visit.request) or None, "shipping" in form
        if not (selected or shipping):
            raise CommandRefused("name the units to refund, the shipping, an amount, or everything")
    elif scope is RefundScope.AMOUNT:
        amount = parse_amount(form.get("amount", ""), visit.desk.handler.currency(key(order_id)))
    reason = choice(visit.request, "reason", RefundReason)
    command = RefundOrder(
        order_id, lines=selected, shipping=shipping, amount=amount, reason=reason, note=note(visit.request)
    )
    return _submit(visit, command, "Refund requested. The customer will get an email.")


def collect(visit: RequestContext, order_id: str) -> Done:
    """Resolve parcels that shipped but are unpaid."""
    how = choice(visit.request, "how", Collection)
    return _submit(visit, CollectPayment(order_id, how=how, note=note(visit.request)), _COLLECTED[how])


def address(visit: RequestContext, order_id: str) -> Done:
    """Change the shipping address."""
    fields = {name: text for name in ADDRESS if (text := visit.request.form.get(name, "").strip())}
    command = ChangeAddress(order_id, address=parse_ship_to(orjson.dumps(fields)), note=note(visit.request))
    return _submit(visit, command, "Unshipped units will go to the new address.")


def parcel(visit: RequestContext, number: int, order_id: str) -> Done:
    """Record a parcel as delivered, lost or returned."""
    outcome = choice(visit.request, "fate", DeliveryOutcome)
    return _submit(visit, RecordDelivery(order_id, parcel=number, outcome=outcome), f"Parcel {number} was {outcome}.")


def execute(visit: RequestContext, command: Command, success: str) -> str:
    """Run a form's command and return the message to show."""
    result = visit.desk.handler.execute(command, actor=visit.visitor.by, key=idempotency_key(visit.request))
    if result.refusal:
        raise CommandRefused(f"Too late: {result.refusal.reason}")
    message = _NOT_APPLIED.get(result.status, success)
    if effect := str(result.effect):
        message += f" Effect: {effect}."
    if result.effect.unbilled:
        message += " Correct the stock and recall the parcel."
    if result.awaited:
        message += f" Waiting for the outcome of {', '.join(map(decode_id, result.awaited))}."
    return message


def _submit(visit: RequestContext, command: OrderCommand, success: str) -> Done:
    return Done(execute(visit, command, success), "order", {"order_id": command.order_id})
