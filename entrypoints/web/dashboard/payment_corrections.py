"""The forms that reverse a recorded payment or keep its excess."""

from orderwright.application.back_office.payments.corrections import (
    SHOP_PAYMENT,
    KeepExcess,
    ReversePayment,
    reversible_payments,
)
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.payments.shop_reversal import marked_payment
from orderwright.entrypoints.web.dashboard.form_parsing import note
from orderwright.entrypoints.web.dashboard.orders import confirm_on_order
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, ViewResult, action_routes


def reversal_form(name: str, context: RequestContext, order_id: str) -> Page:
    view = context.order_view(order_id)
    in_shop = view.money(marked_payment(view))
    return Page(f"forms/{name}.html", {"order_id": order_id, "payments": reversible_payments(view), "in_shop": in_shop})


def reverse(context: RequestContext, order_id: str) -> ViewResult:
    number = context.request.form.get("number", type=int)
    if context.request.form.get("number") == "shop":
        number = SHOP_PAYMENT
    elif number is None:
        raise CommandRefused("choose the payment to reverse", field="number")
    command = ReversePayment(order_id, number=number, note=note(context.request))
    return confirm_on_order(context, command, "Payment reversed.")


def excess_form(name: str, context: RequestContext, order_id: str) -> Page:
    view = context.order_view(order_id)
    return Page(f"forms/{name}.html", {"order_id": order_id, "excess": view.money(context.open_excess(view))})


def keep(context: RequestContext, order_id: str) -> ViewResult:
    amount = context.request.form.get("amount", 0, type=int)
    if not amount:
        raise CommandRefused("the order has no excess to keep")
    return confirm_on_order(context, KeepExcess(order_id, amount=amount, note=note(context.request)), "Excess kept.")


ROUTES = (
    *action_routes("/reverse-payment/<key:order_id>", "reverse_payment", reverse, reversal_form),
    *action_routes("/keep-excess/<key:order_id>", "keep_excess", keep, excess_form),
)
