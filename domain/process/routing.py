"""Which warehouse sends what: ranked rules over what is available.

1. One warehouse that has everything, the preferred one first (a warehouse prefers the countries it serves, then its place in the
   list). 2. Otherwise as few parcels as possible: again and again the warehouse that covers most of the rest, unless fewer of the first
   dozen can send as much together. 3. What nobody has is backordered at the preferred warehouse, or handled as the order's shipping policy
   says.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import combinations

from msgspec import Struct

from orderwright.domain.errors import Misconfigured
from orderwright.domain.order import Backorder, ShippingPolicy
from orderwright.domain.values import Units

MOST_TOGETHER = 12  # warehouses of which combinations are tried: 286 of two and three


class Warehouse(Struct, frozen=True, kw_only=True):
    """A place that sends parcels; `countries` are those it is first choice for."""

    id: str
    countries: tuple[str, ...] = ()


class Plan(Struct, frozen=True, kw_only=True):
    """`parcels`: (warehouse, units) of each new fulfillment; `missing`: units that nobody has."""

    parcels: tuple[tuple[str, tuple[Units, ...]], ...]
    backorders: tuple[Backorder, ...]
    missing: tuple[Units, ...] = ()


def ranked(warehouses: Sequence[Warehouse], country: str) -> list[Warehouse]:
    """The warehouses in the order of preference for a country; the sort is stable."""
    return sorted(warehouses, key=lambda warehouse: country not in warehouse.countries)


def plan(
    demand: Sequence[Units],
    available: Mapping[tuple[str, str], int],
    warehouses: Sequence[Warehouse],
    policy: ShippingPolicy,
) -> Plan:
    """Assign `demand` to `warehouses` (in order of preference), given the units available by (warehouse, sku)."""
    if not warehouses:
        raise Misconfigured("there is no warehouse to send anything from")
    parcels, rest = _one_by_one(demand, available, warehouses)
    if len(parcels) > 2 and (fewer := _fewer(len(parcels), demand, available, warehouses)):
        parcels, rest = _one_by_one(demand, available, fewer)
    missing = tuple(rest)
    if not missing:
        return Plan(parcels=tuple(parcels), backorders=())
    if policy is ShippingPolicy.CANCEL_REMAINDER:
        return Plan(parcels=tuple(parcels), backorders=(), missing=missing)
    if policy is ShippingPolicy.COMPLETE:
        return Plan(parcels=(), backorders=_queued(demand, warehouses[0].id, missing))
    return Plan(parcels=tuple(parcels), backorders=_queued(missing, warehouses[0].id, missing))


def _queued(demand: Sequence[Units], warehouse: str, missing: Sequence[Units]) -> tuple[Backorder, ...]:
    """Wait for what is missing, and keep the place for the rest of the demand: others may have it until the order can be sent."""
    short = {units.line: units.quantity for units in missing}
    return tuple(
        Backorder(warehouse=warehouse, units=Units(line=units.line, sku=units.sku, quantity=short.get(units.line, 0)))
        for units in demand
    )


def _one_by_one(
    demand: Sequence[Units], available: Mapping[tuple[str, str], int], warehouses: Sequence[Warehouse]
) -> tuple[list[tuple[str, tuple[Units, ...]]], list[Units]]:
    """The parcels, each from whoever covers most of what the others before him left; and what nobody has."""
    stock, rest, candidates = dict(available), list(demand), list(warehouses)
    parcels: list[tuple[str, tuple[Units, ...]]] = []
    while rest and candidates:
        best = max(candidates, key=lambda warehouse: _covered(warehouse.id, rest, stock))
        candidates.remove(best)
        taken, rest = _take(best.id, rest, stock)
        if taken:
            parcels.append((best.id, tuple(taken)))
    return parcels, rest


def _fewer(
    parcels: int, demand: Sequence[Units], stock: Mapping[tuple[str, str], int], warehouses: Sequence[Warehouse]
) -> Sequence[Warehouse]:
    """Two or three warehouses that together send as much as all, in fewer parcels; none if there are none."""
    wanted = Counter[str]()
    for units in demand:
        wanted[units.sku] += units.quantity
    able = [warehouse for warehouse in warehouses if any(stock.get((warehouse.id, sku), 0) > 0 for sku in wanted)]
    most = _together(able, wanted, stock)
    several = (some for size in range(2, min(parcels, 4)) for some in combinations(able[:MOST_TOGETHER], size))
    return next((some for some in several if _together(some, wanted, stock) == most), ())


def _together(warehouses: Sequence[Warehouse], wanted: Mapping[str, int], stock: Mapping[tuple[str, str], int]) -> int:
    """So many units can these warehouses send."""
    return sum(
        min(quantity, sum(max(0, stock.get((warehouse.id, sku), 0)) for warehouse in warehouses))
        for sku, quantity in wanted.items()
    )


def _covered(warehouse: str, demand: Sequence[Units], stock: Mapping[tuple[str, str], int]) -> int:
    left: dict[str, int] = {}
    covered = 0
    for units in demand:
        free = left.setdefault(units.sku, max(0, stock.get((warehouse, units.sku), 0)))
        taken = min(units.quantity, free)
        left[units.sku] = free - taken
        covered += taken
    return covered


def _take(
    warehouse: str, demand: Sequence[Units], stock: dict[tuple[str, str], int]
) -> tuple[list[Units], list[Units]]:
    taken, rest = [], []
    for units in demand:
        free = max(0, stock.get((warehouse, units.sku), 0))
        quantity = min(units.quantity, free)
        if quantity > 0:
            taken.append(Units(line=units.line, sku=units.sku, quantity=quantity))
            stock[warehouse, units.sku] = free - quantity
        if quantity < units.quantity:
            rest.append(Units(line=units.line, sku=units.sku, quantity=units.quantity - quantity))
    return taken, rest
