"""The allocation step: split an order across warehouses, allocate stock and backorder out-of-stock units.

Digital products need no stock, so the step marks them as delivered immediately.
"""

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.order import CancelReason, Order
from orderwright.domain.process import warehouse_selection
from orderwright.domain.process.custom_steps.progress import blocks
from orderwright.domain.process.jobs import JobKey
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.scheduling import release_date
from orderwright.domain.process.steps.context import (
    Changes,
    Context,
    StepResult,
    after,
    by_sku,
    on_fulfillment,
    on_order,
    on_stocks,
    release,
    request_check,
    require_placed,
)
from orderwright.domain.streams import fulfillment_id, fulfillment_number, stock_stream
from orderwright.domain.values import NO_ADDRESS, Units, common_units, subtract_units


def stock_to_allocate(view: OrderView, warehouses: Sequence[warehouse_selection.Warehouse]) -> set[str]:
    """Return the stock streams of the order's backorders, and of its unplanned SKUs at every warehouse."""
    skus = {units.sku for units in split_physical_and_digital(view.order)[0]}
    return backordered_stock(view) | {stock_stream(warehouse.id, sku) for warehouse in warehouses for sku in skus}


def backordered_stock(view: OrderView) -> set[str]:
    """Return the stock streams in which the order has backorders."""
    return {stock_stream(backorder.warehouse, backorder.units.sku) for backorder in view.order.backorders}


def begin_allocate(view: OrderView, key: JobKey, context: Context) -> StepResult:
    placed, order = require_placed(view), view.order
    if order.holds or blocks(view, "allocate"):
        return _pause_backorders(view, context)
    if (due := release_date(view)) and context.now < due:
        return StepResult(again_after=due - context.now)
    demand, digital = split_physical_and_digital(order)
    warehouses = warehouse_selection.rank_warehouses(context.warehouses, placed.country)
    sender = _sender(placed, context.policy.sender)
    if sender == "customer" and context.warehouses:
        store = placed.pickup_at or context.warehouses[0].id
        if not (warehouses := [warehouse for warehouse in context.warehouses if warehouse.id == store]):
            return _hold_for_unknown_store(view, store, context)
    elif demand and context.policy.warehouse_rule:
        warehouses = context.policy.warehouse_rule(order, warehouses)
    available = {
        (warehouse.id, sku): context.stock[stock_stream(warehouse.id, sku)].available_to(key.order_id)
        for warehouse in warehouses
        for sku in {units.sku for units in demand}
    }
    plan = warehouse_selection.plan(demand, available, warehouses, placed.policy)
    if not plan.parcels and not plan.missing and order.plans and plan.backorders == order.backorders:
        return _wait_for_stock(view, context)
    restored, new_parcels = _complete_waiting_parcels(view, plan.parcels, context)
    parts = (*new_parcels, ("", digital)) if digital else new_parcels
    number = max(view.fulfillments, default=0)
    assignments = tuple(
        orders.Assignment(
            fulfillment_id=fulfillment_id(key.order_id, number + offset), warehouse=warehouse, units=units
        )
        for offset, (warehouse, units) in enumerate(parts, start=1)
    )
    command = orders.PlanFulfillment(
        assignments=assignments, backorders=plan.backorders, missing=plan.missing, at=context.now
    )
    changes = restored + on_order(after(view, restored), command)
    for assignment in assignments:
        changes += create_parcel(view, assignment, sender if assignment.warehouse else "carrier", context)
    return StepResult(changes=changes + update_backorders(view, plan.backorders, context))


def _complete_waiting_parcels(
    view: OrderView, parts: Sequence[tuple[str, tuple[Units, ...]]], context: Context
) -> tuple[Changes, Sequence[tuple[str, tuple[Units, ...]]]]:
    """Put units back into the parcels of a `ship-complete` order that wait for them. Return the other parts too."""
    if not view.order.delays_parcels:
        return (), parts
    changes: Changes = ()
    remaining = dict(parts)
    for number, parcel in view.fulfillments.items():
        warehouse = parcel.created.warehouse if parcel.created else ""
        units = common_units(remaining.get(warehouse, ()), parcel.missing)
        if units and not (parcel.stood_down or parcel.open or parcel.past_pivot()):
            remaining[warehouse] = subtract_units(remaining[warehouse], units)
            added = orders.Assignment(
                fulfillment_id=fulfillment_id(view.order_id, number), warehouse=warehouse, units=units
            )
            extend = orders.ExtendAssignment(added=added, was_cancelled=False, handed_over=frozenset(), at=context.now)
            restore = fulfillments.Record(event=fulfillments.UnitsRestored(units=units, at=context.now))
            changes += on_order(after(view, changes), extend) + on_fulfillment(view, number, restore)
            changes += _allocate_stock(view, added, context, additional=True)
    return changes, [(warehouse, units) for warehouse, units in remaining.items() if units]


def _sender(placed: orders.OrderPlaced, configured: fulfillments.Sender) -> fulfillments.Sender:
    """Return who dispatches the order. A warehouse service gets pickups that have an address and name no store."""
    if placed.service is not orders.Service.PICK_UP:
        return configured
    by_service = configured == "service" and not placed.pickup_at and placed.country != NO_ADDRESS.country
    return "service_pickup" if by_service else "customer"


