"""Dashboard views that list, announce, change and cancel incoming deliveries, and transfer stock."""

from datetime import date
from functools import partial

from orderwright.application.back_office.stock.incoming_stock import CancelIncomingStock, ExpectStock, TransferStock
from orderwright.application.pipeline.projections.query_interface import DeliveryRow
from orderwright.application.support.time_input import parse_date
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import validate_id
from orderwright.domain.text import Text, are, plural
from orderwright.entrypoints.web.dashboard import stock, stock_lines
from orderwright.entrypoints.web.dashboard.confirmation import confirm_command
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id
from orderwright.entrypoints.web.dashboard.outdated_forms import refuse_outdated
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, Redirect, RequestContext, Route, ViewResult, action_routes

_KEY = ("warehouse", "sku", "delivery")


def index(context: RequestContext) -> Page:
    """List the outstanding units by warehouse, SKU and delivery, with keyset pagination."""
    queries = context.runtime.queries
    filters = {name: validate_id(value, name) for name in _KEY if (value := context.query_param(name))}
    cursor = {
        f"after_{name}": validate_id(value, name) for name in _KEY if (value := context.query_param(f"after_{name}"))
    }
    after = None
    if len(cursor) == len(_KEY):
        after = cursor["after_warehouse"], parse_id(cursor["after_sku"]), cursor["after_delivery"]
    if text := context.query_param("name"):
        filters["name"] = text
    skus = stock.skus_by_name(context)
    rows = queries.stock.deliveries(
        sku=parse_id(filters["sku"]) if "sku" in filters else None,
        skus=skus,
        warehouse=filters.get("warehouse"),
        delivery=filters.get("delivery"),
        after=after,
        limit=stock.PAGE_SIZE,
    )
    next_page = None
    if len(rows) == stock.PAGE_SIZE:
        next_page = filters | {f"after_{name}": getattr(rows[-1], name) for name in _KEY}
    data = {"filters": filters, "this_page": filters | cursor, "next_page": next_page, "rest_parts": stock.rest_parts}
    return Page(
        "incoming.html", {**data, **stock.named_rows(context, rows, skus), "overdue": queries.overdue_deliveries()}
    )


def line_form(name: str, context: RequestContext) -> Page:
    """Show the form that changes or cancels one SKU of a delivery."""
    warehouse, sku, delivery = (context.request.form.get(key) or context.query_param(key) or "" for key in _KEY)
    if (line := _line(context, warehouse, sku, delivery)) is None:
        raise CommandRefused(f"no units of {sku} in delivery {delivery} are outstanding, so nothing was changed")
    names = context.runtime.queries.products.names([line.sku])
    return Page(f"forms/{name}.html", {"line": line, "names": names})


def expect(context: RequestContext) -> ViewResult:
    """Announce one SKU of a delivery, or change its total quantity or its date."""
    command = ExpectStock(*stock.stock_item(context), delivery=_delivery(context), date=_date(context))
    warning = stock.stock_warning(context, command)
    if line := _line(context, command.warehouse, command.sku, command.delivery):
        day = Text(" on ", line.expected_on) if line.expected_on else ""
        warning = Text(
            "This replaces the ", plural(line.outstanding), " that", are(line.outstanding), " expected", day, "."
        )
    done = Redirect("Delivery saved.", "incoming", {"delivery": command.delivery})
    subject = f"Delivery {command.delivery}"
    return confirm_command(context, command, done, subject=subject, warning=warning, is_final=False)


def cancel(context: RequestContext) -> ViewResult:
    """Record that the outstanding units of one SKU will not arrive."""
    form = context.request.form
    lost = {"yes": True, "no": False}.get(form.get("lost", ""))
    command = CancelIncomingStock(
        form.get("warehouse", ""), form.get("sku", ""), delivery=_delivery(context), lost=lost
    )
    done, subject = Redirect("Incoming stock cancelled.", "incoming"), f"Delivery {command.delivery}"
    return confirm_command(context, command, done, subject=subject, is_final=lost is not None)


def transfer(context: RequestContext) -> ViewResult:
    """Send free units to another warehouse."""
    destination = context.request.form.get("destination", "")
    if destination not in stock.configured_warehouses(context):
        raise CommandRefused("select the warehouse that will receive the units", field="destination")
    create = partial(TransferStock, destination=destination, delivery=_delivery(context), date=_date(context))
    subject = f"Transfer {_delivery(context)}"
    if stock_lines.has_lines(context):
        action = f"Transfer {{units}} from {context.request.form['warehouse']} to {destination}"
        return stock_lines.StockLines(context, create, subject, action).confirm("Stock transferred.")
    command = create(*stock.stock_item(context))
    repeat = CommandRefused(
        "these units were already sent under this ID; give a further transfer a new ID", field="delivery"
    )
    return stock.confirm_change(context, command, subject, "Stock transferred.", repeat)


def _line(context: RequestContext, warehouse: str, sku: str, delivery: str) -> DeliveryRow | None:
    rows = context.runtime.queries.stock.deliveries(
        warehouse=validate_id(warehouse, "warehouse"),
        sku=parse_id(sku, "sku"),
        delivery=validate_id(delivery, "delivery"),
    )
    return next(iter(rows), None)


def _current_line(context: RequestContext) -> dict[str, object]:
    line = line_form("change_incoming", context).data["line"]
    return {"Total units": line.quantity, "Expected on": line.expected_on}


def _delivery(context: RequestContext) -> str:
    return context.request.form.get("delivery", "").strip()


def _date(context: RequestContext) -> date | None:
    text = context.request.form.get("date", "").strip()
    return parse_date(text, field="date") if text else None


ROUTES = (
    Route("/stock/incoming", "incoming", Role.LOOK, index),
    *action_routes("/stock/expect", "expect", expect, stock.change_form, Role.WAREHOUSE),
    *refuse_outdated(
        action_routes("/stock/change-incoming", "change_incoming", expect, line_form, Role.WAREHOUSE),
        version=_current_line,
        values=_current_line,
    ),
    *action_routes("/stock/cancel-incoming", "cancel_incoming", cancel, line_form, Role.WAREHOUSE),
    *action_routes("/stock/transfer", "transfer", transfer, stock.change_form, Role.WAREHOUSE),
)
