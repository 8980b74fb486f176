"""The warehouse: what is to send, the slips that go into the parcels, and what has left or is missing."""

from collections import Counter
from typing import TYPE_CHECKING, Any

from orderwright.application.commands import parcels
from orderwright.domain.errors import CommandRefused
from orderwright.domain.keys import decode_id
from orderwright.entrypoints.web.dashboard.forms import command_id, key, lines
from orderwright.entrypoints.web.dashboard.request_context import Done, Page, RequestContext

if TYPE_CHECKING:
    from orderwright.application.commands.handler import Report
    from orderwright.application.queries.pick_list import PickListEntry

SHOWN = 50
_ANYWAY = "It was taken out of work before, and nobody pays for it. Correct the stock, and call it back."


def listed(visit: RequestContext) -> Page:
    """What is to send, the longest waiting first, without saying to whom."""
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
    """A slip for each parcel of the list, with its address; who opens them is recorded."""
    pick_list = visit.desk.runtime.queries.pick_list
    found = list(pick_list.waiting(warehouse=visit.asked("warehouse"), limit=SHOWN, personal_data=True))
    return _slips(visit, found)


def slip(visit: RequestContext, number: int, order_id: str) -> Page:
    """That of one parcel."""
    return _slips(visit, [visit.desk.runtime.queries.pick_list.parcel(key(order_id), number, personal_data=True)])


def shipped(visit: RequestContext, number: int, order_id: str) -> Done:
    """A parcel has left, or some units of it."""
    form = visit.request.form
    tracking, carrier = form.get("tracking", "").strip(), form.get("carrier", "").strip()
    report = parcels.shipped(
        number, tracking=tracking, carrier=carrier, lines=lines(visit.request), by=visit.visitor.by
    )
    return _reported(visit, number, order_id, report, "has left")


def short(visit: RequestContext, number: int, order_id: str) -> Done:
    """Some units are not on the shelf."""
    if not (missing := lines(visit.request)):
        raise CommandRefused("say how many units are missing")
    report = parcels.short(number, missing, by=visit.visitor.by)
    return _reported(visit, number, order_id, report, "goes without what is missing")


def _slips(visit: RequestContext, found: "list[PickListEntry]") -> Page:
    visit.desk.users.note_openings(visit.visitor.by, [f"slip of order {one.order_id}" for one in found])
    return Page("slips.html", {"parcels": [_row(one) for one in found]})


def _row(one: "PickListEntry") -> dict[str, Any]:
    names = ("number", "sku", "name", "quantity")
    return {**one._asdict(), "goods": [dict(zip(names, some, strict=True)) for some in one.goods]}


def _reported(visit: RequestContext, number: int, order_id: str, report: "Report", words: str) -> Done:
    inner, by = key(order_id), visit.visitor.by
    done = visit.desk.handler.on_parcel(inner, number, report, command_id=command_id(visit.request), actor=by)
    told = f"Parcel {number} of order {decode_id(inner)} {words}." if done.events else "It was reported before."
    if "SentAnyway" in done.events:
        told = _ANYWAY
    warehouse = visit.request.form.get("warehouse")
    return Done(told, "warehouse", {"warehouse": warehouse} if warehouse else {})
