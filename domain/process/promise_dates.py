"""Compute when backordered units will be in stock, by matching the backorder queues to the incoming deliveries.

The rules mirror allocation. A warehouse serves its own queue first, oldest order first, and the rest of its stock
serves the queues of other warehouses. The dates assume that each delivery is received on time and in one piece.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, date, datetime, timedelta, tzinfo
from typing import NamedTuple

from msgspec import Struct, field
from msgspec.structs import replace

from orderwright.domain.order import Order, OrderPlaced, Service, ShippingPolicy
from orderwright.domain.process.order_view import OrderView
from orderwright.domain.process.steps.context import by_sku
from orderwright.domain.values import Units


class PromiseRules(Struct, frozen=True, kw_only=True):
    """The settings that promise dates depend on.

    `warehouses` have tracked stock; None stands for all. A shop's warehouse rule may leave out any of them, so with
    `has_warehouse_rule`, an order counts only on the warehouse at which it waits.
    """

    warehouses: tuple[str, ...] | None = None
    has_warehouse_rule: bool = False
    backorder_wait: timedelta = timedelta(days=30)
    zone: tzinfo = UTC


class Arrival(NamedTuple):
    """The outstanding units of a delivery that has a date."""

    day: date
    delivery: str
    units: int


class Place(NamedTuple):
    """An order's place in a queue: the units that the orders `ahead` claim, its own `claim`, and its backorder."""

    ahead: int
    claim: int
    backordered: int


class Supply(Struct, frozen=True, kw_only=True):
    """One SKU at one warehouse. `claimed` is the total of its queue, and `places` has the orders that were asked for.

    An order claims its backordered units. A `ship-complete` order claims all that it ordered, because it backorders
    only the shortfall and takes the rest from the unallocated units later.
    """

    unallocated: int = 0
    claimed: int = 0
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
    """Return the SKUs that `promise` needs. There are none if the order takes no stock when it arrives."""
    if not order.waits() or order.holds or order.cancelling:
        return set()
    return {backorder.units.sku for backorder in order.backorders}


def ordered_complete(placed: OrderPlaced) -> Mapping[str, int]:
    """Return the units that an order claims by SKU regardless of its backorders. See `Supply`."""
    units = [Units(line=line.number, sku=line.sku, quantity=line.quantity) for line in placed.lines]
    return by_sku(units) if placed.policy is ShippingPolicy.COMPLETE else {}


def promise(view: OrderView, supplies: Supplies, rules: PromiseRules, now: datetime) -> Promise:
    """Return the order's dates. Units that are on hand, and about to be allocated, have none."""
    order, placed = view.order, view.order.placed
    if not (placed and order.short_since and (skus := awaited_skus(order))):
        return Promise()
    if any(sku in skus or not sku for _, sku in order.excluded):
        return Promise()  # a delivery to a warehouse that refused the order would put it on hold
    home, is_complete = order.backorders[0].warehouse, placed.policy is ShippingPolicy.COMPLETE
    only_at = home if rules.has_warehouse_rule or placed.service is Service.PICK_UP else None
    current = _current(supplies, skus, rules, now, only_at)
    backordered = by_sku([backorder.units for backorder in order.backorders])
    wanted = by_sku(order.to_plan()) if is_complete else backordered
    demands = {}
    for sku in skus:
        place = current[sku].get(home, Supply()).places.get(view.order_id)
        if place is None or (backordered[sku] and not place.backordered):
            return Promise()  # the order and the stock were read at different times
        if units := max(wanted.get(sku, 0), place.backordered):
            demands[sku] = _Demand(current[sku], home, place, units)

    days = _days_by_line(order, placed, demands)
    deadline, last = (order.short_since + rules.backorder_wait).astimezone(rules.zone).date(), max(days.values())
    return Promise(
        lines={line: day for line, day in days.items() if _ON_HAND < day < deadline},
        expected_on=last if _ON_HAND < last < deadline else None,
        too_late=last if deadline <= last < _NEVER else None,
    )


def next_available(needed: Mapping[str, int], supplies: Supplies, rules: PromiseRules, now: datetime) -> date | None:
    """Return when a delivery first leaves these units, by SKU, for a new order. Several units form a bundle."""
    current = _current(supplies, needed, rules, now)
    demands = [_Demand(current[sku], "", Place(0, units, units), units) for sku, units in needed.items()]
    day = _first_day(demands, one_warehouse=sum(needed.values()) > 1)
    return day if _ON_HAND < day < _NEVER else None


_ON_HAND, _NEVER = date.min, date.max


