"""The allocation step: split an order across warehouses, allocate stock and backorder out-of-stock units.

Digital products need no stock, so the step marks them as delivered immediately.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime

from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain import stock as stocks
from orderwright.domain.bundles import Component, Recipe
from orderwright.domain.order import CancelReason, Order, ShippingPolicy
from orderwright.domain.process.core import warehouse_selection
from orderwright.domain.process.core.context import (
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
from orderwright.domain.process.core.jobs import JobKey
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.warehouse_selection import Warehouse, WarehouseSetup, shippable_units
from orderwright.domain.process.custom_steps.progress import blocks, is_stalled
from orderwright.domain.process.payments.steps import defer_until_payable
from orderwright.domain.process.payments.timing import release_date
from orderwright.domain.streams import fulfillment_id, fulfillment_number, stock_stream, warehouse_and_sku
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
    pickup, warehouses = _pickup_sender(placed, context), candidate_warehouses(view, demand, context)
    if pickup == "customer" and context.warehouses and not warehouses:
        return _hold_for_unknown_store(view, placed.pickup_at or context.warehouses[0].id, context)
    with_parcel = set(_changeable_parcels(view, context).values()) if order.awaits_added_units else ()
    warehouses = sorted(warehouses, key=lambda warehouse: warehouse.id not in with_parcel)
    plan = _route(view, demand, warehouses, context)
    if plan is None:
        return _hold_for_lack_of_warehouse(view, context)
    claims = _claims(view, plan.backorders, warehouses, context) if plan.backorders else {}
    if not (plan.parcels or plan.missing or digital) and order.plans and plan.backorders == order.backorders:
        result = _wait_for_stock(view, _update_queues(view, claims, context), context)
        return replace(result, wakes=_orders_behind_bundles(view, claims, context))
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
    changes += _update_queues(view, claims, context)
    # If the units only joined existing parcels, the same job continues for the remaining backorders.
    again_after = context.policy.backorder_recheck if restored else None
    return StepResult(changes=changes, again_after=again_after, wakes=_orders_behind_bundles(view, claims, context))


def _orders_behind_bundles(
    view: OrderView, claims: Mapping[str, stocks.Backorder], context: Context
) -> tuple[str, ...]:
    """Return the later orders that may gain because a waiting bundle is complete at one warehouse."""
    tracked = _tracked(context.warehouses, context)
    skus = [warehouse_and_sku(stream)[1] for stream, backorder in claims.items() if backorder.claim.bundle]
    return tuple(other for sku in skus for other in context.stock.orders_behind_bundle(view.order_id, sku, tracked))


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
            changes += add_to_parcel(view, number, new, context)
        changes += () if parcel.is_untracked() else allocate_stock(view, added, context, additional=True)
    return changes, [(warehouse, units) for warehouse, units in remaining.items() if units]


def add_to_parcel(view: OrderView, number: int, units: tuple[Units, ...], context: Context) -> Changes:
    """Let units that an edit added join a parcel, whose label and box may then be wrong. This allocates no stock."""
    joined = fulfillments.UnitsAdded(units=units, at=context.now)
    changes = on_fulfillment(view, number, fulfillments.Record(event=joined)) + _outdate_label(view, number, context)
    not_in_box = units if view.fulfillments[number].may_be_packed() else ()
    return changes + request_check(view, number, "addition", not_in_box, context)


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


def candidate_warehouses(view: OrderView, demand: Sequence[Units], context: Context) -> list[Warehouse]:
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


def next_warehouse(view: OrderView, failed: str, context: Context) -> str:
    """Return the warehouse at which the units wait that the warehouse `failed` cannot ship, or "" if there is none."""
    for warehouse in _tracked(candidate_warehouses(view, (), context), context):
        if warehouse != failed and not _has_refused(view, warehouse):
            return warehouse
    return ""


def _has_refused(view: OrderView, warehouse: str) -> bool:
    return (warehouse, "") in view.order.excluded


def available_units(
    view: OrderView, demand: Sequence[Units], warehouses: Sequence[Warehouse], context: Context
) -> dict[tuple[str, str], int]:
    """Return the units that older orders leave for this one, by (warehouse, sku). Only `demand` is sure to be counted."""
    available, tracked = {}, _tracked(context.warehouses, context)
    for sku, quantity in by_sku(demand).items():
        left = context.stock.available_to(
            view.order_id, sku, tracked, needed=quantity, since=_place(view, sku, context)
        )
        for warehouse in warehouses:
            if warehouse.id in tracked:
                available[warehouse.id, sku] = left[warehouse.id]
            else:
                available[warehouse.id, sku] = quantity if sku in context.policy.setup_of(warehouse.id).skus else 0
    return available


def _tracked(warehouses: Sequence[Warehouse], context: Context) -> list[str]:
    return [warehouse.id for warehouse in warehouses if not context.policy.setup_of(warehouse.id).untracked]


def _place(view: OrderView, sku: str, context: Context) -> datetime | None:
    """Return the order's place in the SKU's queue, or None if it must join at the end.

    The place is the time of the first allocation, or of a later edit that first added the SKU. The order keeps it when
    it loses units.
    """
    order = view.order
    if order.first_planned_at is None:
        return None
    for stream in (stock_stream(item.warehouse, sku) for item in order.backorders if item.units.sku == sku):
        if stream in context.stock and (since := context.stock[stream].claim_of(view.order_id).since):
            return since
    edit = min((line.edit for line in require_placed(view).lines if line.sku == sku), default=None)
    if edit == 0:
        return order.first_planned_at
    added_at = order.edits[edit - 1].applied_at if edit and edit <= len(order.edits) else None  # a preview has none
    return max(order.first_planned_at, added_at) if added_at else None


def _route(
    view: OrderView, demand: Sequence[Units], warehouses: Sequence[Warehouse], context: Context
) -> warehouse_selection.Plan | None:
    """Plan the units. Return None if only an excluded warehouse has some, or if none could ever receive them."""
    available, excluded = available_units(view, demand, warehouses, context), view.order.excluded
    placed = require_placed(view)
    if excluded:
        with_excluded = shippable_units(demand, available, warehouses, placed.bundles)
        available = {key: units for key, units in available.items() if {key, (key[0], "")}.isdisjoint(excluded)}
        if shippable_units(demand, available, warehouses, placed.bundles) < with_excluded:
            return None
    tracked = next(iter(_tracked(warehouses, context)), "")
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


def _wait_for_stock(view: OrderView, changes: Changes, context: Context) -> StepResult:
    since = view.order.short_since
    if since is None or context.now < since + context.policy.backorder_wait:
        return StepResult(changes=changes, again_after=context.policy.backorder_recheck)
    command = orders.RequestCancellation(
        reason=CancelReason.INVENTORY,
        note="out of stock for too long",
        by="backorder",
        at=context.now,
        handed_over=view.handed_over(),
    )
    return StepResult(changes=changes + on_order(view, command))


def create_parcel(view: OrderView, assignment: orders.Assignment, setup: WarehouseSetup, context: Context) -> Changes:
    """Create a fulfillment and allocate its stock, regardless of the backorder queue."""
    number = fulfillment_number(assignment.fulfillment_id)
    changes = on_fulfillment(view, number, setup.create(view.order_id, assignment, context.now))
    if not assignment.warehouse or setup.untracked:
        return changes
    return changes + allocate_stock(view, assignment, context)


def allocate_stock(view: OrderView, assignment: orders.Assignment, context: Context, **options: bool) -> Changes:
    """Allocate stock to the assignment's parcel. For `options`, see `stocks.Allocate`."""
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
    needed = by_sku(orders.evolve(view.order, event).to_plan()) if event.backorders else {}
    return changes + update_backorders(view, event.backorders, context, needed=needed)


