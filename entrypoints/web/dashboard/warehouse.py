"""Dashboard views for warehouse staff: list parcels to pick, print packing slips, report shipments and shortages."""

from collections import Counter
from typing import TYPE_CHECKING, Any

from orderwright.application.commands.command import Command
from orderwright.application.commands.parcels import ReportShortPick, ShipParcel
from orderwright.entrypoints.web.dashboard.forms import lines, parse_id
from orderwright.entrypoints.web.dashboard.order_actions import execute
from orderwright.entrypoints.web.dashboard.request_context import Page, Redirect, RequestContext

if TYPE_CHECKING:
    from orderwright.application.queries.pick_list import PickListEntry

PAGE_SIZE = 50


def index(context: RequestContext) -> Page:
    """Show the pick list, oldest first and without addresses."""
    runtime, warehouse = context.services.runtime, context.query_param("warehouse")
    parcels = [_row(parcel) for parcel in runtime.queries.pick_list.waiting(warehouse=warehouse, limit=PAGE_SIZE)]
    totals = Counter[tuple[str, str, str]]()
    for parcel in parcels:
        for line in parcel["goods"]:
            totals[parcel["warehouse"], line["sku"], line["name"]] += line["quantity"]
    data = {
        "parcels": parcels,
        "totals": sorted(totals.items()),
        "warehouse": warehouse,
        "warehouses": [configured.id for configured in runtime.settings.warehouses],
        "now": runtime.queries.now(),
        "has_more": len(parcels) == PAGE_SIZE,
    }
    return Page("warehouse.html", data)


def slips(context: RequestContext) -> Page:
    """Show a packing slip for each listed parcel, and log the access to personal data."""
    pick_list = context.services.runtime.queries.pick_list
    parcels = list(pick_list.waiting(warehouse=context.query_param("warehouse"), limit=PAGE_SIZE, personal_data=True))
    return _slips(context, parcels)


def slip(context: RequestContext, number: int, order_id: str) -> Page:
    """Show the packing slip of one parcel."""
    return _slips(
        context, [context.services.runtime.queries.pick_list.parcel(parse_id(order_id), number, personal_data=True)]
    )


def shipped(context: RequestContext, number: int, order_id: str) -> Redirect:
    """Report that a parcel has shipped, or some of its units."""
    form = context.request.form
    command = ShipParcel(
        order_id,
        parcel=number,
        tracking=form.get("tracking", ""),
        carrier=form.get("carrier", ""),
        lines=lines(context.request) or None,
    )
    return _submit(context, command, f"Parcel {number} of order {order_id} has shipped.")


def short(context: RequestContext, number: int, order_id: str) -> Redirect:
    """Report units as missing from the shelf."""
    command = ReportShortPick(order_id, parcel=number, lines=lines(context.request))
    return _submit(context, command, f"Parcel {number} of order {order_id} continues without the missing units.")


def _slips(context: RequestContext, parcels: "list[PickListEntry]") -> Page:
    context.services.users.log_data_access(
        context.user.actor, [f"slip of order {parcel.order_id}" for parcel in parcels]
    )
    return Page("packing_slips.html", {"parcels": [_row(parcel) for parcel in parcels]})


def _row(parcel: "PickListEntry") -> dict[str, Any]:
    names = ("number", "sku", "name", "quantity")
    return {**parcel._asdict(), "goods": [dict(zip(names, line, strict=True)) for line in parcel.goods]}


def _submit(context: RequestContext, command: Command, success: str) -> Redirect:
    warehouse = context.request.form.get("warehouse")
    return Redirect(execute(context, command, success), "warehouse", {"warehouse": warehouse} if warehouse else {})
