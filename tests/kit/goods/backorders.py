"""Check the backorder rule: the oldest order that can use the stock gets it at once.

An order's age counts from the moment at which nothing first kept it from allocating. A SKU that an edit adds counts
from the edit. A replacement stands directly ahead of its original from its creation, the latest one first.
A waiting order claims all units that it lacks, unless a hold or a custom step stops it.
"""

from collections import Counter
from datetime import date
from itertools import count, product
from typing import NamedTuple

from orderwright.domain.bundles import as_ordered
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.payment import Authorized
from orderwright.domain.process.custom_steps.progress import blocks
from tests.kit.goods.purchase import BUNDLES, SKUS, by_sku, goods_in
from tests.kit.goods.shop import WAREHOUSES


class Demand(NamedTuple):
    """What an order lacks by product, and what its waiting parcels and its reservation have by (warehouse, SKU)."""

    lacks: Counter[str]
    allocated: Counter[tuple[str, str]]
    policy: ShippingPolicy
    is_stopped: bool


class Backorders:
    """The stock that is neither allocated nor reserved by (warehouse, SKU), the orders' demand, and each SKU's queue, oldest first."""

    def __init__(self):
        self.free = Counter[tuple[str, str]]()
        self.orders: dict[str, Demand] = {}
        self.queues: dict[str, list[str]] = {sku: [] for sku in SKUS}
        self._places: dict[str, dict[str, int]] = {}  # by order ID and SKU
        self.is_checked = True
        self._next_place = count(step=1000)

    def __str__(self):
        orders = [
            f"{order_id} has {_describe(order.allocated)}"
            + (f", lacks {dict(order.lacks)}" if order.lacks else "")
            + (" (stopped)" if order.is_stopped else "")
            for order_id, order in self.orders.items()
            if order.lacks or order.allocated
        ]
        return "; ".join([f"free: {_describe(self.free)}", *orders])

    def observe(self, shop, *, is_one_change):
        """Read the state after a command, once no job is due, and return the violations. No timer has run since.

        After several changes at once, the two states do not show who was waiting when an order got its units.
        """
        previous = self.orders
        self.free = +Counter(
            {(name, sku): shop.stock(sku, name).allocatable() for name, sku in product(WAREHOUSES, SKUS)}
        )
        self.orders = {order_id: _demand(shop, view) for order_id, view in shop.views().items()}
        for order_id, view in sorted(shop.views().items(), key=lambda item: self._arrival(shop, item[0])):
            is_queued = order_id in self._places or view.order.plans or view.returns.link
            for sku in by_sku(view.order.placed.lines) if is_queued or not self.orders[order_id].is_stopped else ():
                if order_id not in self.queues[sku]:
                    self._join(view, sku)
        before = previous if is_one_change else self.orders
        return [text for order_id in self.waiting() for text in self._violations(order_id, before)]

    def _arrival(self, shop, order_id):
        """Orders that join at once do so in the sequence of their authorizations, which allow them to allocate."""
        events = () if order_id in self._places else shop.store.read_orders([order_id])
        return min((recorded.position for recorded in events if isinstance(recorded.event, Authorized)), default=0)

    def _join(self, view, sku):
        link = view.returns.link
        place = min(self._places[link.order_id].values()) - link.number if link else next(self._next_place)
        self._places.setdefault(view.order_id, {})[sku] = place
        self.queues[sku].append(view.order_id)
        self.queues[sku].sort(key=lambda order_id: self._places[order_id][sku])

    def waiting(self):
        """Return the waiting orders that the rule applies to."""
        if not self.is_checked:
            return []
        return [order_id for order_id, order in self.orders.items() if order.lacks and not order.is_stopped]

    def earliest_day(self, order_id, deliveries):
        """Return the first day on which the stock covers this order and the older ones, or `date.max` if none does."""
        needed = _goods(self.orders[order_id].lacks) + self._claimed(order_id)
        supply = Counter({sku: _total(self.free, sku) for sku in SKUS})
        for truck in sorted(deliveries, key=lambda truck: truck.day):
            supply[truck.sku] += truck.units
            if needed <= supply:
                return truck.day
        return date.max

    def has_exact_day(self, order_id, deliveries):
        """Return whether the date must be the earliest day.

        It may be later if an order needs several units at once, and they can lie in different warehouses.
        """
        order = self.orders[order_id]
        if order.policy is ShippingPolicy.PARTIAL and not order.lacks.keys() & BUNDLES.keys():
            return True
        shelves = {*self.free, *((truck.warehouse, truck.sku) for truck in deliveries)}
        return len({warehouse for warehouse, sku in shelves if sku in _goods(order.lacks)}) == 1

    def _claimed(self, order_id):
        """Return what older orders claim of the SKUs that this order lacks."""
        claimed = Counter()
        for sku in _goods(self.orders[order_id].lacks):
            position = self.queues[sku].index(order_id)
            older = [self.orders[other] for other in self.queues[sku][:position]]
            claimed[sku] = sum(_goods(other.lacks)[sku] for other in older if not other.is_stopped)
        return claimed

    def _violations(self, order_id, before):
        order = self.orders[order_id]
        claimed = self._claimed(order_id)
        taken = Counter()
        for sku in _goods(order.lacks):
            position = self.queues[sku].index(order_id)
            for newer in self.queues[sku][position + 1 :]:
                taken += _gain(before.get(newer), self.orders[newer], sku)
        lacks_claimed_units = any(_total(self.free, sku) < claimed[sku] + _goods(order.lacks)[sku] for _, sku in taken)
        if _can_use(order, self.free, claimed):
            yield f"liveness: {order_id} waits for {dict(order.lacks)}, although it can be served"
        elif lacks_claimed_units or _can_use(order, self.free + taken, claimed):
            yield f"overtaken: {order_id} waits for {dict(order.lacks)}, but newer orders got {_describe(taken)}"


