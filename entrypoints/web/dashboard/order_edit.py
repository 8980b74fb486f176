"""The dashboard form that swaps, adds and removes goods of an order, and the text of its preview."""

import re
from collections.abc import Iterator
from functools import partial

from werkzeug import Request

from orderwright.application.back_office.orders.edit_order import EditOrder
from orderwright.application.pipeline.commands.result import Effect, OrderChanged
from orderwright.application.pipeline.submission.schema import MAX_QUANTITY, MAX_WEIGHT
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import validate_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.order.editing import NewLine, Swap
from orderwright.domain.process.accounts import payer
from orderwright.domain.process.edits.rules import revision
from orderwright.domain.values import by_line
from orderwright.entrypoints.web.dashboard.confirmation import TIMES, confirm_command, unit_texts
from orderwright.entrypoints.web.dashboard.form_parsing import note, parse_amount, whole_number
from orderwright.entrypoints.web.dashboard.formatting import money
from orderwright.entrypoints.web.dashboard.orders import form_lines
from orderwright.entrypoints.web.dashboard.products import require_name, with_names
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, ViewResult, action_routes

MAX_FORM_LINES = 100
NEW_ROWS = (1, 2, 3)
_MAX_REVISION = 10**9
_SKU_FIELD = re.compile("accepted:((?:new_)?line_[0-9]{1,6}_)sku")
_CHANGED = (
    "the order changed after you opened this form. The form now shows its current items, so check your entries and "
    "review the edit again"
)


def form(name: str, context: RequestContext, order_id: str) -> Page:
    """Show the order's unshipped lines, with the revision on which the edit will be based."""
    order = with_names(context, context.order(order_id))
    view = order.view
    data = {
        "order_id": order_id,
        "currency": order.summary.currency,
        "in_shop": view.process.shop.last_read,
        "revision": revision(view),
        "lines": form_lines(order, by_line(open_units(view.order, view.handed_over())), components=False),
        "max_lines": MAX_FORM_LINES,
        "new_rows": NEW_ROWS,
        "has_gateway": context.runtime.gateway.payment_features.has_gateway,
        "emails_amount": payer.promised(view.placed) > 0 and context.runtime.settings.amount_emails,
        "filled_rows": _filled(context.request, "new_line"),
    }
    return Page(f"forms/{name}.html", data)


def edit(context: RequestContext, order_id: str) -> ViewResult:
    """Request the edit after confirmation. If the order has changed since the form was shown, report a conflict."""
    request = context.request
    currency, numbers = context.currency(order_id), _filled(request, "line")
    removed = {number: whole_number(request, f"line_{number}_remove", maximum=MAX_QUANTITY) for number in numbers}
    command = EditOrder(
        order_id,
        swap=[swap for number in numbers if (swap := _swap(request, number, currency))],
        add=[_new_line(request, row, currency) for row in _filled(request, "new_line")],
        remove={number: quantity for number, quantity in removed.items() if quantity},
        payment=_text(request, "payment") or None,
        paid_by=_text(request, "paid_by") or None,
        revision=whole_number(request, "revision", maximum=_MAX_REVISION),
        notify=None if "notify_amount" in request.form and "notify" not in request.form else "notify" in request.form,
        note=note(request),
    )
    for match in filter(None, map(_SKU_FIELD.fullmatch, request.form)):
        require_name(context, order_id, match[1] + "sku", match[1] + "name")
    done = Redirect("Edit requested.", "order", {"order_id": order_id})
    new_lines: list[Swap | NewLine] = [*command.swap, *command.add]
    names = {line.sku: line.name for line in new_lines if line.name}
    try:
        explain = partial(_explain, command, sends_email=context.sends_email)
        return confirm_command(context, command, done, subject=f"Order {order_id}", explain=explain, names=names)
    except OrderChanged as error:
        view = context.order_view(order_id)
        is_busy = view.order.editing or view.order.cancelling
        reason = _CHANGED if command.revision != revision(view) else error.reason
        pending = ". Another change of the order is still in progress" if is_busy and reason is _CHANGED else ""
        raise CommandRefused(reason + pending, field="conflict") from None


