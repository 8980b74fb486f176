"""Decide what an edit does to an order's parcels, stock and backorders. The preview and the worker share the decision.

An edit cancels units and appends lines, but the order often still needs the same SKU, as after a price change. Such
units stay in their parcel under the new line number, with their allocation, or keep their place in the backorder queue.
A bundle that contains one takes its other components from the same warehouse at once, because it ships only as a whole.
All other added units are reserved in the backorder queue until the allocation that follows the new risk assessment.
"""

import math
from collections import Counter
from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import order as orders
from orderwright.domain.bundles import as_ordered, component_units
from orderwright.domain.order import editing
from orderwright.domain.process.core.check_requests import request_check
from orderwright.domain.process.core.context import Changes, Context, after, on_fulfillment
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.warehouse_selection import Warehouse, bundles_in_stock
from orderwright.domain.process.stock import backorders, parcel_contents, sourcing
from orderwright.domain.streams import fulfillment_id, fulfillment_number, order_stream, stock_stream
from orderwright.domain.values import Units, add_units, by_line, by_sku, subtract_units, take_sku

Quantities = Counter[tuple[str, str]]
"""Quantities by warehouse and SKU."""


class ParcelChange(Struct, frozen=True, kw_only=True):
    """What an edit does to one parcel.

    The units `before` stay in it as `after`. `removed` leave it, and `added` join it to complete a bundle. `exchanged`
    is the part of `after` that comes from another submitted line, and so may need another personalization.
    """

    number: int
    warehouse: str
    before: tuple[Units, ...]
    after: tuple[Units, ...]
    removed: tuple[Units, ...]
    added: tuple[Units, ...]
    exchanged: tuple[Units, ...]


class EditPlan(Struct, frozen=True, kw_only=True):
    """The event that applies an edit, its effect on the parcels, and the added units that no warehouse has."""

    event: orders.OrderEdited
    parcels: tuple[ParcelChange, ...]
    out_of_stock: tuple[Units, ...]


def stock_to_edit(view: OrderView, warehouses: Sequence[Warehouse]) -> set[str]:
    """Return the stock streams of the SKUs that the pending edit adds, at every warehouse."""
    lines = view.order.editing.lines if view.order.editing else ()
    return {stock_stream(warehouse.id, line.sku) for warehouse in warehouses for line in lines}


def preview(view: OrderView, edit: orders.EditRequested, context: Context) -> EditPlan:
    """Return the plan without the shop's warehouse rule, which only workers load."""
    policy = replace(context.policy, warehouse_rule=None)
    return _plan(view, edit, replace(context, policy=policy))


def parcels_to_repack(view: OrderView, edit: orders.EditRequested) -> tuple[int, ...]:
    """Return the parcels whose contents change.

    That needs no stock levels. They only decide whether a bundle joins a parcel, which changes in either case.
    """
    plan = _plan(view, edit, Context(now=edit.at))
    return tuple(sorted(change.number for change in plan.parcels if change.removed or change.exchanged))


def apply(view: OrderView, edit: orders.EditRequested, context: Context) -> Changes:
    """Apply a possible edit to the order, its parcels and the stock."""
    plan = _plan(view, edit, context)
    stream = order_stream(view.order_id)
    renumbered = tuple(item for change in plan.parcels for item in _renumber(view, change, context))
    # `end_plans` gets only the parcels that lose goods, because it replaces their labels.
    smaller = {change.number for change in plan.parcels if change.removed}
    reduced = tuple(item for item in plan.event.reduced if fulfillment_number(item.fulfillment_id) in smaller)
    removal: Changes = ((stream, (replace(plan.event, reduced=reduced),)),)
    ended = parcel_contents.end_plans(after(view, renumbered), removal, context)
    changes = ((stream, (plan.event,)), *renumbered, *ended)
    for change in plan.parcels:
        changes += _complete_bundles(after(view, changes), change, context)
        if view.fulfillments[change.number].may_be_packed():
            changes += request_check(view, change.number, "addition", change.exchanged, context)
    return changes


def _renumber(view: OrderView, change: ParcelChange, context: Context) -> Changes:
    event = fulfillments.UnitsRenumbered(
        before=change.before, after=change.after, outdates_label=_declares_prices(view, change, context), at=context.now
    )
    return on_fulfillment(view, change.number, fulfillments.Record(event=event)) if change.before else ()


