"""Dashboard pages where warehouse staff see which parcels to pick, and report shipped parcels or missing stock."""

from collections import Counter
from typing import Any

from orderwright.application.commands.result import Status
from orderwright.application.queries.event_view import REDACTED
from orderwright.application.shipping.commands import MarkCollected, MarkReadyForPickup, ReportShortPick, ShipParcel
from orderwright.application.shipping.pick_list import PickListEntry, pick_list_entry, reason_not_to_ship
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.steps.picking import require_parcel
from orderwright.entrypoints.web.dashboard.confirmation import confirm_command
from orderwright.entrypoints.web.dashboard.form_parsing import idempotency_key, lines, parse_id
from orderwright.entrypoints.web.dashboard.request_context import Page, Redirect, RequestContext, ViewResult

PAGE_SIZE = 50
MAX_READY = 500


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
        "ready": [_row(p) for p in runtime.queries.pick_list.waiting(warehouse=warehouse, limit=MAX_READY, ready=True)],
        "totals": sorted(totals.items()),
        "warehouse": warehouse,
        "warehouses": [configured.id for configured in runtime.settings.warehouses],
        "now": runtime.queries.now(),
        "has_more": len(parcels) == PAGE_SIZE,
    }
    return Page("warehouse.html", data)


def show_parcel(context: RequestContext, number: int, order_id: str) -> Page:
    """Show a parcel and its next action. Scanning a packing slip opens this page."""
    view = context.services.runtime.queries.pick_list.order(parse_id(order_id))
    data = {
        "state": require_parcel(view, number),
        "parcel": _row(pick_list_entry(view, number, REDACTED)),
        "warning": reason_not_to_ship(view, number),
    }
    return Page("parcel.html", data)


def report_form(name: str, context: RequestContext, number: int, order_id: str) -> Page:
    """Show the form for a shipment or a short pick."""
    parcel = context.services.runtime.queries.pick_list.parcel(parse_id(order_id), number)
    return Page(f"forms/{name}.html", {"parcel": _row(parcel)})


def shipped(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Report that a parcel has shipped, or some of its units."""
    form = context.request.form
    if not lines(context.request) and any(text.strip() for name, text in form.items() if name.startswith("line-")):
        raise CommandRefused(
            "all quantities are zero; enter how many units shipped. If the whole parcel shipped, leave every "
            "quantity field empty",
            field="lines",
        )
    command = ShipParcel(
        order_id,
        parcel=number,
        tracking=form.get("tracking", ""),
        carrier=form.get("carrier", ""),
        lines=lines(context.request) or None,
    )
    return _confirm(context, command, "has shipped", "Ship {units}")


def ready(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Report that a store pickup parcel is ready."""
    command = MarkReadyForPickup(order_id, parcel=number)
    return _confirm(context, command, "is ready for pickup", "Mark {units} ready for pickup")


def collected(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Report that the customer collected a parcel."""
    return _confirm(context, MarkCollected(order_id, parcel=number), "was collected", "Mark {units} collected")


def short(context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Report units as missing from the shelf."""
    command = ReportShortPick(order_id, parcel=number, lines=lines(context.request))
    form = context.request.form
    if "confirmed" in form and "additional" not in form and _repeats_another_form(context, command):
        raise CommandRefused(
            'this shortage was already reported; if more units are missing, select "This is an additional shortage"',
            field="additional",
        )
    warning = "A shortage means that the shelf is empty, so the write-off includes all unallocated stock."
    return _confirm(context, command, "continues without the missing units", "Report {units} missing", warning)


def _repeats_another_form(context: RequestContext, command: ReportShortPick) -> bool:
    """Return whether the same shortage was already reported, other than by submitting this form.

    A dry run without an idempotency key detects any identical report. A dry run with this form's key detects only an
    earlier submission of this form, such as a double click.
    """

    def is_duplicate(key: str) -> bool:
        result = context.services.handler.execute(command, actor=context.user.actor, key=key, dry_run=True)
        return result.status is Status.DUPLICATE

    return is_duplicate("") and not is_duplicate(idempotency_key(context.request))


def _row(parcel: PickListEntry) -> dict[str, Any]:
    names = ("number", "sku", "name", "quantity")
    return {**parcel._asdict(), "goods": [dict(zip(names, line, strict=True)) for line in parcel.goods]}


def _confirm(
    context: RequestContext,
    command: ShipParcel | ReportShortPick | MarkReadyForPickup | MarkCollected,
    outcome: str,
    action: str,
    warning: str = "",
) -> ViewResult:
    subject = f"Parcel {command.parcel} of order {command.order_id}"
    done = Redirect(f"{subject} {outcome}.", "warehouse", {"warehouse": context.request.form.get("warehouse") or None})
    return confirm_command(context, command, done, subject=subject, action=action, warning=warning)
