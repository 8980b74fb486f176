"""The allocation step: split an order across warehouses, allocate stock and backorder out-of-stock units.

The step starts at `begin_allocate`. Its result is a "plan": the new parcels (`Assignment`s) and the backorders. Digital
products need no stock, so the step marks them as delivered immediately. Other steps and commands keep the stock in line
with the order through `end_plans`, `update_backorders` and `update_reservations`.

Backordered units wait in one queue per SKU (`backorder_queue.py`). An order's "place" is the time that determines its
position there. Its "claim", which is no customer's claim, is its entry: the units that it lacks, those in stock that it
reserves, and the warehouses that it can use. A "paused" backorder has 0 units and only keeps the place.
A warehouse is "tracked" if Orderwright counts its stock. An untracked one, such as a dropshipper, supplies any quantity
of its configured SKUs, and has no queues.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta

from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.bundles import Component, Recipe
from orderwright.domain.order import CancelReason, Order, ShippingPolicy
from orderwright.domain.process.core import warehouse_selection
from orderwright.domain.process.core.check_requests import request_check
from orderwright.domain.process.core.context import (
    Changes,
    Context,
    StepResult,
    after,
    cancel_unshipped,
    on_fulfillment,
    on_order,
    on_stocks,
    release,
)
from orderwright.domain.process.core.jobs import JobKey
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.warehouse_selection import Warehouse, WarehouseSetup, shippable_units
from orderwright.domain.process.custom_steps.progress import blocks, is_stalled
from orderwright.domain.process.payments.steps import defer_until_payable
from orderwright.domain.process.payments.timing import release_date, reserves_stock
from orderwright.domain.streams import fulfillment_id, fulfillment_number, order_stream, stock_stream, warehouse_and_sku
from orderwright.domain.values import NO_ADDRESS, Units, add_units, by_sku, common_units, subtract_units


def stock_to_allocate(view: OrderView, warehouses: Sequence[Warehouse]) -> set[str]:
    """Return the stock streams of the order's backorders, and of its unplanned SKUs at every warehouse."""
    skus = {units.sku for units in split_physical_and_digital(view.order)[0]}
    return backordered_stock(view) | {stock_stream(warehouse.id, sku) for warehouse in warehouses for sku in skus}


def backordered_stock(view: OrderView) -> set[str]:
    """Return the stock streams in which the order has backorders."""
    return {stock_stream(backorder.warehouse, backorder.units.sku) for backorder in view.order.backorders}


