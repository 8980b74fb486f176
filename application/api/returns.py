"""API operations that get and list customers' product returns."""

from orderwright.application.api.context import Context
from orderwright.application.api.cursors import Cursor, Limit, Paginator
from orderwright.application.api.models import Page
from orderwright.application.api.operation import Id, Number
from orderwright.application.api.orders import get_order
from orderwright.application.returns.queries import ReturnEntry, ReturnsQuery
from orderwright.domain.errors import NotFound
from orderwright.domain.returns import ReturnStatus


def get_return(context: Context, *, order_id: Id, number: Number) -> ReturnEntry:
    """Get one return of an order."""
    for entry in get_order(context, order_id=order_id).returns:
        if entry.number == number:
            return entry
    raise NotFound(f"order {order_id} has no return {number}")


def list_returns(
    context: Context, *, status: ReturnStatus | None = None, limit: Limit = 50, cursor: Cursor | None = None
) -> Page[ReturnEntry]:
    """List returns, latest status change first."""
    paginator = Paginator(limit, "returns", status)
    query = ReturnsQuery(store=context.backend.store, models=context.backend.models.on_primary())
    found = list(query.recent(status, limit=limit + 1, before=paginator.start(cursor, Number)))
    return paginator.page(found, lambda row: row[0], lambda rows: [entry for _, entry in rows])