def _complete_bundles(view: OrderView, change: ParcelChange, context: Context) -> Changes:
    """Add and allocate the components that a parcel needs besides the units that it kept through the edit."""
    if not change.added:
        return ()
    changes = parcel_contents.add_to_parcel(view, change.number, change.added, context)
    if view.fulfillments[change.number].is_untracked():
        return changes
    parcel_id = fulfillment_id(view.order_id, change.number)
    added = orders.Assignment(fulfillment_id=parcel_id, warehouse=change.warehouse, units=change.added)
    return changes + parcel_contents.allocate_stock(view, added, context, additional=True)


def _declares_prices(view: OrderView, change: ParcelChange, context: Context) -> bool:
    """Return whether Orderwright bought a label for the parcel that may include a customs declaration."""
    parcel = view.fulfillments[change.number]
    destination = view.placed.country
    is_abroad = context.policy.sender_countries.get(change.warehouse, destination) != destination
    is_declared = parcel.details is not None and bool(parcel.details.customs or parcel.details.export_exemption)
    return bool(parcel.tracking) and parcel.followed and (is_abroad or is_declared or parcel.paper_forms > 0)


def _plan(view: OrderView, edit: orders.EditRequested, context: Context) -> EditPlan:
    """Cancel the edit's units, then give each parcel back those that the edited order still needs.

    The units that remain `needed` get a place in a backorder queue, preferably at the warehouse that has the most.
    """
    event = editing.apply(view.order, edit, view.handed_over(), context.now)
    edited = replace(view, order=orders.evolve(view.order, event))
    needed = sourcing.split_physical_and_digital(edited.order)[0]
    # Only a bundle takes new stock now. Without one, no demand is passed, which skips the shop's warehouse rule.
    warehouses = sourcing.candidate_warehouses(edited, needed if edit.bundles else (), context)
    kept_by_parcel = dict.fromkeys(event.stood_down, ()) | {item.fulfillment_id: item.units for item in event.reduced}
    available = _available(edited, edit, warehouses, context)
    released = Quantities()
    parcels: list[ParcelChange] = []
    reduced: list[orders.Assignment] = []
    for assignment in view.order.assignments:
        rest = kept_by_parcel.get(assignment.fulfillment_id)
        if rest is None:  # the edit cancels nothing in this parcel
            continue
        change = _change_parcel(edited, assignment, subtract_units(assignment.units, rest), needed, available)
        needed = subtract_units(needed, change.after + change.added)
        released.update(_quantities(change.warehouse, change.removed))
        available.subtract(_quantities(change.warehouse, change.added))
        parcels.append(change)
        if contents := add_units(rest, change.after + change.added):
            reduced.append(replace(assignment, units=contents))
    available.update({key: quantity for key, quantity in released.items() if key in available})
    out_of_stock = _out_of_stock(edit, needed, available) if context.warehouses else ()  # `parcels_to_repack` has none
    queues = [(name, sku) for (name, sku), _ in available.most_common() if not context.policy.setup_of(name).untracked]
    not_emptied = {assignment.fulfillment_id for assignment in reduced}
    event = replace(
        event,
        stood_down=tuple(name for name in event.stood_down if name not in not_emptied),
        reduced=tuple(reduced),
        backorders=_backorders(view.order, edit, needed, queues),
    )
    return EditPlan(event=event, parcels=tuple(parcels), out_of_stock=out_of_stock)