def begin_allocate(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Allocate the order's stock, or pause its backorders if a hold or a custom step stops it."""
    if view.order.holds or blocks(view, "allocate"):
        return _pause_backorders(view, context)
    if _was_queued_without_place(view, context):
        return _record_place(view, context)
    due = release_date(view)
    if due and context.now < due:
        changes = _reserve_for_preorder(view, context) if reserves_stock(view, context.policy) else ()
        return StepResult(changes=changes, again_after=due - context.now)
    # The allocation delivers the digital lines, and a wait or a hold may have outlasted the authorization.
    _, digital = split_physical_and_digital(view.order)
    deferral = defer_until_payable(view, context) if digital else None
    return deferral or allocate(view, key, context)


def allocate(view: OrderView, key: JobKey, context: Context) -> StepResult:
    """Plan the parcels and backorders of an order that is not on hold."""
    order = view.order
    due = release_date(view)
    if due and context.now < due:
        return StepResult(again_after=due - context.now)

    demand, digital = split_physical_and_digital(order)
    pickup = _pickup_sender(view.placed, context)
    warehouses = candidate_warehouses(view, demand, context)
    lacks_pickup_store = pickup == "customer" and context.warehouses and not warehouses
    if lacks_pickup_store:
        return _hold_for_unknown_store(view, view.placed.pickup_at or context.warehouses[0].id, context)
    if order.awaits_added_units:  # prefer the warehouses at which the units can join a parcel
        with_parcel = set(_changeable_parcels(view, context).values())
        warehouses = sorted(warehouses, key=lambda warehouse: warehouse.id not in with_parcel)
    plan = _route(view, demand, warehouses, context)
    if plan is None:
        return _hold_for_lack_of_warehouse(view, context)

    claims = _claims_of_plan(view, plan.backorders, warehouses, context) if plan.backorders else {}
    has_progress = plan.parcels or plan.missing or digital  # `missing` units are cancelled instead of backordered
    repeats_last_plan = order.plans and not has_progress and plan.backorders == order.backorders
    if repeats_last_plan:
        result = _wait_for_stock(view, _update_queues(view, claims, context), context)
        return replace(result, wakes=_orders_behind_bundles(view, claims, context))

    # Put the units into existing or new parcels, allocate their stock, and update the queues.
    joined, new_parcels = _join_existing_parcels(view, plan.parcels, context)
    if digital:
        new_parcels = (*new_parcels, ("", digital))  # a digital parcel has no warehouse
    first_number = max(view.fulfillments, default=0) + 1
    assignments = tuple(
        orders.Assignment(fulfillment_id=fulfillment_id(key.order_id, number), warehouse=warehouse, units=units)
        for number, (warehouse, units) in enumerate(new_parcels, first_number)
    )
    command = orders.PlanFulfillment(
        assignments=assignments, backorders=plan.backorders, missing=plan.missing, at=context.now
    )
    changes = joined + on_order(after(view, joined), command)
    for assignment in assignments:
        changes += create_parcel(view, assignment, _parcel_setup(assignment.warehouse, pickup, context), context)
    changes += _update_queues(view, claims, context)
    # If the units only joined existing parcels, the same job continues for the remaining backorders.
    again_after = context.policy.backorder_recheck if joined else None
    return StepResult(changes=changes, again_after=again_after, wakes=_orders_behind_bundles(view, claims, context))


def join_queues(view: OrderView, home: str, since: datetime, context: Context) -> Changes:
    """Give an order the place `since` before its first allocation, and queue its lines at the warehouse `home`.

    A SKU that an untracked warehouse supplies needs no reservation.
    """
    dropshipped = {sku for setup in context.policy.warehouse_setups.values() if setup.untracked for sku in setup.skus}
    demand = split_physical_and_digital(view.order)[0] if home in _tracked(context.warehouses, context) else ()
    backorders = tuple(
        orders.Backorder(warehouse=home, units=replace(units, quantity=0))
        for units in demand
        if units.sku not in dropshipped
    )
    if view.order.first_planned_at and backorders == view.order.backorders:
        return ()
    return ((order_stream(view.order_id), (orders.StockReserved(backorders=backorders, since=since, at=context.now),)),)


def _reserve_for_preorder(view: OrderView, context: Context) -> Changes:
    """Reserve all units of a preorder, in stock or not, at the place of its order date."""
    demand, _ = split_physical_and_digital(view.order)
    if not demand:
        return ()
    warehouses = candidate_warehouses(view, demand, context)
    home = next(iter(_tracked(warehouses, context)), "")
    changes = join_queues(view, home, view.placed.placed_at, context)
    queued = after(view, changes)
    claims = _claims_of_plan(queued, queued.order.backorders, warehouses, context, reserves_all=True)
    return changes + _update_queues(view, claims, context)


def _was_queued_without_place(view: OrderView, context: Context) -> bool:
    """Return whether an earlier release queued the order. It then counts as older than all orders that have a place."""
    queues = [context.stock[stream] for stream in backordered_stock(view)]
    return any(view.order_id in stock.backorders and not stock.claim_of(view.order_id).since for stock in queues)


def _record_place(view: OrderView, context: Context) -> StepResult:
    """Record the order's true age before it allocates, so that it takes no units from older orders."""
    demand, _ = split_physical_and_digital(view.order)
    claims = _claims_of_plan(view, view.order.backorders, candidate_warehouses(view, demand, context), context)
    return StepResult(changes=_update_queues(view, claims, context), again_after=timedelta(0))


def _orders_behind_bundles(
    view: OrderView, claims: Mapping[str, stocks.Backorder], context: Context
) -> tuple[str, ...]:
    """Return the later orders that may gain because a waiting bundle is complete at one warehouse."""
    tracked = _tracked(context.warehouses, context)
    skus = [warehouse_and_sku(stream)[1] for stream, backorder in claims.items() if backorder.claim.bundle]
    return tuple(other for sku in skus for other in context.stock.orders_behind_bundle(view.order_id, sku, tracked))


def _join_existing_parcels(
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
    for number, warehouse in _changeable_parcels(view, context).items():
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


def add_to_parcel(view: OrderView, number: int, units: tuple[Units, ...], context: Context) -> Changes:
    """Let units that an edit added join a parcel, whose label and box may then be wrong. This allocates no stock."""
    joined = fulfillments.UnitsAdded(units=units, at=context.now)
    changes = on_fulfillment(view, number, fulfillments.Record(event=joined)) + _outdate_label(view, number, context)
    not_in_box = units if view.fulfillments[number].may_be_packed() else ()
    return changes + request_check(view, number, "addition", not_in_box, context)


def _changeable_parcels(view: OrderView, context: Context) -> dict[int, str]:
    """Return, by number, the warehouse of each unshipped parcel that is not being picked and has no pending call."""
    warehouses = {}
    for number, parcel in view.fulfillments.items():
        if parcel.created is None or parcel.stood_down or parcel.open or parcel.past_pivot():
            continue
        if parcel.is_untracked() == context.policy.setup_of(parcel.warehouse()).untracked:  # the setting is unchanged
            warehouses[number] = parcel.created.warehouse
    return warehouses


def _outdate_label(view: OrderView, number: int, context: Context) -> Changes:
    """Outdate the measurements of a parcel whose contents change, and its label if Orderwright bought it."""
    parcel = view.fulfillments[number]
    is_measured = parcel.details and (parcel.details.weight_g or parcel.details.size_cm)
    has_current_label = parcel.tracking and parcel.followed and not parcel.outdated
    if not (is_measured or has_current_label):
        return ()
    return on_fulfillment(view, number, fulfillments.Record(event=fulfillments.LabelOutdated(at=context.now)))


def _pickup_sender(placed: orders.OrderPlaced, context: Context) -> fulfillments.Sender | None:
    """Return who prepares a store pickup: staff (`customer`) or the default warehouse service (`service_pickup`)."""
    if placed.service is not orders.Service.PICK_UP:
        return None
    setups = [context.policy.setup_of(warehouse.id) for warehouse in context.warehouses]
    has_service = context.policy.sender == "service" and any(not setup.own_service for setup in setups)
    has_address_but_no_store = placed.country != NO_ADDRESS.country and not placed.pickup_at
    return "service_pickup" if has_service and has_address_but_no_store else "customer"


def candidate_warehouses(view: OrderView, demand: Sequence[Units], context: Context) -> list[Warehouse]:
    """Return the warehouses that may ship the order, most preferred first.

    A pickup that the shop's staff prepare has one store: the named one, or else the first that is not external. The
    shop's warehouse rule is called only if there is `demand`.
    """
    placed = view.placed
    policy = context.policy
    pickup = _pickup_sender(placed, context)
    if pickup == "customer":
        stores = [warehouse for warehouse in context.warehouses if not policy.setup_of(warehouse.id).is_external()]
        return [store for store in stores if store.id == placed.pickup_at] if placed.pickup_at else stores[:1]
    warehouses = warehouse_selection.rank_warehouses(context.warehouses, placed.country)
    if pickup:  # the default warehouse service prepares it
        warehouses = [warehouse for warehouse in warehouses if not policy.setup_of(warehouse.id).own_service]
    return policy.warehouse_rule(view.order, warehouses) if demand and policy.warehouse_rule else warehouses


def next_warehouse(view: OrderView, failed: str, context: Context) -> str:
    """Return the warehouse at which the units wait that the warehouse `failed` cannot ship, or "" if there is none."""
    for warehouse in _tracked(candidate_warehouses(view, (), context), context):
        if warehouse != failed and not _is_excluded(view, warehouse):
            return warehouse
    return ""


def _is_excluded(view: OrderView, warehouse: str, sku: str = "") -> bool:
    """Return whether the warehouse has refused a parcel of the order, or has reported that it lacks the SKU."""
    return (warehouse, "") in view.order.excluded or (warehouse, sku) in view.order.excluded


def available_units(
    view: OrderView, demand: Sequence[Units], warehouses: Sequence[Warehouse], context: Context
) -> dict[tuple[str, str], int]:
    """Return the units that older orders leave for this one, by (warehouse, sku). The count may stop at `demand`."""
    tracked = _tracked(context.warehouses, context)
    places = _places(view, context)
    available = {}
    for sku, quantity in by_sku(demand).items():
        left = context.stock.available_to(view.order_id, sku, tracked, needed=quantity, since=places.get(sku))
        for warehouse in warehouses:
            if warehouse.id in tracked:
                available[warehouse.id, sku] = left[warehouse.id]
            else:
                available[warehouse.id, sku] = quantity if sku in context.policy.setup_of(warehouse.id).skus else 0
    return available


def _tracked(warehouses: Sequence[Warehouse], context: Context) -> list[str]:
    return [warehouse.id for warehouse in warehouses if not context.policy.setup_of(warehouse.id).untracked]


def _places(view: OrderView, context: Context) -> dict[str, datetime]:
    """Return the order's place in the queue of each SKU. It must join the queue of any other SKU at the end.

    The place is the time of the first allocation, or of a later edit that first added the SKU. The order keeps it when
    it loses units. A replacement or a paid preorder gets an earlier place from `join_queues`.
    """
    order = view.order
    places: dict[str, datetime] = {}
    if order.first_planned_at is None:
        return places
    for item in order.backorders:  # a place that a queue has recorded takes precedence
        stream = stock_stream(item.warehouse, item.units.sku)
        since = context.stock[stream].claim_of(view.order_id).since if stream in context.stock else None
        if since:
            places.setdefault(item.units.sku, since)
    first_edits: dict[str, int] = {}  # by SKU, the number of the edit that first added it, or 0 if it was submitted
    for line in view.placed.lines:
        first_edits[line.sku] = min(line.edit, first_edits.get(line.sku, line.edit))
    for sku, edit in first_edits.items():
        if edit > len(order.edits):  # the edit is only a preview
            continue
        added_at = order.edits[edit - 1].applied_at if edit else order.first_planned_at
        if added_at:
            places.setdefault(sku, max(order.first_planned_at, added_at))
    return places


def _route(
    view: OrderView, demand: Sequence[Units], warehouses: Sequence[Warehouse], context: Context
) -> warehouse_selection.Plan | None:
    """Plan the units. Return None if only an excluded warehouse has some, or if none could ever receive them."""
    placed = view.placed
    available = available_units(view, demand, warehouses, context)
    if view.order.excluded:
        with_excluded = shippable_units(demand, available, warehouses, placed.bundles)
        available = {key: units for key, units in available.items() if not _is_excluded(view, *key)}
        if shippable_units(demand, available, warehouses, placed.bundles) < with_excluded:
            return None
    home = next(iter(_tracked(warehouses, context)), "")  # the warehouse at which backordered units wait
    plan = warehouse_selection.plan(demand, available, warehouses, placed.policy, home, placed.bundles)
    return None if plan.backorders and not home else plan


def _parcel_setup(warehouse: str, pickup: fulfillments.Sender | None, context: Context) -> WarehouseSetup:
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
    paused = tuple(replace(item, units=replace(item.units, quantity=0)) for item in view.order.backorders)
    command = orders.PlanFulfillment(assignments=(), backorders=paused, missing=(), at=context.now)
    return StepResult(changes=on_order(view, command) + update_backorders(view, paused, {}, context))


def split_physical_and_digital(order: Order) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """Split the units to plan into physical and digital units."""
    units = order.to_plan()
    digital_lines = {line.number for line in order.placed.lines if line.digital} if order.placed else ()
    if not digital_lines:
        return units, ()
    physical = tuple([item for item in units if item.line not in digital_lines])
    digital = tuple([item for item in units if item.line in digital_lines])
    return physical, digital


def _wait_for_stock(view: OrderView, changes: Changes, context: Context) -> StepResult:
    """Look at the stock again later, or cancel the order's unshipped goods once it has waited too long."""
    since = view.order.short_since
    if since is None or context.now < since + context.policy.backorder_wait:
        return StepResult(changes=changes, again_after=context.policy.backorder_recheck)
    cancellation = cancel_unshipped(
        view, CancelReason.INVENTORY, context, note="out of stock for too long", by="backorder"
    )
    return StepResult(changes=changes + cancellation)


def create_parcel(view: OrderView, assignment: orders.Assignment, setup: WarehouseSetup, context: Context) -> Changes:
    """Create a fulfillment and allocate its stock, regardless of the backorder queue."""
    number = fulfillment_number(assignment.fulfillment_id)
    changes = on_fulfillment(view, number, setup.create(view.order_id, assignment, context.now))
    if not assignment.warehouse or setup.untracked:
        return changes
    return changes + allocate_stock(view, assignment, context)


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


def allocate_stock(
    view: OrderView, assignment: orders.Assignment, context: Context, *, additional: bool = False
) -> Changes:
    """Allocate stock to the assignment's parcel. With `additional`, the parcel may already have some."""
    allocations = []
    for sku, quantity in sorted(by_sku(assignment.units).items()):
        allocate = stocks.Allocate(
            fulfillment_id=assignment.fulfillment_id, order_id=view.order_id, quantity=quantity, additional=additional
        )
        allocations.append((stock_stream(assignment.warehouse, sku), allocate))
    return on_stocks(context, allocations)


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


def update_backorders(
    view: OrderView, backorders: Sequence[orders.Backorder], needed: Mapping[str, int], context: Context
) -> Changes:
    """Update the queues to match the order's new `backorders`. It keeps the reserved units that are still `needed`."""
    places = _places(view, context)
    at_end = _place_at_end(backorders, context)
    claims = {}
    for stream, missing in _quantities_by_stream(backorders).items():
        _, sku = warehouse_and_sku(stream)
        stock = context.stock[stream]
        still_needed = min(stock.backorders.get(view.order_id, 0), needed.get(sku, 0))
        quantity = max(missing, still_needed)
        since = places.get(sku, at_end)
        claim = replace(stock.claim_of(view.order_id), since=since, reserved=quantity - missing)
        claims[stream] = stocks.Backorder(order_id=view.order_id, quantity=quantity, claim=claim)
    return _update_queues(view, claims, context)


def update_reservations(before: OrderView, view: OrderView, context: Context) -> Changes:
    """Bring the queues up to date with a change to the order, so that no later order takes its units before its job runs.

    Call this after every command and step. An order that may allocate reserves all the units that it lacks. One that is
    stopped gives them up, and its `allocate` job then pauses the backorders.
    """
    order = view.order
    if not order.backorders or order.is_ending():
        return ()
    is_stopped = _is_stopped(view)  # by a hold, or by a custom step that waits or has failed
    has_new_demand = order.unplanned() and order.to_plan() != before.order.to_plan()
    if is_stopped == _is_stopped(before) and not has_new_demand:
        return ()
    needed = by_sku(order.to_plan())
    bundles = _waiting_bundles(view.placed, order.backorders)
    places = _places(view, context)
    claims = []
    for stream, missing in _quantities_by_stream(order.backorders).items():
        warehouse, sku = warehouse_and_sku(stream)
        if stream not in context.stock or context.policy.setup_of(warehouse).untracked:
            continue
        quantity = missing if is_stopped else needed.get(sku, 0)
        claim = replace(
            context.stock[stream].claim_of(view.order_id),
            since=places.get(sku, context.now),  # without an earlier place, the order joins the end of the queue
            reserved=quantity - missing,
            bundle=bundles.get(sku, ()),
        )
        if order.excluded and not claim.only_at:  # reserve last at the warehouses that have refused the order
            tracked = _tracked(context.warehouses, context)
            claim = replace(claim, only_at=tuple(sorted(tracked, key=lambda name: _is_excluded(view, name))))
        claims.append((stream, stocks.Backorder(order_id=view.order_id, quantity=quantity, claim=claim)))
    return on_stocks(context, claims)


def _is_stopped(view: OrderView) -> bool:
    return bool(view.order.holds) or is_stalled(view, "allocate")


def _claims_of_plan(
    view: OrderView,
    backorders: Sequence[orders.Backorder],
    warehouses: Sequence[Warehouse],
    context: Context,
    *,
    reserves_all: bool = False,
) -> dict[str, stocks.Backorder]:
    """Return a new plan's queue entries, by stream. A `ship-complete` order also reserves its units in stock."""
    placed = view.placed
    usable = sorted(_tracked(warehouses, context))
    only_at = tuple(usable) if len(usable) < len(_tracked(context.warehouses, context)) else ()  # empty means any
    bundles = _waiting_bundles(placed, backorders)
    places = _places(view, context)
    at_end = _place_at_end(backorders, context)
    untracked = [context.policy.setup_of(warehouse.id) for warehouse in warehouses if warehouse.id not in usable]
    dropshipped = {sku for setup in untracked for sku in setup.skus}
    reserves_all = reserves_all or placed.policy is ShippingPolicy.COMPLETE
    needed = by_sku(split_physical_and_digital(view.order)[0]) if reserves_all else {}
    claims = {}
    for stream, missing in _quantities_by_stream(backorders).items():
        sku = warehouse_and_sku(stream)[1]
        needs_no_stock = sku in dropshipped and sku not in bundles  # the supplier may lack a bundle's other parts
        quantity = missing if needs_no_stock else needed.get(sku, missing)
        claim = stocks.Claim(
            since=places.get(sku, at_end),
            reserved=quantity - missing,
            only_at=only_at,
            bundle=bundles.get(sku, ()),
        )
        claims[stream] = stocks.Backorder(order_id=view.order_id, quantity=quantity, claim=claim)
    return claims


def _waiting_bundles(placed: orders.OrderPlaced, backorders: Sequence[orders.Backorder]) -> dict[str, Recipe]:
    """Return the parts of a bundle that is not allocated yet, by each of its SKUs."""
    lines = {item.units.line for item in backorders}
    bundles: dict[str, Recipe] = {}
    for bundle in placed.bundles:
        if not lines.isdisjoint(bundle.numbers()):
            recipe = by_sku(bundle.units(1))
            parts = tuple(Component(sku=sku, quantity=quantity) for sku, quantity in recipe.items())
            bundles.update(dict.fromkeys(recipe, parts))
    return bundles


def _place_at_end(backorders: Sequence[orders.Backorder], context: Context) -> datetime:
    """Return one place at the end of the queues of all these SKUs."""
    tracked = _tracked(context.warehouses, context)
    places = (context.stock.queue(item.units.sku, tracked).next_place(context.now) for item in backorders)
    return max(places, default=context.now)


def _quantities_by_stream(backorders: Sequence[orders.Backorder]) -> Counter[str]:
    quantities = Counter[str]()
    for backorder in backorders:
        quantities[stock_stream(backorder.warehouse, backorder.units.sku)] += backorder.units.quantity
    return quantities


def _update_queues(view: OrderView, claims: Mapping[str, stocks.Backorder], context: Context) -> Changes:
    """Apply the claims, and leave the queues in which the order has none any more."""
    leave = stocks.Leave(order_id=view.order_id)
    streams = sorted(backordered_stock(view) | claims.keys())
    return on_stocks(context, [(stream, claims.get(stream, leave)) for stream in streams])
