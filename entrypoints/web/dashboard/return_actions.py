"""Handle the dashboard forms for returns, exchanges and reshipments."""

import re
from collections.abc import Iterator
from typing import Any

from werkzeug import Request

from orderwright.application.queries.display_formatting import format_money
from orderwright.application.returns import commands as returns
from orderwright.application.returns import lost_and_damaged_parcels
from orderwright.application.returns.settlement import SettlingCommand
from orderwright.domain.errors import CommandRefused
from orderwright.domain.returns import EarlierRefunds, ParcelProblem, Resolution, ReturnReason
from orderwright.entrypoints.web.dashboard.form_parsing import choice, lines, note, parse_id, parse_major_units
from orderwright.entrypoints.web.dashboard.order_actions import ADDRESS, confirm_on_order, parse_address
from orderwright.entrypoints.web.dashboard.request_context import RequestContext, ViewResult

SETTLE_LATER = "later"
_SKU = re.compile(r"sku-([0-9]{1,6})")
_SETTLEMENTS = {
    Resolution.REFUND: "settle {units}",
    Resolution.REPLACE: "replace {units}",
    Resolution.NONE: "settle {units} without compensation",
}


def create(context: RequestContext, order_id: str) -> ViewResult:
    """Create an approved return."""
    request = context.request
    command = returns.CreateReturn(
        order_id,
        lines=_required_lines(request),
        reason=choice(request, "reason", ReturnReason),
        label="label" in request.form,
        override_window="override_window" in request.form,
        warehouse=request.form.get("warehouse", ""),
        note=note(request),
    )
    action = "Create a return for {units}" + (" and buy a return label" if command.label else "")
    return confirm_on_order(context, command, "The return is approved.", action, warning="The customer gets an email.")


def approve(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Approve a requested return."""
    command = returns.ApproveReturn(order_id, number=number, note=note(context.request))
    item = context.services.handler.load_order(parse_id(order_id)).view.returns.require(number)
    action = "Approve the return of {units}" + (" and buy a return label" if item.label.requested else "")
    return confirm_on_order(context, command, f"Return {number} is approved.", action)


def reject(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Reject a requested return."""
    command = returns.RejectReturn(order_id, number=number, note=note(context.request))
    return confirm_on_order(context, command, f"Return {number} is rejected.", "Reject the return of {units}")


def cancel(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Cancel a return for which no goods have arrived."""
    command = returns.CancelReturn(order_id, number=number, note=note(context.request))
    return confirm_on_order(context, command, f"Return {number} is cancelled.", "Cancel the return of {units}")


def buy_label(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Order a prepaid label for an existing return."""
    command = returns.RequestReturnLabel(order_id, number=number)
    return confirm_on_order(context, command, "The label is ordered.", f"Buy a label for return {number}")


def receive(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Restock or write off the units that arrived, and optionally settle the return."""
    arrived, damaged = _required_lines(context.request), lines(context.request, "damaged")
    command = returns.ReceiveReturn(
        order_id,
        number=number,
        restock=True,
        lines=arrived,
        damaged=damaged,
        warehouse=context.request.form.get("warehouse", ""),
        **_terms(context, order_id),
    )
    total, written_off = (sum(quantity for _, quantity in units) for units in (arrived, damaged))
    action = f"Receive {total} unit{'s' if total > 1 else ''}" if command.resolution else "Receive {units}"
    action += f" ({written_off} written off)" if written_off else ""
    return _confirm(context, command, f"Return {number} is {'settled' if command.resolution else 'received'}.", action)


def settle(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Refund or exchange the received units."""
    command = returns.SettleReturn(order_id, number=number, **_terms(context, order_id))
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
    currency = context.services.handler.currency(parse_id(order_id))
    return {
        "resolution": None if form["resolution"] == SETTLE_LATER else choice(request, "resolution", Resolution),
        "fee": parse_major_units(form.get("fee", "0"), currency, field="fee", allow_zero=True),
        "shipping": "shipping" in form,
        "skus": {int(line[1]): sku for name, sku in form.items() if (line := _SKU.fullmatch(name))},
        "address": parse_address(request) if form.keys() & ADDRESS else None,
        "replacement_id": form.get("replacement_id", ""),
        "earlier_refunds": choice(request, "earlier_refunds", EarlierRefunds) if "earlier_refunds" in form else None,
        "note": note(request),
    }


def _confirm(context: RequestContext, command: SettlingCommand, success: str, receipt: str = "") -> ViewResult:
    action = ", ".join(filter(None, (receipt, _SETTLEMENTS[command.resolution] if command.resolution else "")))
    return confirm_on_order(context, command, success, action, details=list(_details(context, command)))


def _details(context: RequestContext, command: SettlingCommand) -> Iterator[str]:
    """Describe the terms that the command's effect does not show."""
    if command.fee:
        currency = context.services.handler.currency(parse_id(command.order_id))
        yield f"A fee of {format_money(command.fee, currency)} is withheld."
    if command.shipping:
        yield "The refund includes shipping."
    if command.earlier_refunds:
        yield f"Earlier refunds are {'' if command.earlier_refunds is EarlierRefunds.DEDUCT else 'not '}deducted."
    for line, sku in (command.skus or {}).items():
        yield f"Line {line} is exchanged for {sku}."
    if command.address:
        address = ", ".join(filter(None, (getattr(command.address, name) for name in ADDRESS)))
        yield f"The replacement ships to {address}."