def _change_parcel(
    edited: OrderView,
    assignment: orders.Assignment,
    cancelled: tuple[Units, ...],
    needed: Sequence[Units],
    available: Quantities,
) -> ParcelChange:
    """Decide which of a parcel's `cancelled` units stay in it, because the edited order still needs their SKUs.

    The `needed` lines that replace the cancelled ones choose first. A line's origin is the submitted line from which
    edits derived it. A bundle completes itself from the `available` stock of the parcel's warehouse.
    """
    placed = edited.placed
    warehouse = assignment.warehouse
    origins = editing.origins(placed)
    free = Counter(by_sku(cancelled))  # the units in the parcel that no line has taken yet
    on_shelf = available.copy()
    products = editing.products(placed)
    in_parcel = {products[item.line] for item in cancelled}
    gained = list[Units]()
    cancelled_origins = {origins[item.line] for item in cancelled}
    cancelled_products = {(origins[item.line], item.sku) for item in as_ordered(placed.bundles, cancelled)}

    def priority(item: Units) -> tuple[bool, bool]:
        """Several lines can have one origin. The one with the same product, as after a price change, comes first."""
        return (origins[item.line], item.sku) not in cancelled_products, origins[item.line] not in cancelled_origins

    for item in sorted(as_ordered(placed.bundles, needed), key=priority):
        parts = [replace(part, sku=part.sku or item.sku) for part in component_units(placed.bundles, [(item.line, 1)])]
        if in_parcel.isdisjoint(products[part.line] for part in parts):
            continue
        recipe = by_sku(parts)
        # A product is useful if it takes any cancelled unit, and possible if the warehouse has its other parts.
        useful = max(math.ceil(free[sku] / each) for sku, each in recipe.items())
        possible = min((free[sku] + on_shelf[warehouse, sku]) // each for sku, each in recipe.items())
        count = min(item.quantity, useful, possible)
        used = Counter({sku: each * count for sku, each in recipe.items()})
        on_shelf.subtract({(warehouse, sku): quantity for sku, quantity in (used - free).items()})
        free -= used
        gained += [replace(part, quantity=part.quantity * count) for part in parts if count]
    before, renumbered = editing.pair_by_sku(placed, cancelled, gained)
    exchanged = [new for old, new in zip(before, renumbered, strict=True) if origins[old.line] != origins[new.line]]
    return ParcelChange(
        number=fulfillment_number(assignment.fulfillment_id),
        warehouse=warehouse,
        before=before,
        after=renumbered,
        removed=subtract_units(cancelled, before),
        added=subtract_units(gained, renumbered),
        exchanged=add_units((), exchanged),
    )


def _available(
    view: OrderView, edit: orders.EditRequested, warehouses: Sequence[Warehouse], context: Context
) -> Quantities:
    """Return what the order can get of the SKUs that the edit adds, besides the units that it already has."""
    added = {line.sku for line in edit.lines}
    demand = [units for units in view.order.to_plan() if units.sku in added]
    available = Quantities()
    for (warehouse, sku), units in backorders.available_units(view, demand, warehouses, context).items():
        if {(warehouse, sku), (warehouse, "")}.isdisjoint(view.order.excluded):  # "" excludes all SKUs
            available[warehouse, sku] = units
    return available


def _out_of_stock(edit: orders.EditRequested, needed: Sequence[Units], available: Quantities) -> tuple[Units, ...]:
    """Return the added units that no warehouse has, and the added bundles whose components no warehouse has together."""
    total = Counter[str]()
    for (_, sku), quantity in available.items():
        total[sku] += quantity
    numbers = {line.number for line in edit.lines}
    last_line_first = needed[::-1]  # `take_sku` starts at the end, so the earlier lines get the stock
    allocated = [item for sku, quantity in total.items() for item in take_sku(last_line_first, sku, quantity)]
    missing = subtract_units([item for item in needed if item.line in numbers], allocated)
    warehouses = {warehouse for warehouse, _ in available}
    for bundle in edit.bundles:
        whole = sum(bundles_in_stock(bundle.components, warehouse, available) for warehouse in warehouses)
        if not any(item.line in bundle.numbers() for item in missing):
            missing += bundle.units(max(0, bundle.whole_in(by_line(needed)) - whole))
    return missing


def _backorders(
    order: orders.Order, edit: orders.EditRequested, needed: Sequence[Units], sources: Sequence[tuple[str, str]]
) -> tuple[orders.Backorder, ...]:
    """Keep the backorders that are still needed, and let added lines take over the others of their SKU.

    Any other added line of an allocated order gets a backorder of 0 units, which only holds its position in a queue.
    `sources` are the (warehouse, SKU) pairs of the possible queues, most preferred first.
    """
    limits = by_line(needed)
    backorders: list[orders.Backorder] = []
    unused = Quantities()  # the backordered units that their lines no longer need
    for backorder in order.backorders:
        units = backorder.units
        quantity = min(units.quantity, limits[units.line])
        unused[backorder.warehouse, units.sku] += units.quantity - quantity
        if limits[units.line]:
            backorders.append(replace(backorder, units=replace(units, quantity=quantity)))
    for line in edit.lines:
        source = next((key for key in (*unused, *sources) if key[1] == line.sku), None)
        if source and limits[line.number] and order.first_planned_at:
            units = Units(line=line.number, sku=line.sku, quantity=min(unused[source], limits[line.number]))
            backorders.append(orders.Backorder(warehouse=source[0], units=units))
            unused[source] -= units.quantity
    return tuple(backorders)


def _quantities(warehouse: str, units: Sequence[Units]) -> Quantities:
    return Quantities({(warehouse, sku): quantity for sku, quantity in by_sku(units).items()})
