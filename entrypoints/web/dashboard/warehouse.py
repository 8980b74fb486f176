"""Warehouse pages: the pick list, packing slips, shipments and short picks."""

from collections import Counter
from typing import TYPE_CHECKING, Any

from orderwright.application.commands.command import Command
from orderwright.application.commands.parcels import ReportShortPick, ShipParcel
from orderwright.entrypoints.web.dashboard.forms import key, lines
from orderwright.entrypoints.web.dashboard.order_actions import execute
from orderwright.entrypoints.web.dashboard.request_context import Done, Page, RequestContext

if TYPE_CHECKING:
    from orderwright.application.queries.pick_list import PickListEntry

SHOWN = 50


def listed(visit: RequestContext) -> Page:
    """Show the pick list, oldest first and without addresses."""
    runtime, warehouse = visit.desk.runtime, visit.asked("warehouse")
    found = [_row(one) for one in runtime.queries.pick_list.waiting(warehouse=warehouse, limit=SHOWN)]
    together = Counter[tuple[str, str, str]]()
    for one in found:
        for some in one["goods"]:
            together[one["warehouse"], some["sku"], some["name"]] += some["quantity"]
    data = {
        "parcels": found,
        "together": sorted(together.items()),
        "warehouse": warehouse,
        "warehouses": [place.id for place in runtime.settings.warehouses],
        "now": runtime.queries.now(),
        "is_full": len(found) == SHOWN,
    }
    return Page("warehouse.html", data)


def slips(visit: RequestContext) -> Page:
    """Show a packing slip for each listed parcel, and log the access to personal data."""
    pick_list = visit.desk.runtime.queries.pick_list
    found = list(pick_list.waiting(warehouse=visit.asked("warehouse"), limit=SHOWN, personal_data=True))
    return _slips(visit, found)


def slip(visit: RequestContext, number: int, order_id: str) -> Page:
    """Show the packing slip of one parcel."""
    return _slips(visit, [visit.desk.runtime.queries.pick_list.parcel(key(order_id), number, personal_data=True)])


def shipped(visit: RequestContext, number: int, order_id: str) -> Done:
    """Report that a parcel has shipped, or some of its units."""
    form = visit.request.form
    command = ShipParcel(
        order_id,
        parcel=number,
        tracking=form.get("tracking", ""),
        carrier=form.get("carrier", ""),
        lines=lines(visit.request) or None,
    )
    return _submit(visit, command, f"Parcel {number} of order {order_id} has left.")


def short(visit: RequestContext, number: int, order_id: str) -> Done:
    """Report units as missing from the shelf."""
    command = ReportShortPick(order_id, parcel=number, lines=lines(visit.request))
    return _submit(visit, command, f"Parcel {number} of order {order_id} continues without the missing units.")


def _slips(visit: RequestContext, found: "list[PickListEntry]") -> Page:
    visit.desk.users.note_openings(visit.visitor.by, [f"slip of order {one.order_id}" for one in found])
    return Page("slips.html", {"parcels": [_row(one) for one in found]})


def _row(one: "PickListEntry") -> dict[str, Any]:
    names = ("number", "sku", "name", "quantity")
    return {**one._asdict(), "goods": [dict(zip(names, some, strict=True)) for some in one.goods]}


def _submit(visit: RequestContext, command: Command, success: str) -> Done:
    warehouse = visit.request.form.get("warehouse")
    return Done(execute(visit, command, success), "warehouse", {"warehouse": warehouse} if warehouse else {})