def update_backorders(
    view: OrderView,
    backorders: Sequence[orders.Backorder],
    context: Context,
    *,
    needed: Mapping[str, int] | None = None,
) -> Changes:
    """Update the queues to match the order's new `backorders`. It keeps the reserved units that are still `needed`."""
    claims, last_place = {}, _last_place(backorders, context)
    for stream, missing in _by_stream(backorders).items():
        sku, stock = warehouse_and_sku(stream)[1], context.stock[stream]
        quantity = max(missing, min(stock.backorders.get(view.order_id, 0), (needed or {}).get(sku, 0)))
        since = _place(view, sku, context) or last_place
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
    is_stopped = _is_stopped(view)
    has_new_demand = order.unplanned() and order.to_plan() != before.order.to_plan()
    if is_stopped == _is_stopped(before) and not has_new_demand:
        return ()
    needed, bundles = by_sku(order.to_plan()), _waiting_bundles(require_placed(view), order.backorders)
    claims = []
    for stream, missing in _by_stream(order.backorders).items():
        warehouse, sku = warehouse_and_sku(stream)
        if stream not in context.stock or context.policy.setup_of(warehouse).untracked:
            continue
        quantity = missing if is_stopped else needed.get(sku, 0)
        claim = replace(
            context.stock[stream].claim_of(view.order_id),
            since=_place(view, sku, context) or context.now,
            reserved=quantity - missing,
            bundle=bundles.get(sku, ()),
        )
        if order.excluded and not claim.only_at:  # reserve last at the warehouses that have refused the order
            tracked = _tracked(context.warehouses, context)
            claim = replace(claim, only_at=tuple(sorted(tracked, key=lambda name: _has_refused(view, name))))
        claims.append((stream, stocks.Backorder(order_id=view.order_id, quantity=quantity, claim=claim)))
    return on_stocks(context, claims)