def _demand(shop, view):
    order = view.order
    lacks = Counter()
    for units in as_ordered(order.placed.bundles, order.to_plan()):
        lacks[units.sku] += units.quantity
    allocated = Counter()
    for parcel in view.fulfillments.values():
        if not (parcel.stood_down or parcel.has_left()):
            allocated.update({(parcel.created.warehouse, sku): units for sku, units in by_sku(parcel.units).items()})
    for units in order.reserved:
        stock = shop.stock(units.sku, units.warehouse)
        allocated[units.warehouse, units.sku] += stock.reserved_for(order.reservation.reservation)
    is_stopped = bool(order.holds) or blocks(view, "allocate")
    return Demand(lacks, allocated, order.placed.policy, is_stopped)


def _gain(before, after, sku):
    """Return where an order got more units of a SKU. Units that replace others elsewhere do not count."""
    had = before.allocated if before else Counter()
    if _total(after.allocated, sku) <= _total(had, sku):
        return Counter()
    return Counter({shelf: units for shelf, units in (after.allocated - had).items() if shelf[1] == sku})


def _can_use(order, free, claimed):
    """Return whether the order's policy lets it act on the stock that older orders do not claim."""
    if order.policy is ShippingPolicy.CANCEL_REMAINDER:
        return True
    if order.policy is ShippingPolicy.COMPLETE:
        return _is_in_stock(order.lacks, free, claimed)
    return any(_is_in_stock(Counter([name]), free, claimed) for name in order.lacks)


def _is_in_stock(products, free, claimed):
    """A bundle comes from one warehouse, and must be complete there wherever the claimed units lie."""
    if any(_total(free, sku) - claimed[sku] < units for sku, units in _goods(products).items()):
        return False
    [(bundle, parts)] = BUNDLES.items()
    complete = [min((free[name, sku] - claimed[sku]) // units for sku, units in parts.items()) for name in WAREHOUSES]
    return sum(max(0, count) for count in complete) >= products[bundle]


def _goods(products):
    return sum((goods_in(name, units) for name, units in products.items()), Counter())


def _total(stock, sku):
    return sum(stock[name, sku] for name in WAREHOUSES)


def _describe(stock):
    return ", ".join(f"{units} {sku} at {warehouse}" for (warehouse, sku), units in stock.items()) or "nothing"
