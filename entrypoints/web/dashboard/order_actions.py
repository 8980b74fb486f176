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
from orderwright.entrypoints.web.dashboard.forms import choice, idempotency_key, lines, note, number, parse_id
from orderwright.entrypoints.web.dashboard.request_context import Redirect, RequestContext

ADDRESS = ("name", "company", "street", "street2", "postal_code", "city", "region", "country")

_COLLECTED = {
    Collection.AGAIN: "The customer will be charged again.",
    Collection.ELSEWHERE: "Recorded as paid elsewhere.",
    Collection.WRITTEN_OFF: "The unpaid amount is written off.",
}
_NOT_APPLIED = {
    Status.DUPLICATE: "This form was already submitted. Nothing changed.",
    Status.NO_CHANGE: "There was nothing to do.",
    Status.TOO_LATE: "Too late: all units have shipped. A return is offered instead.",
}


class RefundScope(StrEnum):
    """The options of the refund form."""

    LINES = "lines"
    AMOUNT = "amount"
    ALL = "all"


def hold(context: RequestContext, order_id: str) -> Redirect:
    """Hold the order for some days, or until it is released."""
    reason, days = choice(context.request, "reason", HoldReason), number(context.request, "days", maximum=365)
    until = context.services.handler.now() + timedelta(days=days) if days else None
    command = HoldOrder(order_id, reason=reason, note=note(context.request), until=until)
    return _submit(context, command, "The order is on hold.")


def release(context: RequestContext, order_id: str) -> Redirect:
    """Release one hold, or all holds."""
    reason = choice(context.request, "reason", HoldReason) if context.request.form.get("reason") else None
    command = ReleaseOrder(order_id, reason=reason, note=note(context.request))
    return _submit(context, command, "This hold is released." if reason else "The order is released.")


def cancel(context: RequestContext, order_id: str) -> Redirect:
    """Cancel all unshipped units, or the selected ones."""
    selected, partial = lines(context.request), context.request.form.get("scope") == "lines"
    if partial and not selected:
        raise CommandRefused("select the units to cancel, or cancel the whole order")
    reason = choice(context.request, "reason", CancelReason)
    command = CancelOrder(order_id, lines=selected if partial else None, reason=reason, note=note(context.request))
    return _submit(context, command, "Cancellation requested.")


def refund(context: RequestContext, order_id: str) -> Redirect:
    """Refund units, the shipping, an amount or everything."""
    form, scope = context.request.form, choice(context.request, "scope", RefundScope)
    selected, shipping, amount = None, False, None
    if scope is RefundScope.LINES:
        selected, shipping = lines(context.request) or None, "shipping" in form
        if not (selected or shipping):
            raise CommandRefused("select the units to refund, the shipping, an amount, or everything")
    elif scope is RefundScope.AMOUNT:
        amount = parse_amount(form.get("amount", ""), context.services.handler.currency(parse_id(order_id)))
    reason = choice(context.request, "reason", RefundReason)
    command = RefundOrder(
        order_id, lines=selected, shipping=shipping, amount=amount, reason=reason, note=note(context.request)
    )
    return _submit(context, command, "Refund requested. The customer will get an email.")


def collect(context: RequestContext, order_id: str) -> Redirect:
    """Resolve parcels that shipped but are unpaid."""
    how = choice(context.request, "resolution", Collection)
    return _submit(context, CollectPayment(order_id, how=how, note=note(context.request)), _COLLECTED[how])


def address(context: RequestContext, order_id: str) -> Redirect:
    """Change the shipping address."""
    fields = {name: text for name in ADDRESS if (text := context.request.form.get(name, "").strip())}
    command = ChangeAddress(order_id, address=parse_ship_to(orjson.dumps(fields)), note=note(context.request))
    return _submit(context, command, "Unshipped units will go to the new address.")


def parcel(context: RequestContext, number: int, order_id: str) -> Redirect:
    """Record a parcel as delivered, lost or returned."""
    outcome = choice(context.request, "outcome", DeliveryOutcome)
    return _submit(context, RecordDelivery(order_id, parcel=number, outcome=outcome), f"Parcel {number} was {outcome}.")


def execute(context: RequestContext, command: Command, success: str) -> str:
    """Run a form's command and return the message to show."""
    result = context.services.handler.execute(command, actor=context.user.actor, key=idempotency_key(context.request))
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


def _submit(context: RequestContext, command: OrderCommand, success: str) -> Redirect:
    return Redirect(execute(context, command, success), "order", {"order_id": command.order_id})
