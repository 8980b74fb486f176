"""Dashboard views that list stock levels, record incoming stock and correct stock counts."""

from orderwright.application.commands.stock import AdjustStock, ReceiveStock
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.confirmation import confirm_command
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id, required_reason, whole_number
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
    return Page("stock.html", {"rows": rows, "sku": sku, "warehouse": warehouse, "next_page": next_page})


def change_form(name: str, context: RequestContext) -> Page:
    """Show the form that receives or adjusts stock. A row's link may name a warehouse that is no longer configured."""
    linked = context.request.form.get("warehouse") or context.query_param("warehouse")
    warehouses = dict.fromkeys(filter(None, [*_configured_warehouses(context), linked]))
    return Page(f"forms/{name}.html", {"warehouses": list(warehouses)})


def receive(context: RequestContext) -> ViewResult:
    """Add delivered units to stock, once per delivery ID."""
    command = ReceiveStock(*_item(context), delivery=context.request.form.get("delivery", "").strip())
    return _confirm(context, command, f"Delivery {command.delivery}", "Stock received.")


def adjust(context: RequestContext) -> ViewResult:
    """Add found units or write off lost ones."""
    warehouse, sku, quantity = _item(context)
    sign = {"add": 1, "remove": -1}.get(context.request.form.get("direction", ""))
    if sign is None:
        raise CommandRefused(
            "the type of stock adjustment is missing; choose whether to add the units to stock or write them off",
            field="direction",
        )
    command = AdjustStock(warehouse, sku, sign * quantity, reason=required_reason(context.request))
    return _confirm(context, command, "Stock adjustment", "Stock adjusted.")


def _configured_warehouses(context: RequestContext) -> list[str]:
    return [warehouse.id for warehouse in context.services.runtime.settings.warehouses]


def _item(context: RequestContext) -> tuple[str, str, int]:
    form, quantity = context.request.form, whole_number(context.request, "quantity", maximum=MAX_QUANTITY)
    if not quantity:
        raise CommandRefused("must be at least 1", field="quantity")
    return form.get("warehouse", ""), form.get("sku", "").strip(), quantity


def _confirm(context: RequestContext, command: ReceiveStock | AdjustStock, subject: str, success: str) -> ViewResult:
    warehouse, sku = command.warehouse, command.sku
    levels = context.services.runtime.queries.stock.levels(sku=parse_id(sku, "sku"), warehouse=warehouse, limit=1)
    warning = f"On hand now: {levels[0].on_hand}." if levels else f"{sku} is new at {warehouse}: check its spelling."
    if warehouse not in _configured_warehouses(context):
        warning += f" {warehouse} is not a configured warehouse, so no order ships from it."
    return confirm_command(context, command, Redirect(success, "stock", {"sku": sku}), subject=subject, warning=warning)


ROUTES = (
    Route("/stock", "stock", Role.LOOK, index),
    *action_routes("/stock/receive", "receive", receive, change_form),
    *action_routes("/stock/adjust", "adjust", adjust, change_form),
)
