"""A pipeline in memory that sells `set`: one pot and two cups. The pot is worth three cups."""

from dataclasses import replace
from datetime import timedelta

from msgspec import structs

from orderwright import commands as c
from orderwright.application.bundles.catalog import BundleCatalog
from orderwright.application.intake.accept import Intake
from orderwright.application.submission import OrderSubmission
from orderwright.domain.process.core.warehouse_selection import Warehouse, WarehouseSetup
from orderwright.domain.values import by_line
from orderwright.models import BundleComponent
from tests.kit.shop.returns import WAREHOUSES, ReturnsShop

SET = {"sku": "set", "quantity": 1, "amount": 5000, "name": "Tea set", "line_id": "L-set"}
CUP = {"sku": "cup", "quantity": 1, "amount": 1200, "line_id": "L-cup"}
SHIPPING = 390


def submission(*lines, order_id="o1", **fields):
    lines = lines or (SET,)
    document = {
        "order_id": order_id,
        "customer_id": "c1",
        "currency": "EUR",
        "lines": lines,
        "shipping": SHIPPING,
        "total": sum(line["amount"] for line in lines) + SHIPPING,
        "ship_to": {"name": "Customer", "street": "Street 1", "city": "Oslo", "country": "NO"},
        "payment": {"token": "tok"},
    }
    return OrderSubmission.model_validate(document | fields, strict=False)


def sets(quantity):
    return SET | {"quantity": quantity, "amount": 5000 * quantity}


class BundleShop(ReturnsShop):
    def __init__(self):
        super().__init__()
        self.catalog = BundleCatalog(self.store, WAREHOUSES)
        self.intake = Intake(self.store, self.send_wakeups, self.policy, key_store=self.world.key_store)
        parts = [
            BundleComponent(sku="pot", quantity=1, price_weight=3, name="Teapot"),
            BundleComponent(sku="cup", quantity=2, price_weight=1),
        ]
        self.catalog.set({"set": parts}, actor="staff")

    def supply(self, warehouse, *skus):
        """Stop tracking the warehouse's stock, and let it supply these SKUs."""
        setups = {warehouse: WarehouseSetup(sender="person", untracked=True, skus=frozenset(skus))}
        self.policy = structs.replace(self.policy, warehouse_setups=setups)
        self.handler, self.catalog = replace(self.handler, policy=self.policy), replace(self.catalog, setups=setups)
        self.close()
        self.workers.clear()
        self.worker(lease=timedelta(days=9999), warehouses=tuple(Warehouse(id=name) for name in WAREHOUSES))

    def define(self, sku, /, **quantities):
        parts = [BundleComponent(sku=name, quantity=quantity) for name, quantity in quantities.items()]
        return self.catalog.set({sku: parts}, actor="staff")[0]

    def fill(self, warehouse="north", **quantities):
        items = [(warehouse, sku, quantity) for sku, quantity in quantities.items()]
        return self.do(c.ReceiveDelivery(f"d{self.store.head()}", items))

    def order(self, *lines, **fields):
        [outcome] = self.intake.accept([submission(*lines, **fields)])
        self.work()
        return outcome

    def parcels(self, order_id="o1"):
        """Return the warehouse and the quantities by line of each parcel that is not cancelled."""
        parcels = self.view(order_id).fulfillments.values()
        return [(parcel.created.warehouse, by_line(parcel.units)) for parcel in parcels if not parcel.stood_down]

    def backorders(self, order_id="o1"):
        return +by_line(backorder.units for backorder in self.view(order_id).order.backorders)
