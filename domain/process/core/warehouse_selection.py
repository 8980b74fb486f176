"""Choose which warehouses ship an order, based on available stock.

Warehouses that serve the destination country have priority. Between warehouses of equal priority, the one listed first
in the settings is preferred. If no single warehouse has all the goods, the order is split across several. The order's
shipping policy determines whether out-of-stock units are backordered or cancelled. A bundle's components always
come from one warehouse.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import combinations

from msgspec import Struct

from orderwright.domain.bundles import BundleLine, Recipe, loose_components
from orderwright.domain.errors import Misconfigured
from orderwright.domain.fulfillment import Create, FulfillmentCreated, Sender
from orderwright.domain.order import Assignment, Backorder, ShippingPolicy
from orderwright.domain.values import Units, add_units, by_line, by_sku, subtract_units

MAX_COMBINATION_CANDIDATES = 12  # warehouses; gives 286 combinations of two or three


class Warehouse(Struct, frozen=True, kw_only=True):
    """A warehouse and the destination countries for which it is preferred."""

    id: str
    countries: tuple[str, ...] = ()


class WarehouseSetup(Struct, frozen=True, kw_only=True):
    """How a warehouse ships. Each parcel records the first four values when it is created."""

    sender: Sender = "carrier"  # who dispatches the parcels
    own_service: bool = False  # the warehouse names its own service instead of using the default one
    buys_label: bool = False  # the warehouse buys the labels
    untracked: bool = False  # Orderwright does not count the warehouse's stock
    skus: frozenset[str] = frozenset()  # what a warehouse with untracked stock supplies
    reports_times: bool = True  # its service says when each box left

    @classmethod
    def of(cls, parcel: FulfillmentCreated) -> "WarehouseSetup":
        """Return the values that a parcel recorded, for another parcel that takes over some of its units."""
        return cls(
            sender=parcel.sender,
            own_service=parcel.own_service,
            buys_label=parcel.buys_label,
            untracked=parcel.untracked,
        )

    def is_external(self) -> bool:
        """Return whether the warehouse named a service that Orderwright calls."""
        return self.own_service and self.sender == "service"

    def create(self, order_id: str, assignment: Assignment, at: datetime) -> Create:
        """Return the command that creates a parcel with these values."""
        return Create(
            fulfillment_id=assignment.fulfillment_id,
            order_id=order_id,
            warehouse=assignment.warehouse,
            units=assignment.units,
            at=at,
            sender=self.sender,
            own_service=self.own_service,
            buys_label=self.buys_label,
            untracked=self.untracked,
        )


class Plan(Struct, frozen=True, kw_only=True):
    """A routing result: (warehouse, units) for each new parcel, the backorders, and `missing` units to cancel."""

    parcels: tuple[tuple[str, tuple[Units, ...]], ...]
    backorders: tuple[Backorder, ...]
    missing: tuple[Units, ...] = ()


def suppliers_by_sku(setups: Mapping[str, WarehouseSetup]) -> dict[str, str]:
    """Return a warehouse with untracked stock for each SKU that one supplies."""
    return {sku: warehouse for warehouse, setup in setups.items() for sku in setup.skus}


def rank_warehouses(warehouses: Sequence[Warehouse], country: str) -> list[Warehouse]:
    """Sort warehouses by preference for a destination country. The sort is stable."""
    return sorted(warehouses, key=lambda warehouse: country not in warehouse.countries)


def bundles_in_stock(recipe: Recipe, warehouse: str, available: Mapping[tuple[str, str], int]) -> int:
    """Return how many complete bundles the warehouse can ship, given the units available by (warehouse, sku)."""
    needed = Counter[str]()
    for component in recipe:
        needed[component.sku] += component.quantity  # after an exchange, two components can have the same SKU
    return max(0, min(available.get((warehouse, sku), 0) // quantity for sku, quantity in needed.items()))


def plan(
    demand: Sequence[Units],
    available: Mapping[tuple[str, str], int],
    warehouses: Sequence[Warehouse],
    policy: ShippingPolicy,
    backorder_at: str = "",
    bundles: Sequence[BundleLine] = (),
) -> Plan:
    """Assign `demand` to `warehouses` (in order of preference), given the units available by (warehouse, sku).

    To minimize parcels, repeatedly take the warehouse that covers the most remaining units. If fewer warehouses can
    ship as many units, use those instead; that search covers only the twelve most preferred warehouses. Backorders go
    to `backorder_at`, by default the most preferred warehouse. All components of a missing bundle are backordered, so
    that later orders cannot take those that are in stock.
    """
    if not warehouses:
        raise Misconfigured("no warehouse is configured; add at least one to the `warehouses` setting")
    if len(bundles) > 1:  # bundles may share a component, so the one with the fewest sources chooses first
        bundles = sorted(
            bundles, key=lambda b: sum(bundles_in_stock(b.components, w.id, available) for w in warehouses)
        )
    parcels, remaining = _assign_greedily(demand, available, warehouses, bundles)
    # Two parcels cannot be improved, because the greedy choice finds a warehouse that has everything.
    combination = _smaller_combination(len(parcels), demand, available, warehouses) if len(parcels) > 2 else ()
    if combination:
        fewer_parcels, rest = _assign_greedily(demand, available, combination, bundles)
        if not bundles or by_line(rest) <= by_line(remaining):  # the combination counts units, not complete bundles
            parcels = fewer_parcels
            remaining = rest
    missing = tuple(remaining)
    if not missing or policy is ShippingPolicy.CANCEL_REMAINDER:
        return Plan(parcels=tuple(parcels), backorders=(), missing=missing)
    if policy is ShippingPolicy.COMPLETE:
        return Plan(parcels=(), backorders=_backorders(demand, backorder_at or warehouses[0].id, missing))
    return Plan(parcels=tuple(parcels), backorders=_backorders(missing, backorder_at or warehouses[0].id, missing))


def shippable_units(
    demand: Sequence[Units],
    available: Mapping[tuple[str, str], int],
    warehouses: Sequence[Warehouse],
    bundles: Sequence[BundleLine] = (),
) -> int:
    """Return how many units of `demand` these warehouses can ship together."""
    if bundles and warehouses:
        missing = plan(demand, available, warehouses, ShippingPolicy.CANCEL_REMAINDER, bundles=bundles).missing
        return by_line(subtract_units(demand, missing)).total()
    return _shippable_total(warehouses, by_sku(demand), available)


def _backorders(demand: Sequence[Units], warehouse: str, missing: Sequence[Units]) -> tuple[Backorder, ...]:
    """Backorder the missing units. Other lines only get a queue position, so their stock stays available."""
    shortfall = {units.line: units.quantity for units in missing}
    backordered = [Units(line=units.line, sku=units.sku, quantity=shortfall.get(units.line, 0)) for units in demand]
    return tuple(Backorder(warehouse=warehouse, units=units) for units in backordered)


def _assign_greedily(
    demand: Sequence[Units],
    available: Mapping[tuple[str, str], int],
    warehouses: Sequence[Warehouse],
    bundles: Sequence[BundleLine],
) -> tuple[list[tuple[str, tuple[Units, ...]]], list[Units]]:
    """Repeatedly use the warehouse that covers the most remaining units. Return the parcels and unassigned units."""
    stock = dict(available)
    remaining = list(demand)
    candidates = list(warehouses)
    parcels: list[tuple[str, tuple[Units, ...]]] = []
    while remaining and candidates:
        best = max(candidates, key=lambda warehouse: _covered_units(warehouse.id, remaining, stock, bundles))
        candidates.remove(best)
        if bundles:
            taken, remaining = _allocate_with_bundles(best.id, remaining, stock, bundles)
        else:
            taken, remaining = _allocate_from(best.id, remaining, stock)
        if taken:
            parcels.append((best.id, tuple(taken)))
    return parcels, remaining


def _smaller_combination(
    parcels: int, demand: Sequence[Units], stock: Mapping[tuple[str, str], int], warehouses: Sequence[Warehouse]
) -> Sequence[Warehouse]:
    """Return two or three warehouses that ship the maximum number of units in fewer parcels, if there are any."""
    required = by_sku(demand)
    stocked = [warehouse for warehouse in warehouses if any(stock.get((warehouse.id, sku), 0) > 0 for sku in required)]
    maximum = _shippable_total(stocked, required, stock)
    for size in range(2, min(parcels, 4)):
        for group in combinations(stocked[:MAX_COMBINATION_CANDIDATES], size):
            if _shippable_total(group, required, stock) == maximum:
                return group
    return ()


def _shippable_total(
    warehouses: Sequence[Warehouse], required: Mapping[str, int], stock: Mapping[tuple[str, str], int]
) -> int:
    """Return how many of the required units these warehouses can ship together."""
    return sum(
        min(quantity, sum(max(0, stock.get((warehouse.id, sku), 0)) for warehouse in warehouses))
        for sku, quantity in required.items()
    )


def _covered_units(
    warehouse: str, demand: Sequence[Units], stock: Mapping[tuple[str, str], int], bundles: Sequence[BundleLine]
) -> int:
    """Return how many units of `demand` this warehouse could ship, without changing `stock`."""
    if bundles:
        return by_line(_allocate_with_bundles(warehouse, demand, dict(stock), bundles)[0]).total()
    return sum(min(quantity, max(0, stock.get((warehouse, sku), 0))) for sku, quantity in by_sku(demand).items())


def _allocate_with_bundles(
    warehouse: str, demand: Sequence[Units], stock: dict[tuple[str, str], int], bundles: Sequence[BundleLine]
) -> tuple[list[Units], list[Units]]:
    """Take complete bundles first, because any warehouse can supply a component that is also ordered alone."""
    wanted = by_line(demand)
    taken = list[Units]()
    for bundle in bundles:
        count = min(bundle.whole_in(wanted), bundles_in_stock(bundle.components, warehouse, stock))
        for units in bundle.units(count):
            stock[warehouse, units.sku] -= units.quantity
            taken.append(units)
    components = {number for bundle in bundles for number in bundle.numbers()}
    singles = [units for units in demand if units.line not in components]
    singles += loose_components(bundles, demand)  # the rest of a bundle whose first box has left
    taken += _allocate_from(warehouse, singles, stock)[0]
    return list(add_units((), taken)), list(subtract_units(demand, taken))


def _allocate_from(
    warehouse: str, demand: Sequence[Units], stock: dict[tuple[str, str], int]
) -> tuple[list[Units], list[Units]]:
    """Take what the warehouse has out of `stock`. Return the units taken and the units still needed."""
    taken = []
    remaining = []
    for units in demand:
        free = max(0, stock.get((warehouse, units.sku), 0))
        quantity = min(units.quantity, free)
        if quantity > 0:
            taken.append(Units(line=units.line, sku=units.sku, quantity=quantity))
            stock[warehouse, units.sku] = free - quantity
        if quantity < units.quantity:
            remaining.append(Units(line=units.line, sku=units.sku, quantity=units.quantity - quantity))
    return taken, remaining
