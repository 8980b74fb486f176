"""The stock levels view."""

from orderwright.entrypoints.web.dashboard.forms import parse_id
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

PAGE_SIZE = 100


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
