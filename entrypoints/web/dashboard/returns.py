"""Dashboard pages and forms for returns, exchanges and reshipments."""

import re
from collections import Counter
from collections.abc import Iterator
from typing import Any

from werkzeug import Request, Response
from werkzeug.exceptions import Forbidden
from werkzeug.utils import redirect

from orderwright.application.back_office.returns import commands, lost_and_damaged_parcels
from orderwright.application.back_office.returns.settlement import SettlingCommand
from orderwright.application.pipeline.commands.validation import one_of
from orderwright.domain.errors import CommandRefused, NotFound
from orderwright.domain.id_encoding import decode_id, encode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.returns import eligibility, order_charges
from orderwright.domain.returns import ParcelProblem, Resolution, ReturnReason, ReturnStatus
from orderwright.domain.town_line import town_line
from orderwright.domain.values import by_line
from orderwright.entrypoints.web.dashboard.form_parsing import choice, lines, note, page_position, parse_amount
from orderwright.entrypoints.web.dashboard.formatting import money
from orderwright.entrypoints.web.dashboard.orders import ADDRESS, confirm_on_order, form_lines, parse_address
from orderwright.entrypoints.web.dashboard.products import require_name, with_names
from orderwright.entrypoints.web.dashboard.refunds import earlier_refunds_answer, refund_details
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.shipping import file_response
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, Route, ViewResult, action_routes

PAGE_SIZE = 50
SETTLE_LATER = "later"
_SKU = re.compile(r"sku-([0-9]{1,6})")
_TEXT = re.compile(r"text-([0-9]{1,6})")
_NAME = re.compile(r"name-([0-9]{1,6})")
_SETTLEMENTS = {
    Resolution.REFUND: "complete the return of {units}",
    Resolution.REPLACE: "replace {units}",
    Resolution.NONE: "complete the return of {units} without compensation",
}


def index(context: RequestContext) -> Page:
    """List the returns of all orders, latest status change first."""
    queries, name = context.runtime.queries, context.query_param("status")
    status = one_of(ReturnStatus, name, "status") if name else None
    page = list(queries.returns.recent(status, limit=PAGE_SIZE, before=page_position(context.request)))
    data = {
        "status": status,
        "entries": [entry for _, entry in page],
        "names": context.customer_names(entry.order_id for _, entry in page),
        "products": queries.products.names(line.sku for _, entry in page for line in entry.lines[:3]),
        "line_names": queries.products.names_in_orders(entry.order_id for _, entry in page),
        "before": page[-1][0] if len(page) == PAGE_SIZE else None,
        "behind_s": queries.pipeline.behind_s(),
    }
    return Page("returns.html", data)


def action_form(name: str, context: RequestContext, order_id: str, number: int = 0) -> Page:
    """Show the form of an action. `number` identifies a return or, for `resolve_parcel`, a parcel."""
    runtime, handler = context.runtime, context.runtime.handler()
    order = with_names(context, context.order(order_id))
    view, window = order.view, handler.policy.calendar_return_window()
    unbilled = name == "create_return" and _is_unbilled(context.request, view)
    quantities = eligibility.unbilled_units(view) if unbilled else _quantities(name, view, number)
    data = {
        "order_id": order_id,
        "view": view,
        "number": number,
        "lines": form_lines(order, quantities, bundles=name not in {"receive_return", "resolve_parcel"}),  # prefilled
        "unbilled": unbilled,
        "is_late": not unbilled and bool(quantities - eligibility.units_within_window(view, window, handler.now())),
        "window_days": window.days,
        "currency": order.summary.currency,
        "charges": order_charges.not_refunded(view.paid_order()),
        "preselected": _preselected_charges(context, name, view, number),
        "warehouses": [warehouse.id for warehouse in runtime.settings.warehouses],
        "choices": {"reason": ReturnReason, "problem": ParcelProblem},
    }
    return Page(f"forms/{name}.html", data)


def _preselected_charges(context: RequestContext, name: str, view: OrderView, number: int) -> order_charges.Charges:
    """Suggest all charges if the customer has received nothing, and by a setting the shipping of a complete return."""
    charges = order_charges.not_refunded(view.paid_order())
    is_whole_claim = name in {"resolve_parcel", "resolve_replacement"} and "units" not in context.request.args
    if is_whole_claim and order_charges.is_total_loss(view, _quantities(name, view, number), number):
        return charges
    if name in {"receive_return", "settle_return"} and context.runtime.settings.refund_shipping_on_full_return:
        item = view.returns.require(number)
        if order_charges.are_last_goods(view, item.reserved() if name == "receive_return" else item.received()):
            return order_charges.Charges(shipping=charges.shipping)
    return order_charges.Charges()


def _is_unbilled(request: Request, view: OrderView) -> bool:
    """Return whether the new return is for goods that shipped after their cancellation or twice."""
    return "unbilled" in request.values or bool(
        eligibility.unbilled_units(view) and not eligibility.returnable_units(view)
    )


