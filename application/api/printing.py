"""API operations that return several shipping labels or packing slips as one printable file.

These files contain customers' addresses, so the API must not keep copies of them. The API stores POST responses to
support idempotent retries. These operations therefore use GET.
"""

from orderwright.application.api.context import Context
from orderwright.application.api.operation import Id
from orderwright.application.shipping.batch_types import PrintBatch, Selection


def print_labels(
    context: Context,
    *,
    order_id: tuple[Id, ...] = (),
    parcel: tuple[str, ...] = (),
    pick_list: bool = False,
    warehouse: Id | None = None,
) -> PrintBatch:
    """Get one file with the shipping labels of orders, of parcels (`ORDER/NUMBER`) or of the pick list."""
    selection = Selection(orders=order_id, parcels=parcel, pick_list=pick_list, warehouse=warehouse)
    return context.backend.print_batches().labels(selection, actor=context.actor)


def print_slips(
    context: Context,
    *,
    order_id: tuple[Id, ...] = (),
    parcel: tuple[str, ...] = (),
    pick_list: bool = False,
    warehouse: Id | None = None,
) -> PrintBatch:
    """Get one HTML file with the packing slips of orders, of parcels (`ORDER/NUMBER`) or of the pick list."""
    selection = Selection(orders=order_id, parcels=parcel, pick_list=pick_list, warehouse=warehouse)
    return context.backend.print_batches().slips(selection, actor=context.actor)