def _filled(request: Request, prefix: str) -> list[int]:
    """Return the numbers of the rows that have any input. Their fields are named `PREFIX_NUMBER_FIELD`."""
    matches = (re.fullmatch(prefix + "_([0-9]{1,6})_[a-z]+", name) for name in request.form if _text(request, name))
    return sorted({int(match[1]) for match in matches if match})


def _swap(request: Request, number: int, currency: str) -> Swap | None:
    prefix = f"line_{number}_"
    if not any(_text(request, prefix + name) for name in ("sku", "name", "units", "price")):
        return None
    price = _text(request, prefix + "price")
    return Swap(
        line=number,
        sku=_sku(request, prefix + "sku"),
        name=_text(request, prefix + "name"),
        quantity=_units(request, prefix + "units") if _text(request, prefix + "units") else None,
        amount=parse_amount(price, currency, prefix + "price", allow_zero=True) if price else None,
    )


def _new_line(request: Request, row: int, currency: str) -> NewLine:
    prefix = f"new_line_{row}_"
    return NewLine(
        sku=_sku(request, prefix + "sku"),
        quantity=_units(request, prefix + "units"),
        amount=parse_amount(_text(request, prefix + "price"), currency, prefix + "price", allow_zero=True),
        name=_text(request, prefix + "name"),
        weight_g=whole_number(request, prefix + "weight", maximum=MAX_WEIGHT),
    )


def _text(request: Request, name: str) -> str:
    return request.form.get(name, "").strip()


def _sku(request: Request, name: str) -> str:
    if not (text := _text(request, name)):
        raise CommandRefused("enter the SKU, or clear the other fields of this line", field=name)
    return validate_id(text, name)


def _units(request: Request, name: str) -> int:
    if not (units := whole_number(request, name, maximum=MAX_QUANTITY)):
        raise CommandRefused("enter a number of units above zero", field=name)
    return units


def _explain(command: EditOrder, effect: Effect, *, sends_email: bool) -> Iterator[tuple[str, str]]:
    yield from explain_edit(effect, paid_by=command.paid_by)
    if command.notify:
        yield "Email", "The customer gets an email." if sends_email else "The customer gets no email."
    elif command.notify is None and sends_email:
        yield "Email", "The customer gets an email if the amount to pay changes."


def explain_edit(effect: Effect, *, paid_by: str | None) -> Iterator[tuple[str, str]]:
    """Return the sections of an edit's review, which state only what the edit changes."""
    assert effect.total is not None  # noqa: S101 - every edit has one
    for text in unit_texts(effect.units):
        yield "Remove", text
    for line in effect.added:
        yield "Add", f"{line.quantity} {TIMES} {line.sku} for {money(line.amount, effect.total.currency)}"
    for text in unit_texts(effect.out_of_stock):
        yield "Out of stock", text
    for text in _money(effect, paid_by):
        yield "Payment", text
    keeps_goods = sorted((u.sku, u.quantity) for u in effect.units) == sorted((u.sku, u.quantity) for u in effect.added)
    for number in effect.changed_parcels:
        yield f"Parcel {number}", "Its contents change, so do not use a label that you printed for it."
    if effect.added and not effect.changed_parcels and not keeps_goods:
        yield "Parcel", "The new units join a waiting parcel where they can, which then gets a new label."


def _money(effect: Effect, paid_by: str | None) -> Iterator[str]:
    for amount, text in (
        (effect.surcharge, "is charged to the payment token. If that fails, the order stays as it is"),
        (effect.settled, f"is recorded as paid by {paid_by}" if paid_by else "is paid with the rest"),
        (effect.released, "of the authorization is released"),
        (effect.refunded, f"is refunded {effect.refund_condition}".strip()),
        (effect.owed, "is owed to the customer. The order then says who repays it"),
    ):
        if amount:
            yield f"{money(amount.amount, amount.currency)} {text}."


ROUTES = action_routes("/edit/<key:order_id>", "edit_order", edit, form)
