"""The part of `Shop` that defines bundles, and the lines of orders with the bundle `set`."""

from orderwright.models import BundleComponent
from tests.kit.orders import as_submission, order_document

SET = {"sku": "set", "quantity": 1, "amount": 5000, "name": "Tea set", "line_id": "L-set"}
CUP = {"sku": "cup", "quantity": 1, "amount": 1200, "line_id": "L-cup"}
SHIPPING = 390
SHIP_TO = {"name": "Customer", "street": "Street 1", "city": "Oslo", "country": "NO"}


def submission(*lines, order_id="o1", **fields):
    """Return an order of these lines, or else of one `set`."""
    document = order_document(order_id, *(lines or [SET]), shipping=SHIPPING, ship_to=SHIP_TO)
    return as_submission(document | fields)


def sets(quantity):
    return SET | {"quantity": quantity, "amount": 5000 * quantity}


class Bundles:
    def define_tea_set(self):
        """Define `set` as one pot and two cups. The pot is worth three cups."""
        parts = [
            BundleComponent(sku="pot", quantity=1, price_weight=3, name="Teapot"),
            BundleComponent(sku="cup", quantity=2, price_weight=1),
        ]
        self.catalog.set({"set": parts}, actor="staff")

    def define(self, sku, /, **quantities):
        parts = [BundleComponent(sku=name, quantity=quantity, price_weight=1) for name, quantity in quantities.items()]
        return self.catalog.set({sku: parts}, actor="staff")[0]
