"""Dashboard views that list stock levels, and receive, adjust and count stock."""

from datetime import datetime

from werkzeug.datastructures import ImmutableMultiDict

from orderwright.application.commands.result import Effect
from orderwright.application.commands.stock_command import StockCommand
from orderwright.application.stock.commands import AdjustStock, ReceiveStock
from orderwright.application.stock.count_stock import CountStock
from orderwright.application.time_input import parse_time_of_day
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard import formatting
from orderwright.entrypoints.web.dashboard.confirmation import confirm_command
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id, required_number, required_reason
from orderwright.entrypoints.web.dashboard.request_context import Page, Redirect, RequestContext, ViewResult
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.route_types import Route, action_routes

PAGE_SIZE = 100
MAX_QUANTITY = 999_999_999


def index(context: RequestContext) -> Page:
    """List stock by warehouse and SKU, with keyset pagination."""
    sku, warehouse = context.query_param("sku"), context.query_param("warehouse")
    last = context.query_param("after_warehouse"), context.query_param("after")
    after = (last[0], parse_id(last[1], "sku")) if last[0] and last[1] else None
    rows = context.services.runtime.queries.stock.levels(
        sku=parse_id(sku, "sku") if sku else None, warehouse=warehouse, after=after, limit=PAGE_SIZE
    )
    params = {name: value for name, value in (("sku", sku), ("warehouse", warehouse)) if value}
    next_page = None
    if len(rows) == PAGE_SIZE:
        next_page = {**params, "after_warehouse": rows[-1].warehouse, "after": rows[-1].sku}
    data = {"rows": rows, "sku": sku, "warehouse": warehouse, "next_page": next_page}
    return Page("stock.html", {**data, "can_transfer": len(configured_warehouses(context)) > 1})


def change_form(name: str, context: RequestContext) -> Page:
    """Show a form that changes stock. A row's link may name a warehouse that is no longer configured."""
    linked = context.request.form.get("warehouse") or context.query_param("warehouse")
    configured = configured_warehouses(context)
    data = {
        "warehouses": list(dict.fromkeys(filter(None, [*configured, linked]))),
        "destinations": configured,
        "zone": context.services.runtime.settings.zone,
    }
    return Page(f"forms/{name}.html", data)


def receive(context: RequestContext) -> ViewResult:
    """Add delivered units to stock, once per delivery ID and part ID."""
    form = context.request.form
    delivery, part = form.get("delivery", "").strip(), form.get("part", "").strip()
    command = ReceiveStock(*stock_item(context), delivery=delivery, part=part)
    repeat = CommandRefused(
        "these units were already received under this delivery ID; if more have arrived, enter a new part ID",
        field="part",
    )
    return confirm_change(context, command, f"Delivery {command.delivery}", "Stock received.", repeat)


def adjust(context: RequestContext) -> ViewResult:
    """Add found units or write off lost ones."""
    warehouse, sku, quantity = stock_item(context)
    sign = {"add": 1, "remove": -1}.get(context.request.form.get("direction", ""))
    if sign is None:
        raise CommandRefused(
            "the type of stock adjustment is missing; choose whether to add the units to stock or write them off",
            field="direction",
        )
    command = AdjustStock(warehouse, sku, sign * quantity, reason=required_reason(context.request))
    return confirm_change(context, command, "Stock adjustment", "Stock adjusted.")


def count(context: RequestContext) -> ViewResult:
    """Set the stock on hand to a counted quantity."""
    form, at = context.request.form, _count_time(context)
    included = {"yes": True, "no": False}.get(form.get("packed_included", ""))
    command = CountStock(*stock_item(context, minimum=0), at=at, packed_included=included, confirm="confirm" in form)
    time = formatting.time(context.services.runtime.settings.zone, at)
    return confirm_command(
        context,
        command,
        Redirect("Stock counted.", "stock", {"sku": command.sku}),
        subject=f"{command.sku} at {command.warehouse}, counted at {time}",
        action=f"Record a count of {command.quantity}",
        warning=_warehouse_warning(context, command),
        explain=_losing_orders,
    )


def configured_warehouses(context: RequestContext) -> list[str]:
    """Return the IDs of the warehouses that ship orders."""
    return [warehouse.id for warehouse in context.services.runtime.settings.warehouses]


def stock_item(context: RequestContext, *, minimum: int = 1) -> tuple[str, str, int]:
    """Parse the warehouse, SKU and quantity."""
    quantity = required_number(context.request, "quantity", minimum=minimum, maximum=MAX_QUANTITY)
    return context.request.form.get("warehouse", ""), context.request.form.get("sku", "").strip(), quantity


def confirm_change(
    context: RequestContext, command: StockCommand, subject: str, success: str, repeat: CommandRefused | None = None
) -> ViewResult:
    """Run a command after a preview that shows the stock on hand, then list the SKU's stock."""
    done, warning = Redirect(success, "stock", {"sku": command.sku}), stock_warning(context, command)
    return confirm_command(
        context, command, done, subject=subject, warning=warning, explain=_losing_orders, repeat=repeat
    )


def stock_warning(context: RequestContext, command: StockCommand) -> str:
    """State the stock on hand, or warn of a SKU or warehouse that may be mistyped."""
    warehouse, sku = command.warehouse, command.sku
    levels = context.services.runtime.queries.stock.levels(sku=parse_id(sku, "sku"), warehouse=warehouse, limit=1)
    is_known = levels and levels[0].known  # a backorder alone also creates a row
    text = f"On hand now: {levels[0].on_hand}." if is_known else f"{sku} is new at {warehouse}: check its spelling."
    return text + _warehouse_warning(context, command)


def _warehouse_warning(context: RequestContext, command: StockCommand) -> str:
    if command.warehouse in configured_warehouses(context):
        return ""
    return f" {command.warehouse} is not a configured warehouse, so no order ships from it."


def _count_time(context: RequestContext) -> datetime:
    """Return the entered time, or else that of the first preview, so that a later shipment is not counted twice."""
    request, runtime = context.request, context.services.runtime
    text = request.form.get("at", "").strip() or request.form.get("previewed_at") or runtime.queries.now().isoformat()
    request.form = ImmutableMultiDict({**request.form.to_dict(), "previewed_at": text})  # the preview resubmits it
    return parse_time_of_day(text, runtime.settings.zone, field="at")


def _losing_orders(effect: Effect) -> list[tuple[str, str]]:
    if effect.other_orders and any(change.quantity < 0 for change in effect.stock):
        return [("These orders lose units", ", ".join(effect.other_orders))]
    return []


ROUTES = (
    Route("/stock", "stock", Role.LOOK, index),
    *action_routes("/stock/receive", "receive", receive, change_form, Role.WAREHOUSE),
    *action_routes("/stock/adjust", "adjust", adjust, change_form, Role.WAREHOUSE),
    *action_routes("/stock/count", "count", count, change_form, Role.WAREHOUSE),
)