def _hold_for_unknown_store(view: OrderView, store: str, context: Context) -> StepResult:
    note = f"the pickup store {store} is not in the warehouses setting; add it and release the order, or cancel it"
    hold = orders.PlaceHold(reason=orders.HoldReason.OTHER, note=note, by="warehouse", at=context.now)
    return StepResult(changes=on_order(view, hold))


def _pause_backorders(view: OrderView, context: Context) -> StepResult:
    """Keep a held order's queue positions, but let later orders use the stock."""
    paused = tuple(replace(b, units=replace(b.units, quantity=0)) for b in view.order.backorders)
    command = orders.PlanFulfillment(assignments=(), backorders=paused, missing=(), at=context.now)
    return StepResult(changes=on_order(view, command) + update_backorders(view, paused, context))


def split_physical_and_digital(order: Order) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """Split the units to plan into physical and digital units."""
    units = order.to_plan()
    digital = {line.number for line in order.placed.lines if line.digital} if order.placed else ()
    if not digital:
        return units, ()
    return tuple([item for item in units if item.line not in digital]), tuple(
        [item for item in units if item.line in digital]
    )


def _wait_for_stock(view: OrderView, context: Context) -> StepResult:
    since = view.order.short_since
    if since is None or context.now < since + context.policy.backorder_wait:
        return StepResult(again_after=context.policy.backorder_recheck)
    command = orders.RequestCancellation(
        reason=CancelReason.INVENTORY,
        note="out of stock for too long",
        by="backorder",
        at=context.now,
        handed_over=view.handed_over(),
    )
    return StepResult(changes=on_order(view, command))


def create_parcel(
    view: OrderView,
    assignment: orders.Assignment,
    sender: fulfillments.Sender,
    context: Context,
    *,
    ahead_of_queue: bool = False,
) -> Changes:
    """Create a fulfillment and allocate its stock. For `ahead_of_queue`, see `stocks.Allocate`."""
    number = fulfillment_number(assignment.fulfillment_id)
    create = fulfillments.Create(
        fulfillment_id=assignment.fulfillment_id,
        order_id=view.order_id,
        warehouse=assignment.warehouse,
        units=assignment.units,
        at=context.now,
        sender=sender,
    )
    changes = on_fulfillment(view, number, create)
    if not assignment.warehouse:
        return changes
    return changes + _allocate_stock(view, assignment, context, ahead_of_queue=ahead_of_queue)


def _allocate_stock(view: OrderView, assignment: orders.Assignment, context: Context, **options: bool) -> Changes:
    allocations = []
    for sku, quantity in sorted(by_sku(assignment.units).items()):
        allocate = stocks.Allocate(
            fulfillment_id=assignment.fulfillment_id, order_id=view.order_id, quantity=quantity, **options
        )
        allocations.append((stock_stream(assignment.warehouse, sku), allocate))
    return on_stocks(context, allocations)


def end_plans(view: OrderView, decided: Changes, context: Context) -> Changes:
    """Remove from parcels, stock and backorders the units that the order has just cancelled or moved."""
    event = decided[0][1][0] if decided else None
    if not isinstance(event, orders.LinesCancelled | orders.AssignmentExtended):
        return ()
    is_cancellation = isinstance(event, orders.LinesCancelled)
    kept = dict.fromkeys(event.stood_down, ()) | {item.fulfillment_id: item.units for item in event.reduced}
    changes: Changes = ()
    for number, parcel in sorted(view.fulfillments.items()):
        parcel_id = fulfillment_id(view.order_id, number)
        if parcel_id not in kept or parcel.stood_down or parcel.created is None:
            continue
        removed = subtract_units(parcel.units, kept[parcel_id])
        command: fulfillments.FulfillmentCommand
        if not kept[parcel_id]:
            command = fulfillments.StandDown(reason="cancelled" if is_cancellation else "duplicate", at=context.now)
        else:
            command = (fulfillments.TakeOut if is_cancellation else fulfillments.SplitOff)(
                units=removed, at=context.now
            )
        changes += on_fulfillment(view, number, command) + release(
            parcel.created.warehouse, parcel_id, removed, context
        )
        # Whoever cancels a whole parcel expects it not to ship, and its label shows whether it did.
        if parcel.may_be_packed() and (kept[parcel_id] or not is_cancellation):
            changes += request_check(view, number, "removal", removed, context)
    return changes + update_backorders(view, event.backorders, context)


def update_backorders(view: OrderView, backorders: Sequence[orders.Backorder], context: Context) -> Changes:
    """Update the stock's backorder queues to match the order's new `backorders`."""
    quantities = Counter[str]()
    for backorder in backorders:
        quantities[stock_stream(backorder.warehouse, backorder.units.sku)] += backorder.units.quantity
    withdrawn = {stock_stream(b.warehouse, b.units.sku) for b in view.order.backorders} - quantities.keys()
    commands: list[tuple[str, stocks.StockCommand]] = []
    for stream in sorted(withdrawn | quantities.keys()):
        command = stocks.Backorder(order_id=view.order_id, quantity=quantities[stream])
        commands.append((stream, stocks.Leave(order_id=view.order_id) if stream in withdrawn else command))
    return on_stocks(context, commands)