def _is_stopped(view: OrderView) -> bool:
    return bool(view.order.holds) or is_stalled(view, "allocate")


def _claims(
    view: OrderView, backorders: Sequence[orders.Backorder], warehouses: Sequence[Warehouse], context: Context
) -> dict[str, stocks.Backorder]:
    """Return what a new plan reserves, by stream. A `ship-complete` order also reserves its units that are in stock."""
    placed, usable = require_placed(view), sorted(_tracked(warehouses, context))
    only_at = tuple(usable) if len(usable) < len(_tracked(context.warehouses, context)) else ()
    bundles = _waiting_bundles(placed, backorders)
    last_place = _last_place(backorders, context)
    dropshipped = {sku for item in warehouses if item.id not in usable for sku in context.policy.setup_of(item.id).skus}
    needed = by_sku(split_physical_and_digital(view.order)[0]) if placed.policy is ShippingPolicy.COMPLETE else {}
    claims = {}
    for stream, missing in _by_stream(backorders).items():
        sku = warehouse_and_sku(stream)[1]
        needs_no_stock = sku in dropshipped and sku not in bundles
        quantity = missing if needs_no_stock else needed.get(sku, missing)
        claim = stocks.Claim(
            since=_place(view, sku, context) or last_place,
            reserved=quantity - missing,
            only_at=only_at,
            bundle=bundles.get(sku, ()),
        )
        claims[stream] = stocks.Backorder(order_id=view.order_id, quantity=quantity, claim=claim)
    return claims


def _waiting_bundles(placed: orders.OrderPlaced, backorders: Sequence[orders.Backorder]) -> dict[str, Recipe]:
    """Return the parts of a bundle that is not allocated yet, by each of its SKUs."""
    lines, bundles = {item.units.line for item in backorders}, {}
    for bundle in placed.bundles:
        if not lines.isdisjoint(bundle.numbers()):
            recipe = by_sku(bundle.units(1))
            parts = tuple(Component(sku=sku, quantity=quantity) for sku, quantity in recipe.items())
            bundles.update(dict.fromkeys(recipe, parts))
    return bundles


def _last_place(backorders: Sequence[orders.Backorder], context: Context) -> datetime:
    """Return one place at the end of the queues of all these SKUs."""
    tracked = _tracked(context.warehouses, context)
    places = (context.stock.queue(item.units.sku, tracked).next_place(context.now) for item in backorders)
    return max(places, default=context.now)


def _by_stream(backorders: Sequence[orders.Backorder]) -> Counter[str]:
    quantities = Counter[str]()
    for backorder in backorders:
        quantities[stock_stream(backorder.warehouse, backorder.units.sku)] += backorder.units.quantity
    return quantities


def _update_queues(view: OrderView, claims: Mapping[str, stocks.Backorder], context: Context) -> Changes:
    """Apply the claims, and leave the queues in which the order has none any more."""
    streams = sorted(backordered_stock(view) | claims.keys())
    return on_stocks(
        context, [(stream, claims.get(stream) or stocks.Leave(order_id=view.order_id)) for stream in streams]
    )
