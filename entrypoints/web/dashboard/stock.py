"""What is where, and how much of it is promised."""

from orderwright.entrypoints.web.dashboard.forms import key
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext

SHOWN = 100


def listed(visit: RequestContext) -> Page:
    """By warehouse and article; the address of the next page names the last of this one."""
    sku, warehouse = visit.asked("sku"), visit.asked("warehouse")
    last = visit.asked("after_warehouse"), visit.asked("after")
    after = (last[0], key(last[1], "article")) if last[0] and last[1] else None
    rows = visit.desk.runtime.queries.stock.levels(
        sku=key(sku, "article") if sku else None, warehouse=warehouse, after=after, limit=SHOWN
    )
    asked = {name: value for name, value in (("sku", sku), ("warehouse", warehouse)) if value}
    following = None
    if len(rows) == SHOWN:
        following = {**asked, "after_warehouse": rows[-1].warehouse, "after": rows[-1].sku}
    return Page("stock.html", {"rows": rows, "sku": sku, "warehouse": warehouse, "following": following})
