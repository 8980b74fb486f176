"""A pipeline in memory with incoming deliveries. Days are numbered from the day on which the test starts."""

from dataclasses import replace
from datetime import timedelta

from msgspec import structs

from orderwright import commands as c
from orderwright.application.engine.promise_reader import PromiseReader
from orderwright.application.intake.accept import Intake
from orderwright.domain.process.promise_dates import PromiseRules
from orderwright.domain.process.warehouse_selection import Warehouse
from tests.bundles.shop import BundleShop


class PromiseShop(BundleShop):
    """Orders wait at the first warehouse, except that those to Germany and France prefer `south` and `west`."""

    def __init__(self, warehouses=("north", "south"), letters=()):
        super().__init__()
        self.policy = structs.replace(self.policy, letters=letters)
        self.handler = replace(self.handler, policy=self.policy, warehouses=warehouses)
        self.intake = Intake(self.store, self.send_wakeups, self.policy, key_store=self.world.key_store)
        self.close()
        self.workers.clear()
        countries = {"south": ("DE",), "west": ("FR",)}
        configured = tuple(Warehouse(id=name, countries=countries.get(name, ())) for name in warehouses)
        self.worker(lease=timedelta(days=9999), warehouses=configured)
        self.rules, self.start = PromiseRules(warehouses=warehouses), self.store.now().date()

    def day(self, number):
        return self.start + timedelta(days=number)

    def buy(self, order_id, *, country="NO", options=None, **quantities):
        lines = [{"sku": sku, "quantity": quantity, "amount": 1000 * quantity} for sku, quantity in quantities.items()]
        address = {"name": "Customer", "street": "Street 1", "city": "City", "postal_code": "10115", "country": country}
        self.order(*lines, order_id=order_id, ship_to=address, **(options or {}))
        assert self.view(order_id).order.plans

    def expect(self, delivery, day, warehouse="north", **quantities):
        for sku, quantity in quantities.items():
            self.do(c.ExpectStock(warehouse, sku, quantity, delivery=delivery, date=self.day(day)))

    def promises(self, *order_ids, **rules):
        reader = PromiseReader(self.store, self.store.stock, structs.replace(self.rules, **rules))
        return reader.promises([self.view(order_id) for order_id in order_ids])

    def days(self, *order_ids, **rules):
        dates = [promise.expected_on for promise in self.promises(*order_ids, **rules)]
        return [day and (day - self.start).days for day in dates]
