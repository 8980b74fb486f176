"""The physical model with carts: customers reserve before they order, and another system sells from the same shelves."""

from collections import Counter
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import product

from orderwright import commands as c
from orderwright.application.pipeline.commands.reservation_handler import ReservationHandler
from orderwright.application.pipeline.projections import stock_levels
from orderwright.application.pipeline.projections.envelope import from_recorded
from orderwright.domain.order import ShippingPolicy
from tests.kit.goods.backorders import Demand
from tests.kit.goods.purchase import SKUS, goods_in
from tests.kit.goods.shop import WAREHOUSES
from tests.kit.goods.warehouse import ACTIONS, STEPS, ViolationError, Warehouse

RESERVATION_ACTIONS = ACTIONS | {
    "receive_delivery": 6,
    "reserve": 10,
    "change_cart": 4,
    "abandon_cart": 1,
    "let_carts_expire": 1,
    "sell_elsewhere": 3,
    "check_out": 6,
}


@dataclass
class Cart:
    lines: Counter[str]
    until: datetime
    warehouse: str

    @property
    def goods(self):
        return _goods(self.lines)


class ReservingWarehouse(Warehouse):
    """`carts` has the open reservations. The checker finds a commit that takes reserved units without a loss."""

    def __init__(self, seed):
        super().__init__(seed)
        self.carts: dict[str, Cart] = {}

    def run(self, steps=STEPS, actions=RESERVATION_ACTIONS):
        return super().run(steps, actions)

    def reserve(self):
        return self._reserve(f"c{len(self.log)}", self._cart_lines(), self.random.choice(["", "", "", *WAREHOUSES]))

    def change_cart(self):
        if not self.carts:
            return False
        reference = self.random.choice(sorted(self.carts))
        cart = self.carts[reference]
        is_whole = self._is_whole(reference)
        lines = self.random.choice([cart.lines, self._cart_lines()])
        result = self._reserve(reference, lines, cart.warehouse)
        if is_whole and lines == cart.lines and not result:
            raise ViolationError(f"promise: {reference} has all its units, but cannot be extended")
        return result

    def abandon_cart(self):
        if not self.carts:
            return False
        reference = self.random.choice(sorted(self.carts))
        del self.carts[reference]
        return self.do(c.ReleaseReservation(reference), may_fail=False)

    def let_carts_expire(self):
        self.log.append("ten minutes pass")
        self.shop.store.clock.advance(timedelta(minutes=10))
        now = self.shop.store.now()
        self.carts = {reference: cart for reference, cart in self.carts.items() if now < cart.until}
        count = ReservationHandler(self.shop.store, self.shop.policy, WAREHOUSES).expire(self.shop.send_wakeups)
        self.was_disturbed = True
        self.work()
        return count

    def sell_elsewhere(self):
        if not self.carts:
            return False
        reference = self.random.choice(sorted(self.carts))
        units = self._units(reference)
        if not units <= self.shelves:  # staff do not find the goods
            return False
        is_whole = self._is_whole(reference)
        result = self._execute(c.ConsumeReservation(reference), may_fail=not is_whole)
        if result and not is_whole:
            raise ViolationError(f"promise: {reference} was consumed although a loss took its units")
        if result:
            self.shelves.subtract(units)
            del self.carts[reference]
        self.work()
        return result

    def check_out(self):
        """Order a cart's lines, or sometimes others. A reservation that covers the order must prevent a backorder."""
        if not self.carts:
            return False
        reference = self.random.choice(sorted(self.carts))
        cart = self.carts.pop(reference)
        wanted = cart.lines if self.random.random() < 0.8 else self._cart_lines()
        lines = [replace(self._new_line(sku), quantity=quantity) for sku, quantity in wanted.items()]
        order_id = f"o{len(self.purchases) + 1}"
        is_covered = wanted == cart.lines and self._is_whole(reference)
        self.backorders.orders[order_id] = Demand(Counter(), self._units(reference), ShippingPolicy.PARTIAL, True)
        outcome = self._submit(lines, reservation=reference)
        if outcome.is_reserved != is_covered and wanted == cart.lines:
            raise ViolationError(f"promise: {order_id} has is_reserved={outcome.is_reserved}")
        if outcome.is_reserved and not _goods(wanted) <= cart.goods:
            raise ViolationError(f"promise: {order_id} counts as reserved, but needs more than {cart}")
        if outcome.is_reserved and self.shop.view(order_id).order.waits():
            raise ViolationError(f"promise: {order_id} had a reservation, but is backordered")
        return True

    def work(self):
        super().work()
        self.require(self._violations())

    def _violations(self):
        rows = self.shop.store.read_all(after=0, limit=100_000, category="stock")
        replayed = stock_levels.project(stock_levels.StockRows(), map(from_recorded, rows)).levels
        holders = {view.order.reservation.reservation for view in self.shop.views().values() if view.order.reserved}
        for (warehouse, sku), row in replayed.items():
            stock = self.shop.stock(sku, warehouse)
            if (row.on_hand, row.reserved, row.available) != (stock.on_hand, stock.reserved, stock.available()):
                yield f"levels: the read model has {row}, and the events give {stock}"
            if leaked := stock.reservations.keys() - self.carts.keys() - holders:
                yield f"leak: {leaked} still reserve {sku} at {warehouse}"
        for reference, cart in self.carts.items():
            units = self._units(reference)
            by_sku = sum((Counter({sku: quantity}) for (_, sku), quantity in units.items()), Counter())
            if by_sku != cart.goods or any(cart.warehouse not in {"", warehouse} for warehouse, _ in units):
                yield f"promise: {reference} has {dict(units)} for {cart}"

    def _reserve(self, reference, lines, warehouse):
        until = self.shop.store.now() + timedelta(minutes=self.random.choice([5, 15, 600]))
        if result := self._execute(c.ReserveStock(reference, lines, until, warehouse)):
            self.carts[reference] = Cart(lines, until, warehouse)
            if not self._is_whole(reference):
                raise ViolationError(f"promise: {reference} was granted without its units")
        self.work()
        return result

    def _cart_lines(self):
        skus = self.random.sample([*SKUS, "set"], self.random.randint(1, 2))
        return Counter({sku: self.random.randint(1, 2) for sku in skus})

    def _units(self, reference):
        shelves = product(WAREHOUSES, SKUS)
        return +Counter({(name, sku): self.shop.stock(sku, name).reserved_for(reference) for name, sku in shelves})

    def _is_whole(self, reference):
        units = self._units(reference).items()
        return all(self.shop.stock(sku, name).units_of(reference) == quantity for (name, sku), quantity in units)


def _goods(lines):
    return sum((goods_in(sku, quantity) for sku, quantity in lines.items()), Counter())
