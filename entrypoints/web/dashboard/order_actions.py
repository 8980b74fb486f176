"""Handle the dashboard forms that change an order, such as cancel and refund. Each change records who made it."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import timedelta
from enum import StrEnum

import orjson
from werkzeug import Request

from orderwright.application.commands.command import OrderCommand
from orderwright.application.commands.orders import CancelOrder, ChangeAddress, HoldOrder, ReleaseOrder
from orderwright.application.commands.payments import Collection, CollectPayment, RefundOrder
from orderwright.application.commands.result import Effect, EffectChanged
from orderwright.application.shipping.commands import DeliveryOutcome, RecordDelivery
from orderwright.application.submission import parse_amount, parse_ship_to
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import CancelReason, HoldReason
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.values import Address
from orderwright.entrypoints.web.dashboard.confirmation import confirm_command, run_command
from orderwright.entrypoints.web.dashboard.form_parsing import (
    choice,
    lines,
    note,
    number,
    parse_id,
    parse_major_units,
)
from orderwright.entrypoints.web.dashboard.request_context import Redirect, RequestContext, ViewResult

ADDRESS = ("name", "company", "street", "street2", "postal_code", "city", "region", "country")

_COLLECTIONS = {
    Collection.AGAIN: ("The customer will be charged again.", "Charge the customer again"),
    Collection.ELSEWHERE: ("Recorded as paid elsewhere.", "Mark as paid elsewhere"),
    Collection.WRITTEN_OFF: ("The unpaid amount is written off.", "Write off the unpaid parcels"),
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


def release(context: RequestContext, order_id: str) -> ViewResult:
    """Release one hold, or all holds. A release that has an effect on money needs confirmation."""
    if "confirmed" in context.request.form and "reason" not in context.request.form:
        raise CommandRefused("no hold was selected; choose the hold to release", field="reason")
    reason = choice(context.request, "reason", HoldReason) if context.request.form.get("reason") else None
    command = ReleaseOrder(order_id, reason=reason, note=note(context.request))
    done = Redirect("This hold is released." if reason else "The order is released.", "order", {"order_id": order_id})
    if not context.request.form.get("confirmed"):
        with suppress(EffectChanged):
            return run_command(context, command, done, expect=Effect())
    return confirm_on_order(context, command, done.message, "Release the hold" if reason else "Release all holds")


def cancel(context: RequestContext, order_id: str) -> ViewResult:
    """Cancel all unshipped units, or the selected ones."""
    selected, scope = lines(context.request), context.request.form.get("scope")
    if scope == "lines" and not selected:
        raise CommandRefused(
            "no quantity was entered; enter the units to cancel, or choose all unshipped units", field="lines"
        )
    if scope != "lines" and selected:
        raise CommandRefused(
            'you entered quantities but chose to cancel all units: choose "Only these units", or clear the quantities',
            field="lines",
        )
    reason = choice(context.request, "reason", CancelReason)
    command = CancelOrder(order_id, lines=selected or None, reason=reason, note=note(context.request))
    return confirm_on_order(context, command, "Cancellation requested.", "Cancel {units}")


def refund(context: RequestContext, order_id: str) -> ViewResult:
    """Refund units, the shipping, an amount or everything."""
    request = context.request
    selected, shipping, amount = lines(request), "shipping" in request.form, _refund_amount(context, order_id)
    entered = {RefundScope.AMOUNT: amount is not None, RefundScope.LINES: bool(selected or shipping)}
    implied = next((option for option, is_entered in entered.items() if is_entered), None)
    scope = choice(request, "scope", RefundScope) if "scope" in request.form else implied
    if scope is None:
        raise CommandRefused("no refund option was selected; choose what to refund", field="scope")
    for option, is_entered in entered.items():
        if is_entered and option is not scope:
            raise CommandRefused(
                "you filled in this field but selected a different refund option: clear the field, or change the "
                "refund option",
                field=option,
            )
    if not entered.get(scope, True):
        raise CommandRefused("enter what to refund: an amount or a number of units", field=scope)
    reason = choice(request, "reason", RefundReason)
    command = RefundOrder(
        order_id, lines=selected or None, shipping=shipping, amount=amount, reason=reason, note=note(request)
    )
    return confirm_on_order(context, command, "Refund requested.", warning="Includes shipping." if shipping else "")


def collect(context: RequestContext, order_id: str) -> ViewResult:
    """Resolve parcels that shipped but are unpaid."""
    how = choice(context.request, "resolution", Collection)
    return confirm_on_order(context, CollectPayment(order_id, how=how, note=note(context.request)), *_COLLECTIONS[how])


def address(context: RequestContext, order_id: str) -> Redirect:
    """Change the shipping address."""
    command = ChangeAddress(order_id, address=parse_address(context.request), note=note(context.request))
    return _submit(context, command, "Unshipped units will go to the new address.")


def parcel(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Record a parcel as delivered, lost or returned."""
    outcome = choice(context.request, "outcome", DeliveryOutcome)
    command = RecordDelivery(order_id, parcel=number, outcome=outcome)
    return confirm_on_order(context, command, f"Parcel {number} was {outcome}.", f"Record {{units}} as {outcome}")


def parse_address(request: Request) -> Address:
    """Parse the fields of a shipping address."""
    fields = {name: text for name in ADDRESS if (text := request.form.get(name, "").strip())}
    return parse_ship_to(orjson.dumps(fields))


def confirm_on_order(
    context: RequestContext,
    command: OrderCommand,
    success: str,
    action: str = "",
    *,
    warning: str = "",
    details: Sequence[str] = (),
) -> ViewResult:
    """Run a command after confirmation, then return to its order."""
    done = Redirect(success, "order", {"order_id": command.order_id})
    return confirm_command(
        context, command, done, subject=f"Order {command.order_id}", action=action, warning=warning, details=details
    )


def _refund_amount(context: RequestContext, order_id: str) -> int | None:
    """Parse `amount_major`, or the `amount` field of earlier releases, in which `500` means minor units."""
    major, legacy = (context.request.form.get(name, "").strip() for name in ("amount_major", "amount"))
    if major and legacy:
        raise CommandRefused("send either `amount_major` or `amount`, not both", field="amount")
    if not (major or legacy):
        return None
    currency = context.services.handler.currency(parse_id(order_id))
    return parse_major_units(major, currency) if major else parse_amount(legacy, currency)


def _submit(context: RequestContext, command: OrderCommand, success: str) -> Redirect:
    return run_command(context, command, Redirect(success, "order", {"order_id": command.order_id}))
