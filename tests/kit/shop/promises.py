"""The part of `Shop` for backorders, incoming deliveries and promise dates."""

from datetime import timedelta

from msgspec import structs

from orderwright import commands as c
from orderwright.application.pipeline.engine.promise_reader import PromiseReader
from orderwright.domain.process.stock.promise_dates import PromiseRules


class Promises:
    """Days are numbered from `start`, the day on which the shop opened."""

    @property
    def rules(self):
        return PromiseRules(warehouses=tuple(warehouse.id for warehouse in self.warehouses))

    def day(self, number):
        return self.start + timedelta(days=number)

    def buy(self, order_id, *, country="NO", options=None, **quantities):
        lines = [{"sku": sku, "quantity": quantity, "amount": 1000 * quantity} for sku, quantity in quantities.items()]
        address = {"name": "Customer", "street": "Street 1", "city": "City", "postal_code": "10115", "country": country}
        self.order(*lines, order_id=order_id, ship_to=address, **(options or {}))
        assert self.view(order_id).order.plans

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
