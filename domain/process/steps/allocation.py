"""The allocation step: split an order across warehouses, allocate stock and backorder out-of-stock units.

Digital products need no stock, so the step marks them as delivered immediately.
"""

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.order import CancelReason, Order, editing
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
    take_sku,
)
from orderwright.domain.process.steps.parcels import defer_until_payable
from orderwright.domain.process.warehouse_selection import Warehouse, WarehouseSetup, shippable_units
from orderwright.domain.streams import fulfillment_id, fulfillment_number, stock_stream
from orderwright.domain.values import NO_ADDRESS, Units, add_units, common_units, subtract_units


def stock_to_allocate(view: OrderView, warehouses: Sequence[Warehouse]) -> set[str]:
    """Return the stock streams of the order's backorders, and of its unplanned SKUs at every warehouse."""
    skus = {units.sku for units in split_physical_and_digital(view.order)[0]}
    return backordered_stock(view) | {stock_stream(warehouse.id, sku) for warehouse in warehouses for sku in skus}


def backordered_stock(view: OrderView) -> set[str]:
    """Return the stock streams in which the order has backorders."""
    return {stock_stream(backorder.warehouse, backorder.units.sku) for backorder in view.order.backorders}


def begin_allocate(view: OrderView, key: JobKey, context: Context) -> StepResult:
    if view.order.holds or blocks(view, "allocate"):
        return _pause_backorders(view, context)
    # The allocation delivers the digital lines, and a wait or a hold may have outlasted the authorization.
    if split_physical_and_digital(view.order)[1] and (deferred := defer_until_payable(view, context)):
        return deferred
    return allocate(view, key, context)