def _quantities(name: str, view: OrderView, number: int) -> Counter[int]:
    """Return the units to which an action can apply."""
    match name:
        case "create_return":
            return eligibility.returnable_units(view)
        case "receive_return":
            return view.returns.require(number).outstanding()
        case "settle_return":
            return view.returns.require(number).to_settle()
        case "resolve_replacement":
            return eligibility.cancelled_replacement_units(view)
        case "resolve_parcel":
            if number not in eligibility.shipped_parcels(view):
                raise CommandRefused(f"this order has no shipped parcel {number}")
            return eligibility.require_claimable_units(view, number)
        case _:
            return by_line(view.returns.require(number).opened.units)


def create(context: RequestContext, order_id: str) -> ViewResult:
    """Create an approved return."""
    request = context.request
    command = commands.CreateReturn(
        order_id,
        lines=_required_lines(request),
        reason=choice(request, "reason", ReturnReason),
        label="label" in request.form,
        override_window="override_window" in request.form,
        warehouse=request.form.get("warehouse", ""),
        note=note(request),
        unbilled="unbilled" in request.form,
    )
    action = "Create a return for {units}" + (" and buy a return label" if command.label else "")
    warning = "The customer gets an email." if context.sends_email else "The customer gets no email."
    return confirm_on_order(context, command, "The return is approved.", action, warning=warning)


