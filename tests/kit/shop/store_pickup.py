"""Submit an order that the customer collects in a store."""

import json
from datetime import UTC, datetime

from orderwright.application.pipeline.submission import parse_order, to_placed
from orderwright.domain.process.core.warehouse_selection import Warehouse
from tests.kit.orders import order_document
from tests.kit.shop.pipeline import drive, order_placed_request

ORDER = order_document(
    "o1", {"sku": "cup", "quantity": 2, "amount": 2000}, shipping=0, token="tok_visa", service="pick-up"
)
del ORDER["ship_to"]


def submit(shop, until="PickAccepted", **changes):
    shop.receive("cup", 5)
    placed = to_placed(parse_order(json.dumps(ORDER | changes).encode()), datetime.now(UTC))
    shop.store.append([order_placed_request(placed, shop.store, shop.policy)])
    shop.worker(warehouses=(Warehouse(id="north"), Warehouse(id="store")))
    drive(shop, lambda: until in shop.event_types("o1"), wake_ready_jobs=True)