def allocate(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Plan the parcels and backorders of an order that is not on hold."""
    placed, order = require_placed(view), view.order
    if (due := release_date(view)) and context.now < due:
        return StepResult(again_after=due - context.now)
    demand, digital = split_physical_and_digital(order)
    pickup, warehouses = _pickup_sender(placed, context), _candidates(view, demand, context)
    if pickup == "customer" and context.warehouses and not warehouses:
        return _hold_for_unknown_store(view, placed.pickup_at or context.warehouses[0].id, context)
    with_parcel = set(_changeable_parcels(view, context).values()) if order.awaits_added_units else ()
    warehouses = sorted(warehouses, key=lambda warehouse: warehouse.id not in with_parcel)
    plan = _route(view, demand, warehouses, context)
    if plan is None:
        return _hold_for_lack_of_warehouse(view, context)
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
        changes += create_parcel(view, assignment, _setup(assignment.warehouse, pickup, context), context)
    changes += update_backorders(view, plan.backorders, context)
    # If the units only joined existing parcels, the same job continues for the remaining backorders.
    return StepResult(changes=changes, again_after=context.policy.backorder_recheck if restored else None)


def forecast_shortage(view: OrderView, edit: orders.EditRequested, context: Context) -> tuple[Units, ...]:
    """Return the units of an edit that could not be allocated now, counting those that it releases.

    The shop's warehouse rule is not called, so it can still leave out a warehouse that has the units.
    """
    order, applied = view.order, editing.apply(view.order, edit, view.handed_over(), context.now)
    kept = dict.fromkeys(applied.stood_down, ()) | {item.fulfillment_id: item.units for item in applied.reduced}
    released = Counter[tuple[str, str]]()
    for item in order.assignments:
        for units in subtract_units(item.units, kept.get(item.fulfillment_id, item.units)):
            released[item.warehouse, units.sku] += units.quantity
    demand = split_physical_and_digital(orders.evolve(order, applied))[0]
    available = Counter[str]()
    for warehouse in _candidates(view, (), context):
        setup = context.policy.setup_of(warehouse.id)
        for sku in {line.sku for line in edit.lines}:
            if not {(warehouse.id, sku), (warehouse.id, "")}.isdisjoint(order.excluded):
                continue
            if setup.untracked:
                available[sku] += by_sku(demand).get(sku, 0) if sku in setup.skus else 0
            else:
                stock = context.stock[stock_stream(warehouse.id, sku)]
                stock = replace(stock, on_hand=stock.on_hand + released[warehouse.id, sku])
                available[sku] += stock.available_to(view.order_id)
    allocated = [item for sku, quantity in available.items() for item in take_sku(demand[::-1], sku, quantity)]
    added = [item for item in demand if item.line in {line.number for line in edit.lines}]
    return subtract_units(added, allocated) if context.warehouses else ()


def _complete_waiting_parcels(
    view: OrderView, parts: Sequence[tuple[str, tuple[Units, ...]]], context: Context
) -> tuple[Changes, Sequence[tuple[str, tuple[Units, ...]]]]:
    """Put missing units back into their parcels, and let units that an edit added join one. Return the other parts."""
    order = view.order
    if not (order.delays_parcels or order.edits):
        return (), parts
    changes: Changes = ()
    remaining, new_lines = dict(parts), {line.number for line in require_placed(view).lines if line.edit}
    for number, warehouse in _changeable_parcels(view, context).items():
        parcel, part = view.fulfillments[number], remaining.get(warehouse, ())
        restored = common_units(part, parcel.missing) if order.delays_parcels else ()
        new = tuple([item for item in subtract_units(part, restored) if item.line in new_lines])
        if not (units := add_units(restored, new)):
            continue
        remaining[warehouse] = subtract_units(part, units)
        added = orders.Assignment(
            fulfillment_id=fulfillment_id(view.order_id, number), warehouse=warehouse, units=units
        )
        extend = orders.ExtendAssignment(added=added, was_cancelled=False, handed_over=frozenset(), at=context.now)
        changes += on_order(after(view, changes), extend)
        if restored:
            event = fulfillments.UnitsRestored(units=restored, at=context.now)
            changes += on_fulfillment(view, number, fulfillments.Record(event=event))
            not_in_box = subtract_units(restored, subtract_units(parcel.packed, parcel.units))
            changes += request_check(view, number, "addition", not_in_box if parcel.packed else (), context)
        if new:
            joined = fulfillments.UnitsAdded(units=new, at=context.now)
            changes += on_fulfillment(view, number, fulfillments.Record(event=joined))
            changes += _outdate_label(view, number, context)
            changes += request_check(view, number, "addition", new if parcel.may_be_packed() else (), context)
        changes += () if parcel.is_untracked() else _allocate_stock(view, added, context, additional=True)
    return changes, [(warehouse, units) for warehouse, units in remaining.items() if units]


def _changeable_parcels(view: OrderView, context: Context) -> dict[int, str]:
    """Return the warehouse of each parcel that is waiting and has no call in progress, by number."""
    return {
        number: parcel.created.warehouse
        for number, parcel in view.fulfillments.items()
        if parcel.created
        and not (parcel.stood_down or parcel.open or parcel.past_pivot())
        and parcel.is_untracked() == context.policy.setup_of(parcel.created.warehouse).untracked
    }


def _outdate_label(view: OrderView, number: int, context: Context) -> Changes:
    """Replace the label and the weight of a parcel whose contents change. A label bought elsewhere is not tracked."""
    parcel = view.fulfillments[number]
    is_measured = parcel.details and (parcel.details.weight_g or parcel.details.size_cm)
    if not (is_measured or (parcel.tracking and parcel.followed and not parcel.outdated)):
        return ()
    return on_fulfillment(view, number, fulfillments.Record(event=fulfillments.LabelOutdated(at=context.now)))


def _pickup_sender(placed: orders.OrderPlaced, context: Context) -> fulfillments.Sender | None:
    """Return who prepares a pickup. The default warehouse service gets those that have an address and name no store."""
    if placed.service is not orders.Service.PICK_UP:
        return None
    policy = context.policy
    has_service = policy.sender == "service" and any(not policy.setup_of(w.id).own_service for w in context.warehouses)
    by_service = has_service and not placed.pickup_at and placed.country != NO_ADDRESS.country
    return "service_pickup" if by_service else "customer"


def _candidates(view: OrderView, demand: Sequence[Units], context: Context) -> list[Warehouse]:
    """Return the warehouses that may ship the order, most preferred first. A store is staffed by the shop."""
    placed, policy = require_placed(view), context.policy
    pickup = _pickup_sender(placed, context)
    if pickup == "customer":
        stores = [warehouse for warehouse in context.warehouses if not policy.setup_of(warehouse.id).is_external()]
        return [store for store in stores if store.id == placed.pickup_at] if placed.pickup_at else stores[:1]
    warehouses = warehouse_selection.rank_warehouses(context.warehouses, placed.country)
    if pickup:
        warehouses = [warehouse for warehouse in warehouses if not policy.setup_of(warehouse.id).own_service]
    return policy.warehouse_rule(view.order, warehouses) if demand and policy.warehouse_rule else warehouses


def _route(
    view: OrderView, demand: Sequence[Units], warehouses: Sequence[Warehouse], context: Context
) -> warehouse_selection.Plan | None:
    """Plan the units. Return None if only an excluded warehouse has some, or if none could ever receive them."""
    available, required, excluded = {}, by_sku(demand), view.order.excluded
    setups = {warehouse.id: context.policy.setup_of(warehouse.id) for warehouse in warehouses}
    for warehouse, setup in setups.items():
        for sku, quantity in required.items():
            if setup.untracked:
                available[warehouse, sku] = quantity if sku in setup.skus else 0
            else:
                available[warehouse, sku] = context.stock[stock_stream(warehouse, sku)].available_to(view.order_id)
    placed = require_placed(view)
    if excluded:
        with_excluded = shippable_units(demand, available, warehouses, placed.bundles)
        available = {key: units for key, units in available.items() if {key, (key[0], "")}.isdisjoint(excluded)}
        if shippable_units(demand, available, warehouses, placed.bundles) < with_excluded:
            return None
    tracked = next((warehouse for warehouse, setup in setups.items() if not setup.untracked), "")
    plan = warehouse_selection.plan(demand, available, warehouses, placed.policy, tracked, placed.bundles)
    return None if plan.backorders and not tracked else plan


def _setup(warehouse: str, pickup: fulfillments.Sender | None, context: Context) -> WarehouseSetup:
    if not warehouse:
        return WarehouseSetup()  # digital goods
    setup = context.policy.setup_of(warehouse)
    return replace(setup, sender=pickup, buys_label=False) if pickup else setup


def _hold_for_unknown_store(view: OrderView, store: str, context: Context) -> StepResult:
    note = f"the pickup store {store} is not in the warehouses setting; add it and release the order, or cancel it"
    if context.policy.setup_of(store).is_external():
        note = f"warehouse {store} has its own warehouse service, so it is no pickup store; cancel the order"
    hold = orders.PlaceHold(reason=orders.HoldReason.OTHER, note=note, by="warehouse", at=context.now)
    return StepResult(changes=on_order(view, hold))


def _hold_for_lack_of_warehouse(view: OrderView, context: Context) -> StepResult:
    hold = orders.PlaceHold(reason=orders.HoldReason.NO_WAREHOUSE, note="", by="warehouse", at=context.now)
    changes = on_order(view, hold)
    paused = _pause_backorders(after(view, changes), context).changes if view.order.waits() else ()
    return StepResult(changes=changes + paused)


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
    setup: WarehouseSetup,
    context: Context,
    *,
    ahead_of_queue: bool = False,
) -> Changes:
    """Create a fulfillment and allocate its stock. For `ahead_of_queue`, see `stocks.Allocate`."""
    number = fulfillment_number(assignment.fulfillment_id)
    changes = on_fulfillment(view, number, setup.create(view.order_id, assignment, context.now))
    if not assignment.warehouse or setup.untracked:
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
    """Remove from parcels, stock and backorders the units that the order has just cancelled, edited out or moved."""
    event = decided[0][1][0] if decided else None
    if not isinstance(event, orders.LinesCancelled | orders.AssignmentExtended | orders.OrderEdited):
        return ()
    is_cancellation = not isinstance(event, orders.AssignmentExtended)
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
        if kept[parcel_id]:
            changes += _outdate_label(view, number, context)
        # A fully cancelled parcel needs no check: a carrier scan of its label reveals whether it left. If it is
        # recorded as packed, `needs_repacking` lists it.
        if parcel.may_be_packed() and (kept[parcel_id] or not isinstance(event, orders.LinesCancelled)):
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
