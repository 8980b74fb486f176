"""API operations for customers' product returns and for claims about lost or damaged parcels."""

from orderwright.application.back_office.api.commands import command_operation
from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.cursors import Cursor, Limit, Paginator
from orderwright.application.back_office.api.models import Document, Page
from orderwright.application.back_office.api.operation import Id, Number, Operation
from orderwright.application.back_office.api.orders import get_order
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.back_office.returns import commands
from orderwright.application.back_office.returns.lost_and_damaged_parcels import (
    ResolveCancelledReplacement,
    ResolveParcel,
)
from orderwright.application.back_office.returns.queries import ReturnEntry, ReturnsQuery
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


def get_return_label(context: Context, *, order_id: Id, number: Number) -> Document:
    """Download the prepaid label of a return."""
    order_id = get_return(context, order_id=order_id, number=number).order_id
    label = context.backend.labels().of_return(order_id, number)
    context.backend.log_data_access(context.actor, [f"label of return {number} of order {order_id}"])
    return Document(label.content, label.media_type)


OPERATIONS = (
    Operation("GET", "/orders/{order_id}/returns/{number}", Scope.READ, get_return),
    Operation("GET", "/orders/{order_id}/returns/{number}/label", Scope.PERSONAL_DATA, get_return_label),
    Operation("GET", "/returns", Scope.READ, list_returns),
    command_operation(commands.CreateReturn, "/orders/{order_id}/create-return", Scope.ORDERS),
    command_operation(commands.ApproveReturn, "/orders/{order_id}/approve-return", Scope.ORDERS),
    command_operation(commands.RejectReturn, "/orders/{order_id}/reject-return", Scope.ORDERS),
    command_operation(commands.CancelReturn, "/orders/{order_id}/cancel-return", Scope.ORDERS),
    command_operation(commands.RequestReturnLabel, "/orders/{order_id}/request-return-label", Scope.ORDERS),
    # See ARGUMENT_SCOPES for a receipt with a resolution.
    command_operation(commands.ReceiveReturn, "/orders/{order_id}/receive-return", Scope.WAREHOUSE),
    command_operation(commands.SettleReturn, "/orders/{order_id}/settle-return", Scope.PAYMENTS),
    command_operation(ResolveParcel, "/orders/{order_id}/resolve-parcel", Scope.PAYMENTS),
    command_operation(
        ResolveCancelledReplacement,
        "/orders/{order_id}/resolve-cancelled-replacement",
        Scope.PAYMENTS,
    ),
)
