"""Put an order's units into parcels and take them out again, and keep the allocated stock in line with the parcels."""

from collections.abc import Sequence

from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.process.core.check_requests import request_check
from orderwright.domain.process.core.context import (
    Changes,
    Context,
    after,
    on_fulfillment,
    on_order,
    on_stocks,
    release,
)
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.warehouse_selection import WarehouseSetup
from orderwright.domain.process.stock.backorders import update_backorders
from orderwright.domain.process.stock.sourcing import next_warehouse
from orderwright.domain.streams import fulfillment_id, fulfillment_number, stock_stream
from orderwright.domain.values import Units, add_units, by_sku, common_units, subtract_units


def create_parcel(view: OrderView, assignment: orders.Assignment, setup: WarehouseSetup, context: Context) -> Changes:
    """Create a fulfillment and allocate its stock, regardless of the backorder queue."""
    number = fulfillment_number(assignment.fulfillment_id)
    changes = on_fulfillment(view, number, setup.create(view.order_id, assignment, context.now))
    if not assignment.warehouse or setup.untracked:
        return changes
    return changes + allocate_stock(view, assignment, context)


def join_existing_parcels(
    view: OrderView, planned: Sequence[tuple[str, tuple[Units, ...]]], context: Context
) -> tuple[Changes, Sequence[tuple[str, tuple[Units, ...]]]]:
    """Put missing units back into their parcels, and let units that an edit added join one.

    `planned` has (warehouse, units) pairs. Return the changes, and the pairs that still need a new parcel.
    """
    order = view.order
    if not (order.delays_parcels or order.edits):  # only a `ship-complete` order delays parcels for missing units
        return (), planned
    changes: Changes = ()
    remaining = dict(planned)
    added_lines = {line.number for line in view.placed.lines if line.edit}
    for number, warehouse in changeable_parcels(view, context).items():
        parcel = view.fulfillments[number]
        unplaced = remaining.get(warehouse, ())
        restored = common_units(unplaced, parcel.missing) if order.delays_parcels else ()
        from_edit = tuple([item for item in subtract_units(unplaced, restored) if item.line in added_lines])
        units = add_units(restored, from_edit)
        if not units:
            continue
        remaining[warehouse] = subtract_units(unplaced, units)
        parcel_id = fulfillment_id(view.order_id, number)
        added = orders.Assignment(fulfillment_id=parcel_id, warehouse=warehouse, units=units)
        extend = orders.ExtendAssignment(added=added, was_cancelled=False, handed_over=frozenset(), at=context.now)
        changes += on_order(after(view, changes), extend)
        if restored:
            event = fulfillments.UnitsRestored(units=restored, at=context.now)
            changes += on_fulfillment(view, number, fulfillments.Record(event=event))
        if restored and parcel.packed:  # ask staff to add the units that the packed box lacks
            still_in_box = subtract_units(parcel.packed, parcel.units)
            changes += request_check(view, number, "addition", subtract_units(restored, still_in_box), context)
        if from_edit:
            changes += add_to_parcel(view, number, from_edit, context)
        if not parcel.is_untracked():
            changes += allocate_stock(view, added, context, additional=True)
    return changes, [(warehouse, units) for warehouse, units in remaining.items() if units]


def changeable_parcels(view: OrderView, context: Context) -> dict[int, str]:
    """Return, by number, the warehouse of each unshipped parcel that is not being picked and has no pending call."""
    warehouses = {}
    for number, parcel in view.fulfillments.items():
        if parcel.created is None or parcel.stood_down or parcel.open or parcel.past_pivot():
            continue
        if parcel.is_untracked() == context.policy.setup_of(parcel.warehouse()).untracked:  # the setting is unchanged
            warehouses[number] = parcel.created.warehouse
    return warehouses


def add_to_parcel(view: OrderView, number: int, units: tuple[Units, ...], context: Context) -> Changes:
    """Let units that an edit added join a parcel, whose label and box may then be wrong. This allocates no stock."""
    joined = fulfillments.UnitsAdded(units=units, at=context.now)
    changes = on_fulfillment(view, number, fulfillments.Record(event=joined)) + _outdate_label(view, number, context)
    not_in_box = units if view.fulfillments[number].may_be_packed() else ()
    return changes + request_check(view, number, "addition", not_in_box, context)


