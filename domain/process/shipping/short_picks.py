"""Record a short pick: staff or a warehouse service did not find some units of a parcel."""

from collections.abc import Sequence

from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.bundles import rest_of_bundles
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.core.context import (
    Changes,
    Context,
    after,
    on_fulfillment,
    on_order,
    on_stock,
    release,
)
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shipping.boxes import WAREHOUSE, matching_units
from orderwright.domain.process.shipping.departures import require_parcel
from orderwright.domain.process.shipping.pick_refusals import hold_for_refusal
from orderwright.domain.process.stock.sourcing import next_warehouse
from orderwright.domain.streams import fulfillment_id, stock_stream
from orderwright.domain.text import Text, plural
from orderwright.domain.values import Units, add_units, by_sku, common_units, subtract_units

SHORT_PICK = "short pick"


def record_short_pick(
    view: OrderView, number: int, missing: Sequence[Units], by: str, context: Context, *, is_shelf_empty: bool = True
) -> Changes:
    """Record a short pick, so that the order allocates the missing units again. Raises `CommandRefused`.

    Staff report an empty shelf, so the SKU's unallocated stock is written off too. A warehouse service reports only
    that it lacks these units, so staff are asked to count the rest. If the stock is not tracked, or some of it stays
    recorded, the order avoids the SKU at this warehouse instead of asking for it again. The other components of an
    incomplete bundle leave the parcel too, and stay in stock.
    """
    parcel = require_parcel(view, number)
    parcel_id = fulfillment_id(view.order_id, number)
    warehouse = parcel.warehouse()
    missing = units_in(parcel.units, missing)
    intact = common_units(rest_of_bundles(view.placed.bundles, missing), subtract_units(parcel.units, missing))
    removed = add_units(missing, intact)

    report = fulfillments.ReportShortPick(units=removed, cause=SHORT_PICK, by=by, at=context.now, intact=intact)
    changes = on_fulfillment(view, number, report)
    reduce = orders.ReduceAssignment(fulfillment_id=parcel_id, units=removed, at=context.now)
    levels = (context.stock[stock_stream(warehouse, sku)] for sku in by_sku(missing))
    may_be_allocated_again = (not stock.is_tracked or (stock.unallocated() and not is_shelf_empty) for stock in levels)
    if parcel.is_untracked() or any(may_be_allocated_again):
        reduce = replace(reduce, excludes="skus", waits_at=next_warehouse(view, warehouse, context))
    changes += on_order(view, reduce)
    if parcel.is_untracked():
        return changes

    changes += release(warehouse, parcel_id, missing, context)
    for sku, reported in sorted(by_sku(missing).items()):
        stream = stock_stream(warehouse, sku)
        lost = context.stock[stream].unallocated() if is_shelf_empty else reported
        write_off = stocks.Adjust(quantity=-lost, reason=SHORT_PICK, by=by, at=context.now)
        changes += on_stock(context, stream, write_off)
        if not is_shelf_empty and context.stock[stream].is_tracked:
            count = stocks.StockCountRequested(delivery="", at=context.now)
            changes += on_stock(context, stream, stocks.Record(event=count))
    return changes + release(warehouse, parcel_id, intact, context)  # last, so that the write-off spares them


def apply_reported_shortage(
    view: OrderView, number: int, missing: Sequence[Units], command: fulfillments.FulfillmentCommand, context: Context
) -> Changes:
    """End the pick with `command` and record the service's short pick, except for units removed since the request.

    A report that names none of the requested units holds the order, because a new request would get the same answer.
    """
    changes = on_fulfillment(view, number, command)
    if not changes:  # the response is already recorded
        return ()
    view = after(view, changes)
    parcel = view.fulfillments[number]
    if still_missing := matching_units(view, parcel.units, missing):
        return changes + record_short_pick(view, number, still_missing, WAREHOUSE, context, is_shelf_empty=False)
    if matching_units(view, parcel.removed, missing):
        return changes
    return changes + hold_for_refusal(view, number, "short", context)


def units_in(parcel: Sequence[Units], requested: Sequence[Units]) -> tuple[Units, ...]:
    """Return the requested units with their SKUs. Raises `CommandRefused` if the parcel contains fewer."""
    contents = {units.line: units for units in parcel}
    for units in requested:
        if units.line not in contents or units.quantity > contents[units.line].quantity:
            quantity = contents[units.line].quantity if units.line in contents else 0
            problem = Text("the parcel contains ", plural(quantity), f" of line {units.line}, not {units.quantity}")
            raise CommandRefused(problem, field="line")
    return tuple([Units(line=item.line, sku=contents[item.line].sku, quantity=item.quantity) for item in requested])