class _Demand(NamedTuple):
    """The `units` of one SKU that an order needs, and its place in the queue of the warehouse `home`."""

    supplies: Mapping[str, Supply]
    home: str
    place: Place
    units: int

    def spare(self, day: date, source: str | None) -> int:
        """Return the units left after serving this order and those before it, from one warehouse or from all."""
        spare = -self.place.ahead - self.units
        for warehouse, supply in self.supplies.items():
            queued = 0 if warehouse == self.home else supply.claimed
            if source in {None, warehouse}:
                spare += supply.until(day) - queued
            elif source != self.home:
                spare -= max(0, queued - supply.unallocated)  # its queue competes for the stock of `source`
        return spare

    def covers_everyone(self, day: date, source: str | None) -> bool:
        """Return whether the spare units also cover later orders, and other queues that could take them."""
        own = self.supplies.get(self.home)
        rivals = own.claimed - self.place.ahead - self.place.claim if own else 0
        if source == self.home:
            rivals += sum(max(0, supply.claimed - supply.unallocated) for supply in self._others())
        return self.spare(day, source) >= rivals

    def stays_reserved(self, day: date) -> bool:
        """Return whether no unit is free for the order before this day. Each free unit would reduce its backorder."""
        return (
            self.place.backordered >= self.units
            and self.supplies[self.home].until(day - timedelta(days=1)) <= self.place.ahead
            and all(supply.until(day) <= supply.claimed for supply in self._others())
        )

    def _others(self) -> list[Supply]:
        return [supply for warehouse, supply in self.supplies.items() if warehouse != self.home]


def _current(
    supplies: Supplies, skus: Iterable[str], rules: PromiseRules, now: datetime, only_at: str | None = None
) -> Supplies:
    """Leave out overdue deliveries and stock that the order cannot get. The queues of other warehouses remain."""
    today = now.astimezone(rules.zone).date()
    return {
        sku: {
            warehouse: replace(supply, arrivals=[arrival for arrival in supply.arrivals if arrival.day >= today])
            if only_at in {None, warehouse}
            else Supply(claimed=max(0, supply.claimed - supply.unallocated))
            for warehouse, supply in supplies.get(sku, {}).items()
            if rules.warehouses is None or warehouse in rules.warehouses
        }
        for sku in skus
    }


def _days_by_line(order: Order, placed: OrderPlaced, demands: Mapping[str, _Demand]) -> dict[int, date]:
    """Return a day for each backordered line or bundle. Lines that have the same SKU wait for their total."""
    bundle_of = {line.number: line.bundle for line in placed.lines}
    skus_by_line = defaultdict[int, set[str]](set)
    for units in (backorder.units for backorder in order.backorders if backorder.units.quantity):
        skus_by_line[bundle_of[units.line] or units.line].add(units.sku)
    if placed.policy is ShippingPolicy.COMPLETE:
        has_bundle = any(bundle_of[units.line] for units in order.to_plan())
        day = _first_day(list(demands.values()), one_warehouse=has_bundle, all_at_once=True)
        return dict.fromkeys(skus_by_line, day)
    return {
        line: _first_day([demands[sku] for sku in skus], one_warehouse=line in bundle_of.values())
        for line, skus in skus_by_line.items()
    }


def _first_day(demands: Sequence[_Demand], *, one_warehouse: bool, all_at_once: bool = False) -> date:
    """Return the first day on which all demands are met. Only a bundle must come from `one_warehouse`."""
    home, warehouses = demands[0].home, {warehouse for demand in demands for warehouse in demand.supplies}
    sources = {home, *warehouses} if one_warehouse else {home, None}
    days = {arrival.day for demand in demands for supply in demand.supplies.values() for arrival in supply.arrivals}
    for day in (_ON_HAND, *sorted(days)):
        for source in sources:
            # A backorder reserves the units of a bundle only at the order's own warehouse.
            is_unreserved = all_at_once or (one_warehouse and source != home)
            if all(demand.spare(day, source) >= 0 for demand in demands) and (
                not is_unreserved or _cannot_be_overtaken(demands, day, source)
            ):
                return day
    return _NEVER


def _cannot_be_overtaken(demands: Sequence[_Demand], day: date, source: str | None) -> bool:
    """Return whether an order that takes all its units at once gets them even if other orders are allocated first.

    That requires enough units for those orders as well, or a backorder that reserves all units until the last delivery.
    """
    scarce = [demand for demand in demands if not demand.covers_everyone(day, source)]
    if not scarce or [d.units for d in demands if not d.covers_everyone(_ON_HAND, source)] == [1]:
        return True
    # Deliveries of the same day can arrive in any sequence, so the last one is known only if there is just one.
    supplies = [item for demand in demands for item in demand.supplies.items()]
    last = {(name, arrival.delivery) for name, supply in supplies for arrival in supply.arrivals if arrival.day == day}
    return source == demands[0].home and len(last) == 1 and all(demand.stays_reserved(day) for demand in scarce)
