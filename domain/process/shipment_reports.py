"""An operator reports that a parcel was shipped, in whole or in part."""

from collections.abc import Sequence

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain.process.manager import failures
from orderwright.domain.process.order_view import OrderView, extend, fulfillment_id
from orderwright.domain.process.steps.context import (
    Changes,
    Context,
    on_fulfillment,
    on_order,
    release,
)
from orderwright.domain.process.steps.picking import record_shipped, require_parcel, units_in
from orderwright.domain.process.steps.planning import create_parcel
from orderwright.domain.values import Units, without


def shipped(  # noqa: PLR0913 - what a report says
    view: OrderView,
    number: int,
    context: Context,
    *,
    by: str,
    tracking: str = "",
    carrier: str = "",
    units: Sequence[Units] = (),
) -> Changes:
    """The parcel has left, or these `units` of it: the others come in another one. Raises `CommandRefused`."""
    parcel = require_parcel(view, number)
    changes: Changes = ()
    units = units_in(parcel, units) if units and not parcel.handed_over else ()
    if units and (rest := without(parcel.units, units)):
        changes = _split(view, number, rest, context)
        for stream, events in changes:
            if not stream.startswith("stock-"):
                view = extend(view, stream, events)  # type: ignore[arg-type]
    return changes + record_shipped(view, number, context, by=by, tracking=tracking, carrier=carrier)


def _split(view: OrderView, number: int, rest: tuple[Units, ...], context: Context) -> Changes:
    """The rest becomes a parcel of its own and keeps its goods; where the order is stopped it is planned later."""
    parcel, identity = view.fulfillments[number], fulfillment_id(view.order_id, number)
    warehouse = parcel.created.warehouse if parcel.created else ""
    other = orders.Assignment(
        fulfillment_id=fulfillment_id(view.order_id, max(view.fulfillments) + 1),
        warehouse=warehouse,
        units=rest,
    )
    reduced = orders.ReduceAssignment(fulfillment_id=identity, units=rest, at=context.now)
    planned = orders.PlanFulfillment(assignments=(other,), backorders=view.order.backorders, missing=(), at=context.now)
    waits = view.order.holds or view.order.cancelling or failures(view, context.policy)
    changes = on_fulfillment(view, number, fulfillments.SplitOff(units=rest, at=context.now))
    changes += on_order(view, reduced) if waits else on_order(view, reduced, planned)
    changes += release(warehouse, identity, rest, context)
    if waits:
        return changes
    return changes + create_parcel(view, other, parcel.created.sender if parcel.created else "person", context)