def allocate_stock(
    view: OrderView, assignment: orders.Assignment, context: Context, *, additional: bool = False
) -> Changes:
    """Allocate stock to the assignment's parcel. With `additional`, the parcel may already have some."""
    allocations: list[tuple[str, stocks.StockCommand]] = []
    for sku, quantity in sorted(by_sku(assignment.units).items()):
        allocate = stocks.Allocate(
            fulfillment_id=assignment.fulfillment_id, order_id=view.order_id, quantity=quantity, additional=additional
        )
        stream = stock_stream(assignment.warehouse, sku)
        if not context.stock[stream].is_tracked:
            allocations.append((stream, stocks.SupplyUntracked(quantity=quantity, at=context.now)))
        allocations.append((stream, allocate))
    return on_stocks(context, allocations)


def withdraw_parcel(view: OrderView, number: int, reason: str, context: Context, *, reroute: bool = False) -> Changes:
    """Cancel a parcel, so that the order allocates its units again. With `reroute`, the order avoids its warehouse."""
    parcel = view.fulfillments[number]
    parcel_id = fulfillment_id(view.order_id, number)
    reduce = orders.ReduceAssignment(fulfillment_id=parcel_id, units=parcel.units, at=context.now)
    if reroute:
        reduce = replace(reduce, excludes="warehouse", waits_at=next_warehouse(view, parcel.warehouse(), context))
    return (
        on_fulfillment(view, number, fulfillments.StandDown(reason=reason, at=context.now))
        + on_order(view, reduce)
        + release(parcel.warehouse(), parcel_id, parcel.units, context)
    )


def end_plans(view: OrderView, decided: Changes, context: Context) -> Changes:
    """Remove from parcels, stock and backorders the units that the order has just cancelled, edited out or moved.

    `decided` starts with the order's event that says so. `view` is the order before that event.
    """
    if not decided:
        return ()
    _, [event, *_] = decided[0]
    if not isinstance(event, orders.LinesCancelled | orders.AssignmentExtended | orders.OrderEdited):
        return ()
    is_cancellation = not isinstance(event, orders.AssignmentExtended)  # that event moves units to another parcel
    # The event lists the parcels that lose all units (`stood_down`), and what stays in the others (`reduced`).
    kept_by_parcel = dict.fromkeys(event.stood_down, ()) | {item.fulfillment_id: item.units for item in event.reduced}
    changes: Changes = ()
    for number, parcel in sorted(view.fulfillments.items()):
        parcel_id = fulfillment_id(view.order_id, number)
        if parcel_id not in kept_by_parcel or parcel.stood_down or parcel.created is None:
            continue
        kept = kept_by_parcel[parcel_id]
        removed = subtract_units(parcel.units, kept)
        command: fulfillments.FulfillmentCommand
        if not kept:
            command = fulfillments.StandDown(reason="cancelled" if is_cancellation else "duplicate", at=context.now)
        elif is_cancellation:
            command = fulfillments.TakeOut(units=removed, at=context.now)
        else:
            command = fulfillments.SplitOff(units=removed, at=context.now)
        changes += on_fulfillment(view, number, command)
        changes += release(parcel.created.warehouse, parcel_id, removed, context)
        if kept:
            changes += _outdate_label(view, number, context)
        # A fully cancelled parcel needs no check: a carrier scan of its label reveals whether it left. If it is
        # recorded as packed, `needs_repacking` lists it.
        is_fully_cancelled = not kept and isinstance(event, orders.LinesCancelled)
        if parcel.may_be_packed() and not is_fully_cancelled:
            changes += request_check(view, number, "removal", removed, context)
    needed = by_sku(orders.evolve(view.order, event).to_plan()) if event.backorders else {}
    return changes + update_backorders(view, event.backorders, needed, context)


def _outdate_label(view: OrderView, number: int, context: Context) -> Changes:
    """Outdate the measurements of a parcel whose contents change, and its label if Orderwright bought it."""
    parcel = view.fulfillments[number]
    is_measured = parcel.details and (parcel.details.weight_g or parcel.details.size_cm)
    has_current_label = parcel.tracking and parcel.followed and not parcel.outdated
    if not (is_measured or has_current_label):
        return ()
    return on_fulfillment(view, number, fulfillments.Record(event=fulfillments.LabelOutdated(at=context.now)))
