"""Compute when backordered units will be in stock, by matching the backorder queues to the incoming deliveries.

The rule is that of `backorder_queue.py`: an order gets what the older orders leave, at any warehouse. If several
warehouses could ship the older orders, the date assumes the worst choice. It also assumes that no delivery is late.

A line has no date if its order is held, if deliveries cover only part of it, or if the delivery is overdue or comes
after `backorder_wait`. For a store pickup, only deliveries to that store count.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from datetime import UTC, date, datetime, timedelta, tzinfo
from itertools import product
from typing import NamedTuple

from msgspec import Struct, field
from msgspec.structs import replace

from orderwright.domain.order import Order, OrderPlaced, Service, ShippingPolicy
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.values import by_sku


class PromiseRules(Struct, frozen=True, kw_only=True):
    """The settings that promise dates depend on.

    `warehouses` have tracked stock; None stands for all. A shop's warehouse rule may leave out any of them, so with
    `has_warehouse_rule`, an order counts only on the warehouse at which it waits.
    """

    warehouses: tuple[str, ...] | None = None
    has_warehouse_rule: bool = False
    backorder_wait: timedelta = timedelta(days=30)
    zone: tzinfo = UTC

    def expiry_day(self, short_since: datetime) -> date:
        """Return the day on which a backorder is cancelled. A delivery on that day or later is too late for it."""
        return (short_since + self.backorder_wait).astimezone(self.zone).date()


class Arrival(NamedTuple):
    """The outstanding units of a delivery that has a date."""

    day: date
    units: int


class Queued(NamedTuple):
    """Units that wait at a warehouse: `local` ones can come only from there, and `flexible` ones also from others."""

    flexible: int = 0
    local: int = 0


class Place(NamedTuple):
    """The units that wait at a warehouse `ahead` of an order, and the order's `own` units there."""

    ahead: Queued
    own: int


class Supply(Struct, frozen=True, kw_only=True):
    """One SKU at one warehouse, without its reserved units. `places` has the requested orders, wherever they wait."""

    unallocated: int = 0
    queued: Queued = Queued()
    arrivals: Sequence[Arrival] = ()
    places: Mapping[str, Place] = field(default_factory=dict)

    def until(self, day: date) -> int:
        """Return the unallocated units and those that arrive up to this day."""
        return self.unallocated + sum(arrival.units for arrival in self.arrivals if arrival.day <= day)


Supplies = Mapping[str, Mapping[str, Supply]]
"""Supplies by SKU and warehouse."""


class Promise(Struct, frozen=True, kw_only=True):
    """When the backordered units of an order will be in stock: by line number, and `expected_on` for all of them.

    `too_late` replaces `expected_on` if the order would be cancelled first, for having waited too long.
    """

    lines: Mapping[int, date] = field(default_factory=dict)
    expected_on: date | None = None
    too_late: date | None = None


def awaited_skus(order: Order) -> set[str]:
    """Return the backordered SKUs that `promise` needs, or none during a hold or a pending cancellation."""
    if not order.waits() or order.holds or order.cancelling:
        return set()
    return {backorder.units.sku for backorder in order.backorders}


def promise(view: OrderView, supplies: Supplies, rules: PromiseRules, now: datetime) -> Promise:
    """Return the order's dates. Units that are on hand, and about to be allocated, have none."""
    order = view.order
    placed = order.placed
    skus = awaited_skus(order)
    if not (placed and order.short_since and skus):
        return Promise()
    if any(sku in skus or not sku for _, sku in order.excluded):  # an empty SKU excludes the whole warehouse
        return Promise()  # a delivery to a warehouse that refused the order would put it on hold
    home = order.backorders[0].warehouse  # the warehouse at which the order waits
    current = _usable_supplies(supplies, skus, rules, now)
    backordered = by_sku([backorder.units for backorder in order.backorders])
    demands = {}
    for sku in skus:
        places = {
            name: item.places[view.order_id] for name, item in current[sku].items() if view.order_id in item.places
        }
        if home not in places or places[home].own < backordered[sku]:
            return Promise()  # the order and the stock were read at different times
        if units := places[home].own:
            demands[sku] = _Demand(current[sku], {name: place.ahead for name, place in places.items()}, units)

    only_home = rules.has_warehouse_rule or placed.service is Service.PICK_UP
    days = _days_by_line(order, placed, demands, only_home=only_home)
    deadline = rules.expiry_day(order.short_since)
    last = max(days.values())
    return Promise(
        lines={line: day for line, day in days.items() if _ON_HAND < day < deadline},
        expected_on=last if _ON_HAND < last < deadline else None,
        too_late=last if deadline <= last < _NEVER else None,
    )


def next_available(needed: Mapping[str, int], supplies: Supplies, rules: PromiseRules, now: datetime) -> date | None:
    """Return when a delivery first leaves these units, by SKU, for a new order, unless it would expire first.

    One warehouse must have them all.
    """
    current = _usable_supplies(supplies, needed, rules, now)
    demands = [
        _Demand(current[sku], {warehouse: supply.queued for warehouse, supply in current[sku].items()}, units)
        for sku, units in needed.items()
    ]
    is_bundle = sum(needed.values()) > 1
    day = _first_day(demands, _warehouses(demands) if is_bundle else [None])
    return day if _ON_HAND < day < rules.expiry_day(now) else None


