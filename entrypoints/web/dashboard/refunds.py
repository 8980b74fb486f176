"""The forms that approve a refund, withdraw it, or answer its question about earlier refunds."""

from collections.abc import Iterator
from contextlib import suppress
from enum import StrEnum

from orderwright.application.back_office.payments.refund_commands import DecideRefund, RefundOrder, WithdrawRefund
from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment.events import RefundReason
from orderwright.domain.process import OrderView
from orderwright.domain.process.accounts.approved_refunds import statuses
from orderwright.domain.process.payments.earlier_refunds import about_goods
from orderwright.domain.process.payments.refund_decisions import withdrawable_numbers
from orderwright.domain.process.payments.refund_limits import order_limit
from orderwright.domain.process.payments.refunds import refundable_amount, refundable_shipping, refundable_units
from orderwright.domain.returns import EarlierRefunds
from orderwright.entrypoints.web.dashboard.action_buttons import cancellable_units
from orderwright.entrypoints.web.dashboard.form_parsing import choice, lines, note
from orderwright.entrypoints.web.dashboard.needs_attention import item_form
from orderwright.entrypoints.web.dashboard.orders import confirm_on_order, entered_amount, form_lines
from orderwright.entrypoints.web.dashboard.products import with_names
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, ViewResult, action_routes


class RefundScope(StrEnum):
    """The options of the refund form."""

    LINES = "lines"
    AMOUNT = "amount"
    ALL = "all"


def refund_form(name: str, context: RequestContext, order_id: str) -> Page:
    order = with_names(context, context.order(order_id))
    view = order.view
    data = {
        "order_id": order_id,
        "order": order.summary,
        "cancellable": bool(cancellable_units(view)),
        "refundable": form_lines(order, refundable_units(view)),
        "refundable_amount": refundable_amount(view),
        "refund_limit": order_limit(view).total,
        "shipping": _unrefunded_shipping(view),
        "earlier": about_goods(view).amount,
        "reasons": RefundReason,
    }
    return Page(f"forms/{name}.html", data)


def refund(context: RequestContext, order_id: str) -> ViewResult:
    """Refund units, the shipping, an amount or everything."""
    request = context.request
    selected, shipping, amount = lines(request), "shipping" in request.form, entered_amount(context, order_id)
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
    # The form says whether it asked, because a repeated submission would find its own refund in the order.
    if scope is not RefundScope.ALL and "shows_earlier_refunds" in request.form and not earlier_refunds_answer(context):
        raise CommandRefused("choose whether to deduct or ignore the earlier refunds", field="earlier_refunds")
    reason = choice(request, "reason", RefundReason)
    command = RefundOrder(
        order_id,
        lines=selected or None,
        shipping=shipping,
        amount=amount,
        reason=reason,
        note=note(request),
        earlier_refunds=earlier_refunds_answer(context),
        outside_gateway="outside_gateway" in request.form,
    )
    details = list(refund_details(command.earlier_refunds, outside_gateway=command.outside_gateway))
    return confirm_on_order(
        context, command, "Refund requested.", warning="Includes shipping." if shipping else "", details=details
    )


def withdrawal_form(name: str, context: RequestContext, order_id: str) -> Page:
    view = context.order_view(order_id)
    amounts = dict.fromkeys(withdrawable_numbers(view), 0)
    for part in statuses(view):
        if part.number in amounts:
            amounts[part.number] += part.amount
    return Page(
        f"forms/{name}.html", {"order_id": order_id, "amounts": amounts, "currency": view.placed.total.currency}
    )


def withdraw(context: RequestContext, order_id: str) -> ViewResult:
    """Withdraw the unpaid part of a refund."""
    number = context.request.form.get("number", type=int)
    if number is None:
        raise CommandRefused("choose the refund to withdraw", field="number")
    command = WithdrawRefund(order_id, number=number, note=note(context.request))
    return confirm_on_order(context, command, "Refund withdrawn.")


def decide(context: RequestContext, order_id: str) -> ViewResult:
    """Answer a needs-attention item about earlier refunds."""
    request = context.request
    answer = choice(request, "earlier_refunds", EarlierRefunds)
    command = DecideRefund(order_id, item=request.form.get("item", ""), earlier_refunds=answer, note=note(request))
    return confirm_on_order(context, command, "Answer recorded.", f"{answer} the earlier refunds", is_final=True)


def earlier_refunds_answer(context: RequestContext) -> EarlierRefunds | None:
    request = context.request
    return choice(request, "earlier_refunds", EarlierRefunds) if request.form.get("earlier_refunds") else None


def refund_details(answer: EarlierRefunds | None, *, outside_gateway: bool) -> Iterator[str]:
    """Describe the choices that a refund's effect does not show."""
    if answer:
        yield f"Earlier refunds are {'' if answer is EarlierRefunds.DEDUCT else 'not '}deducted."
    if outside_gateway:
        yield "You repay this refund yourself, and then record the repayment."


def _unrefunded_shipping(view: OrderView) -> int:
    with suppress(CommandRefused):
        return refundable_shipping(view)
    return 0


ROUTES = (
    *action_routes("/refund/<key:order_id>", "refund", refund, refund_form),
    *action_routes("/withdraw-refund/<key:order_id>", "withdraw_refund", withdraw, withdrawal_form),
    *action_routes("/decide-refund/<key:order_id>", "decide_refund", decide, item_form),
)
