"""A pipeline in memory with incoming deliveries. Days are numbered from the day on which the test starts."""

from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta

from msgspec import structs

from orderwright import commands as c
from orderwright.application.engine.promise_reader import PromiseReader
from orderwright.application.intake.accept import Intake
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.stock.promise_dates import PromiseRules
from tests.kit.shop.bundles import BundleShop
from tests.kit.shop.shop import step_once


class PromiseShop(BundleShop):
    """Orders wait at the first warehouse, except that those to Germany and France prefer `south` and `west`."""

    def __init__(self, warehouses=("north", "south"), letters=()):
        super().__init__()
        self.slow, self.random = set(), None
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

    def send_wakeups(self, pairs):
        super().send_wakeups([(step, order_id) for step, order_id in pairs if order_id not in self.slow])

    def work(self):
        """Run the due jobs, except those of the `slow` orders. With `random`, run one order at a time in any sequence."""
        for _ in range(500):
            self.store.clock.advance(timedelta(seconds=1))
            now, jobs = self.store.now(), [job for job in self.store.runs() if job.state != "dead"]
            due = sorted({job.key.order_id for job in jobs if job.state == "running" or job.due_at <= now} - self.slow)
            if not due:
                return
            self.wake(self.workers[0], *([self.random.choice(due)] if self.random else due))
            step_once(self.workers[0])
        raise AssertionError(f"loop: {jobs}")

    @contextmanager
    def delaying(self, *order_ids):
        """Keep the jobs of these orders waiting while the block runs."""
        self.slow = set(order_ids)
        yield
        self.slow = set()
        self.work()

    def served(self, *order_ids):
        return [order_id for order_id in order_ids if not self.view(order_id).order.to_plan()]

    def expect(self, delivery, day, warehouse="north", **quantities):
        for sku, quantity in quantities.items():
            self.do(c.ExpectStock(warehouse, sku, quantity, delivery=delivery, date=self.day(day)))

    def promises(self, *order_ids, **rules):
        reader = PromiseReader(self.store, self.store.stock, structs.replace(self.rules, **rules))
        return reader.promises([self.view(order_id) for order_id in order_ids])

    def days(self, *order_ids, **rules):
        dates = [promise.expected_on for promise in self.promises(*order_ids, **rules)]
        return [day and (day - self.start).days for day in dates]
