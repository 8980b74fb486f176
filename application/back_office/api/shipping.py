"""API operations for parcels, shipping labels and packing slips.

Labels and slips contain customers' addresses, so each download is logged and the API must not keep a copy. The API
stores POST responses to support idempotent retries. Downloads therefore use GET.
"""

from collections.abc import Iterator, Sequence

from orderwright.application.back_office.api.commands import command_operation
from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.cursors import Cursor, Limit, Paginator
from orderwright.application.back_office.api.models import Document, Page, Parcel
from orderwright.application.back_office.api.operation import Id, Number, Operation
from orderwright.application.back_office.api.orders import get_order, load_orders
from orderwright.application.back_office.api.scopes import Scope
from orderwright.application.back_office.shipping import commands, packing
from orderwright.application.back_office.shipping.batch_types import PrintBatch, Selection
from orderwright.application.pipeline.commands.stock_command import check_warehouse
from orderwright.domain.errors import NotFound
from orderwright.domain.id_encoding import encode_id


def get_parcel(context: Context, *, order_id: Id, number: Number) -> Parcel:
    """Get one parcel of an order."""
    for parcel in get_order(context, order_id=order_id).parcels:
        if parcel.number == number:
            return parcel
    raise NotFound(f"order {order_id} has no parcel {number}")


def list_parcels(
    context: Context, *, warehouse: Id | None = None, limit: Limit = 50, cursor: Cursor | None = None
) -> Page[Parcel]:
    """List the parcels that wait to be picked, oldest first. Omits orders that are on hold or being cancelled."""

    def still_waiting(rows: Sequence[tuple[str, int, int]]) -> Iterator[Parcel]:
        orders = load_orders(context, [row[0] for row in rows], personal_data=False)
        for order_id, number, _ in rows:
            if (order := orders.get(order_id)) and order.status not in {"held", "cancelling"}:
                yield from (item for item in order.parcels if item.number == number and item.status == "picking")

    if warehouse:
        check_warehouse(warehouse)
    paginator = Paginator(limit, "parcels", warehouse)
    after = paginator.start(cursor, tuple[Number, Number]) or (0, 0)
    rows = context.backend.models.on_primary().picking(warehouse=warehouse, after=after, limit=limit + 1)
    return paginator.page(rows, lambda row: (row[2], row[1]), still_waiting)


def list_parcels_to_pull(
    context: Context, *, warehouse: Id | None = None, limit: Limit = 50, cursor: Cursor | None = None
) -> Page[Parcel]:
    """List the printed parcels that must not ship, by order ID. Each stays listed until it is unpacked."""

    def still_to_pull(rows: Sequence[tuple[str, int]]) -> Iterator[Parcel]:
        orders = load_orders(context, [order_id for order_id, _ in rows], personal_data=False)
        for order_id, number in rows:
            if order := orders.get(order_id):
                yield from (item for item in order.parcels if item.number == number and item.reason_to_pull)

    if warehouse:
        check_warehouse(warehouse)
    paginator = Paginator(limit, "parcels-to-pull", warehouse)
    after = paginator.start(cursor, tuple[str, Number]) or ("", 0)
    parcels = context.backend.pick_list().to_pull(warehouse=warehouse)
    keys = sorted((encode_id(parcel.order_id), parcel.parcel) for parcel in parcels)
    rows = [key for key in keys if key > after]
    return paginator.page(rows[: limit + 1], lambda row: row, still_to_pull)


def get_parcel_label(context: Context, *, order_id: Id, number: Number) -> Document:
    """Download a parcel's label in the carrier's format, such as PDF, PNG or ZPL. It then counts as printed."""
    order_id = get_parcel(context, order_id=order_id, number=number).order_id
    label = context.backend.print_batches().label(order_id, number, actor=context.actor)
    return Document(label.content, label.media_type)


def print_labels(
    context: Context,
    *,
    order_id: tuple[Id, ...] = (),
    parcel: tuple[str, ...] = (),
    pick_list: bool = False,
    warehouse: Id | None = None,
    unprinted: bool = False,
) -> PrintBatch:
    """Get one file with the shipping labels of orders, of parcels (`ORDER/NUMBER`) or of the pick list.

    The parcels then count as printed. `unprinted` omits those whose current version was already downloaded.
    """
    selection = Selection(
        orders=order_id, parcels=parcel, pick_list=pick_list, warehouse=warehouse, unprinted=unprinted
    )
    return context.backend.print_batches().labels(selection, actor=context.actor)


def print_slips(
    context: Context,
    *,
    order_id: tuple[Id, ...] = (),
    parcel: tuple[str, ...] = (),
    pick_list: bool = False,
    warehouse: Id | None = None,
    unprinted: bool = False,
) -> PrintBatch:
    """Get one HTML file with the packing slips of orders, of parcels (`ORDER/NUMBER`) or of the pick list.

    The parcels then count as printed. `unprinted` omits those whose current version was already downloaded.
    """
    selection = Selection(
        orders=order_id, parcels=parcel, pick_list=pick_list, warehouse=warehouse, unprinted=unprinted
    )
    return context.backend.print_batches().slips(selection, actor=context.actor)


OPERATIONS = (
    Operation("GET", "/orders/{order_id}/parcels/{number}", Scope.READ, get_parcel),
    Operation("GET", "/orders/{order_id}/parcels/{number}/label", Scope.PERSONAL_DATA, get_parcel_label),
    Operation("GET", "/parcels", Scope.READ, list_parcels),
    Operation("GET", "/parcels-to-pull", Scope.READ, list_parcels_to_pull),
    Operation("GET", "/labels", Scope.PERSONAL_DATA, print_labels),
    Operation("GET", "/packing-slips", Scope.PERSONAL_DATA, print_slips),
    command_operation(commands.ShipParcel, "/orders/{order_id}/ship", Scope.WAREHOUSE),
    command_operation(commands.ReportShortPick, "/orders/{order_id}/report-short-pick", Scope.WAREHOUSE),
    command_operation(commands.MarkReadyForPickup, "/orders/{order_id}/mark-ready-for-pickup", Scope.WAREHOUSE),
    command_operation(commands.MarkCollected, "/orders/{order_id}/mark-collected", Scope.WAREHOUSE),
    command_operation(commands.SetParcelDetails, "/orders/{order_id}/set-parcel-details", Scope.WAREHOUSE),
    command_operation(commands.RecordDelivery, "/orders/{order_id}/record-delivery", Scope.WAREHOUSE),
    command_operation(packing.PackParcel, "/orders/{order_id}/pack", Scope.WAREHOUSE),
    command_operation(packing.UnpackParcel, "/orders/{order_id}/unpack", Scope.WAREHOUSE),
    command_operation(commands.MoveParcel, "/orders/{order_id}/move-parcel", Scope.WAREHOUSE),
)
