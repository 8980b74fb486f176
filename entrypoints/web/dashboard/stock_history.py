"""The page of one SKU, with its levels, reservations, waiting orders, deliveries and history, and the history's export."""

from itertools import islice

from werkzeug import Response

from orderwright.application.back_office.stock.movement_history import EXPORT_COLUMNS, export_row
from orderwright.application.pipeline.commands.stock_command import check_warehouse
from orderwright.domain.id_encoding import decode_id
from orderwright.entrypoints.web.dashboard.form_parsing import parse_id
from orderwright.entrypoints.web.dashboard.reports import csv_download
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, Route

PAGE_SIZE = 50
MAX_WAITING_ORDERS = 20  # per warehouse
MAX_RESERVATIONS = 50


def show(context: RequestContext) -> Page:
    """Show a SKU. The `warehouse` parameter filters only the history."""
    queries = context.runtime.queries
    sku, warehouse = _filters(context)
    revealed = context.shows_personal_data()
    history = queries.stock_history.page(
        sku, warehouse=warehouse, limit=PAGE_SIZE, cursor=context.query_param("cursor"), personal_data=revealed
    )
    if revealed:
        context.log_access(f"stock history of {decode_id(sku)}")
    levels = {name: ledger.stock() for name, ledger in queries.stock_history.current(sku).items()}
    waiting = {
        name: list(islice(((order, units) for order, units in stock.backorders.items() if units), MAX_WAITING_ORDERS))
        for name, stock in levels.items()
        if stock.backordered
    }
    reservations = queries.reservations.holding(levels.values(), MAX_RESERVATIONS + 1)
    catalog = context.runtime.bundle_catalog()
    data = {
        "sku": decode_id(sku),
        "name": queries.products.names([decode_id(sku)]).get(decode_id(sku)),
        "stock_sku": decode_id(catalog.stock_sku(sku)),
        "recipe": catalog.recipe(sku),
        "levels": levels,
        "waiting": waiting,
        "reservations": reservations[:MAX_RESERVATIONS],
        "has_more_reservations": len(reservations) > MAX_RESERVATIONS,
        "warehouse": warehouse,
        "history": history,
    }
    return Page("sku.html", data)


def export(context: RequestContext) -> Response:
    """Download the whole history as CSV."""
    sku, warehouse = _filters(context)
    revealed = context.shows_personal_data()
    if revealed:
        context.log_access(f"stock history of {decode_id(sku)}")
    movements = context.runtime.queries.stock_history.all(sku, warehouse=warehouse, personal_data=revealed)
    rows = (export_row(sku, movement, context.runtime.settings.zone) for movement in movements)
    return csv_download("stock_history.csv", EXPORT_COLUMNS, rows)


def _filters(context: RequestContext) -> tuple[str, str | None]:
    """Return the encoded SKU and the warehouse."""
    warehouse = context.query_param("warehouse")
    if warehouse:
        check_warehouse(warehouse)
    return parse_id(context.query_param("sku") or "", "sku"), warehouse


ROUTES = (
    Route("/stock/sku", "sku", Role.LOOK, show),
    Route("/stock/history.csv", "stock_history_export", Role.LOOK, export),
)