def approve(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Approve a requested return."""
    command = commands.ApproveReturn(order_id, number=number, note=note(context.request))
    item = context.order_view(order_id).returns.require(number)
    action = "Approve the return of {units}" + (" and buy a return label" if item.label.requested else "")
    return confirm_on_order(context, command, f"Return {number} is approved.", action)


def reject(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Reject a requested return."""
    command = commands.RejectReturn(order_id, number=number, note=note(context.request))
    return confirm_on_order(context, command, f"Return {number} is rejected.", "Reject the return of {units}")


def cancel(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Cancel a return for which no goods have arrived."""
    command = commands.CancelReturn(order_id, number=number, note=note(context.request))
    return confirm_on_order(context, command, f"Return {number} is cancelled.", "Cancel the return of {units}")


def buy_label(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Order a prepaid label for an existing return."""
    command = commands.RequestReturnLabel(order_id, number=number)
    return confirm_on_order(context, command, "The label is ordered.", f"Buy a label for return {number}")


def return_label(context: RequestContext, number: int, order_id: str) -> Response:
    """Serve the label of a return."""
    file = context.print_batches().return_label(order_id, number, actor=context.user.actor)
    return file_response("return-label", file.content(), file.media_type)


def open_in_shop(context: RequestContext, order_id: str) -> Response:
    """Redirect to the order's page in the administration of its connected shop."""
    read = context.order_view(order_id).paid_order().process.shop.last_read
    if not (read and read.url):
        raise NotFound("this order has no page in a connected shop")
    return redirect(read.url)


def receive(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Restock or write off the units that arrived. With the operate role, optionally settle the return too."""
    settles = context.request.form.get("resolution", SETTLE_LATER) != SETTLE_LATER
    if settles and not context.has_role(Role.OPERATE):
        raise Forbidden(f"Settling a return requires the operate role. You have the {context.user.role} role.")
    arrived = _required_lines(context.request)
    command = commands.ReceiveReturn(
        order_id,
        number=number,
        restock=True,
        lines=arrived,
        damaged=lines(context.request, "damaged"),
        warehouse=context.request.form.get("warehouse", ""),
        **_terms(context, order_id),
    )
    total = sum(quantity for _, quantity in arrived)
    action = f"Receive {total} unit{'s' if total > 1 else ''}" if command.resolution else "Receive {units}"
    return _confirm(context, command, f"Return {number} is {'settled' if command.resolution else 'received'}.", action)


def settle(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Refund or exchange the received units."""
    command = commands.SettleReturn(order_id, number=number, **_terms(context, order_id))
    return _confirm(context, command, f"Return {number} is settled.")


def resolve_parcel(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Reship or refund a lost, damaged or returned parcel."""
    command = lost_and_damaged_parcels.ResolveParcel(
        order_id,
        parcel=number,
        problem=choice(context.request, "problem", ParcelProblem),
        lines=_required_lines(context.request),
        restock="restock" in context.request.form,
        **_terms(context, order_id),
    )
    return _confirm(context, command, f"The claim for parcel {number} is settled.")


def resolve_replacement(context: RequestContext, order_id: str) -> ViewResult:
    """Compensate the customer for a cancelled replacement order."""
    command = lost_and_damaged_parcels.ResolveCancelledReplacement(order_id, **_terms(context, order_id))
    return _confirm(context, command, "The cancelled replacement is settled.")


def _required_lines(request: Request) -> list[tuple[int, int]]:
    """Parse the quantities. An empty form is an error, because a command without lines applies to all units."""
    if not (selected := lines(request)):
        raise CommandRefused("no quantity was entered; enter at least one unit", field="lines")
    return selected


def _terms(context: RequestContext, order_id: str) -> dict[str, Any]:
    """Parse the arguments of `SettlingCommand`, which refuses those that do not apply to the resolution."""
    request = context.request
    form = {name: text.strip() for name, text in request.form.items() if text.strip()}
    if "resolution" not in form:
        raise CommandRefused("choose what the customer gets, such as a refund or a replacement", field="resolution")
    currency = context.currency(order_id)
    is_refund = form["resolution"] == Resolution.REFUND  # a preselected box is also sent with any other choice
    skus = {int(line[1]): sku for name, sku in form.items() if (line := _SKU.fullmatch(name))}
    for number in skus if form["resolution"] == Resolution.REPLACE else ():
        require_name(context, order_id, f"sku-{number}", f"name-{number}")
    return {
        "resolution": None if form["resolution"] == SETTLE_LATER else choice(request, "resolution", Resolution),
        "fee": parse_amount(form.get("fee", "0"), currency, "fee", allow_zero=True),
        "shipping": is_refund and "shipping" in request.form,
        "order_fees": is_refund and "order_fees" in request.form,
        "skus": skus,
        "names": {int(line[1]): text for name, text in form.items() if (line := _NAME.fullmatch(name))},
        "texts": {int(line[1]): text for name, text in form.items() if (line := _TEXT.fullmatch(name))},
        "address": parse_address(request) if form.keys() & ADDRESS else None,
        "replacement_id": form.get("replacement_id", ""),
        "earlier_refunds": earlier_refunds_answer(context),
        "outside_gateway": is_refund and "outside_gateway" in request.form,
        "note": note(request),
    }


def _confirm(context: RequestContext, command: SettlingCommand, success: str, receipt: str = "") -> ViewResult:
    action = ", ".join(filter(None, (receipt, _SETTLEMENTS[command.resolution] if command.resolution else "")))
    details = list(_details(context, command))
    return confirm_on_order(context, command, success, action, details=details, is_final=bool(command.resolution))


def _details(context: RequestContext, command: SettlingCommand) -> Iterator[str]:
    """Describe the terms that the command's effect does not show."""
    if command.fee:
        yield f"A fee of {money(command.fee, context.currency(command.order_id))} is withheld."
    if command.resolution is Resolution.REFUND:
        yield from _charge_details(context, command)
    yield from refund_details(command.earlier_refunds, outside_gateway=command.outside_gateway)
    for number, sku in (command.skus or {}).items():
        line = context.order_view(command.order_id).placed.lines_by_number().get(number)
        if line:  # the command refuses any other number
            listed = context.runtime.queries.products.catalog_names([encode_id(sku)])
            name = (command.names or {}).get(number) or listed.get(encode_id(sku))
            yield f"{line.name or decode_id(line.sku)} is exchanged for {f'{name} ({sku})' if name else sku}."
    for number, text in (command.texts or {}).items():
        yield f"Line {number} gets the text “{text}”."
    if command.address:
        to = command.address
        town = town_line(to.city, to.region, to.postal_code, to.country)
        address = ", ".join(filter(None, (to.name, to.company, to.street, to.street2, town, to.country)))
        yield f"The replacement ships to {address}."


def _charge_details(context: RequestContext, command: SettlingCommand) -> Iterator[str]:
    """Say which of the order's charges the refund includes, and which the shop keeps."""
    paid = context.order_view(command.order_id).paid_order()
    charges = order_charges.not_refunded(paid)
    for name, amount, is_included in (
        ("shipping", charges.shipping, command.shipping),
        ("order fees", charges.order_fees, command.order_fees),
    ):
        if is_included:
            yield f"The refund includes {name}."
        elif amount:
            yield f"The shop keeps {money(amount, paid.placed.total.currency)} for {name}."


ROUTES = (
    Route("/return-label/<int:number>/<key:order_id>", "return_label", Role.OPERATE, return_label),
    Route("/open-in-shop/<key:order_id>", "open_in_shop", Role.LOOK, open_in_shop),
    Route("/returns", "returns", Role.LOOK, index),
    *action_routes("/create-return/<key:order_id>", "create_return", create, action_form),
    *action_routes("/approve-return/<int:number>/<key:order_id>", "approve_return", approve, action_form),
    *action_routes("/reject-return/<int:number>/<key:order_id>", "reject_return", reject, action_form),
    *action_routes("/cancel-return/<int:number>/<key:order_id>", "cancel_return", cancel, action_form),
    *action_routes(
        "/receive-return/<int:number>/<key:order_id>", "receive_return", receive, action_form, Role.WAREHOUSE
    ),
    *action_routes("/settle-return/<int:number>/<key:order_id>", "settle_return", settle, action_form),
    *action_routes("/buy-return-label/<int:number>/<key:order_id>", "buy_return_label", buy_label, action_form),
    *action_routes("/resolve-parcel/<int:number>/<key:order_id>", "resolve_parcel", resolve_parcel, action_form),
    *action_routes("/resolve-replacement/<key:order_id>", "resolve_replacement", resolve_replacement, action_form),
)