_ON_HAND = date.min  # the day of units that are already in stock
_NEVER = date.max  # the day of units that no delivery covers


class _Demand(NamedTuple):
    """The `units` of one SKU that an order needs, and the units that wait `ahead` of it, by warehouse.

    A `source` is the one warehouse that must supply the units, or None if all may.
    """

    supplies: Mapping[str, Supply]
    ahead: Mapping[str, Queued]
    units: int

    def is_met(self, day: date, source: str | None) -> bool:
        """Return whether enough is left, even if the orders ahead take from the source whatever they can."""
        usable = sum(max(0, supply.until(day) - self.ahead[name].local) for name, supply in self._at(source).items())
        return usable - sum(queued.flexible for queued in self.ahead.values()) >= self.units

    def is_safe(self, day: date, source: str | None, home: str) -> bool:
        """Return whether the order keeps the units that it reserves while it waits for others.

        Later orders take what they find unreserved. That harms the order only if it ships from another warehouse than
        the one at which it reserved, or if an older order does.
        """
        warehouses_with_stock = sum(supply.until(day) > 0 for supply in self.supplies.values())
        if warehouses_with_stock == 1:
            return True
        flexible_at = {warehouse for warehouse, queued in self.ahead.items() if queued.flexible}
        if source is None:
            are_sources_certain = not (flexible_at and any(queued.local for queued in self.ahead.values()))
        else:
            are_sources_certain = source == home and flexible_at <= {home}
        if are_sources_certain:
            return True
        # Otherwise the stock must suffice for all waiting orders, including the later ones.
        all_flexible = sum(supply.queued.flexible for supply in self.supplies.values())
        spare = [supply.until(day) - supply.queued.local for supply in self._at(source).values()]
        return min(spare) >= 0 and sum(spare) >= all_flexible

    def _at(self, source: str | None) -> dict[str, Supply]:
        return {warehouse: supply for warehouse, supply in self.supplies.items() if source in {None, warehouse}}


def _warehouses(demands: Iterable[_Demand]) -> set[str]:
    return {warehouse for demand in demands for warehouse in demand.supplies}


def _usable_supplies(supplies: Supplies, skus: Iterable[str], rules: PromiseRules, now: datetime) -> Supplies:
    """Leave out overdue deliveries, and warehouses whose stock is not tracked."""
    today = now.astimezone(rules.zone).date()
    current: dict[str, dict[str, Supply]] = {sku: {} for sku in skus}
    for sku, by_warehouse in current.items():
        for warehouse, supply in supplies.get(sku, {}).items():
            if rules.warehouses is None or warehouse in rules.warehouses:
                arrivals = [arrival for arrival in supply.arrivals if arrival.day >= today]
                by_warehouse[warehouse] = replace(supply, arrivals=arrivals)
    return current


def _days_by_line(
    order: Order, placed: OrderPlaced, demands: Mapping[str, _Demand], *, only_home: bool
) -> dict[int, date]:
    """Return a day for each backordered line or bundle. Lines that have the same SKU wait for their total."""
    home = order.backorders[0].warehouse
    is_complete = placed.policy is ShippingPolicy.COMPLETE

    def day_of(together: Sequence[_Demand], *, has_bundle: bool) -> date:
        sources: Collection[str | None] = [None]
        if only_home:
            sources = [home]
        elif has_bundle:
            sources = _warehouses(together)
        return _first_day(together, sources, reserves_at=home if is_complete or has_bundle else None)

    bundle_of = {line.number: line.bundle for line in placed.lines}  # the bundle's line number, or 0 outside a bundle
    skus_by_line = defaultdict[int, set[str]](set)
    for backorder in order.backorders:
        units = backorder.units
        if units.quantity:
            skus_by_line[bundle_of[units.line] or units.line].add(units.sku)
    if is_complete:
        has_bundle = any(bundle_of[units.line] for units in order.to_plan())
        return dict.fromkeys(skus_by_line, day_of(list(demands.values()), has_bundle=has_bundle))
    return {
        line: day_of([demands[sku] for sku in skus], has_bundle=line in bundle_of.values())
        for line, skus in skus_by_line.items()
    }


def _first_day(demands: Sequence[_Demand], sources: Collection[str | None], reserves_at: str | None = None) -> date:
    """Return the first day on which one source meets all demands.

    `reserves_at` is the warehouse at which the order waits, if it takes no units until it can take them all.
    """
    days = {arrival.day for demand in demands for supply in demand.supplies.values() for arrival in supply.arrivals}
    for day, source in product((_ON_HAND, *sorted(days)), sources):
        is_met = all(demand.is_met(day, source) for demand in demands)
        if is_met and (reserves_at is None or all(demand.is_safe(day, source, reserves_at) for demand in demands)):
            return day
    return _NEVER
