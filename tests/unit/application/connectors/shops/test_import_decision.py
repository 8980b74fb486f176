"""The connector's import decision, as a table of orders and results."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from orderwright.application.connectors.imports.order_conversion import ImportOptions
from orderwright.application.connectors.shops.api import CounterMovement
from orderwright.application.connectors.shops.import_decision import AskStaff, Import, Older, Skip, decide
from orderwright.application.pipeline.ports.shop_store import ShopCursor, ShopOrderRow
from orderwright.application.pipeline.settings.shop_settings import ShopSettings
from orderwright.domain.process.core.shop_connection import ShopLine
from orderwright.infrastructure.shops.woocommerce.snapshots import snapshot
from tests.kit.servers.woocommerce import FakeWooCommerce

BEFORE_START, START, CONNECTED = (datetime(2025, 3, day, tzinfo=UTC) for day in (1, 2, 3))
CURSOR = ShopCursor(start=START, connected_at=CONNECTED, position=CONNECTED, swept_at=CONNECTED)
SETTINGS = ShopSettings(platform="woocommerce", url="https://shop.example")

# Each fact changes the snapshot, the row, the shop's document or the arguments for a new, paid and open order.
FACTS = {
    "open": ("order", {"status": "open"}),
    "unpaid": ("order", {"status": "unpaid"}),
    "completed": ("order", {"status": "completed"}),
    "cancelled": ("order", {"status": "cancelled"}),
    "held": ("order", {"status": "blocked", "reason": "on hold"}),
    "needs-attention": ("order", {"needs_attention": True}),
    "older": ("order", {"created_at": BEFORE_START, "paid_at": BEFORE_START}),
    "before-connection": ("order", {"created_at": START, "paid_at": START}),
    "newly-paid": ("order", {"paid_at": CONNECTED}),
    "cash-on-delivery": ("order", {"is_paid_on_delivery": True}),
    "reopened": ("order", {"completed_at": START}),
    "no-lines": ("order", {"lines": ()}),
    "all-refunded": ("order", {"lines": [ShopLine(id="1", sku="CUP", quantity=2, refunded=2)]}),
    "partly-refunded": ("order", {"lines": [ShopLine(id="1", sku="CUP", quantity=2, refunded=1)], "refunded": 1000}),
    "in-person": ("order", {"is_sold_in_person": True}),
    "sale": ("order", {"counter_movements": [CounterMovement("1", "CUP", -2, CONNECTED)]}),
    "pending": ("row", {"decision": "pending"}),
    "approved": ("row", {"decision": "import"}),
    "ignored": ("row", {"decision": "ignore"}),
    "reserved": ("row", {"uncounted": {"CUP": 2}}),
    "listed": ("row", {"problem": "Record a stock count"}),
    "unreadable": ("document", {"total": "many"}),
    "two-services": (
        "document",
        {
            "shipping_lines": [
                {"id": 8, "method_id": "flat_rate", "method_title": "Standard", "total": "4.90", "total_tax": "0"},
                {"id": 9, "method_id": "flat_rate", "method_title": "Express", "total": "0", "total_tax": "0"},
            ]
        },
    ),
    "follows-stock": ("arguments", {"follows_stock": True}),
    "booked": ("arguments", {"was_booked": True}),
}

# The columns are the facts, the result, the start of its text, and the decision in its row.
TABLE = [
    ("open", Import, "", ""),
    ("before-connection", Import, "", ""),
    ("partly-refunded", Import, "", ""),
    ("ignored", Skip, "ignored by an operator", "ignore"),
    ("unpaid", Skip, "unpaid", ""),
    ("held", Skip, "on hold", ""),
    ("held needs-attention", AskStaff, "is on hold", ""),
    ("cancelled needs-attention", Skip, "cancelled", ""),
    ("two-services", AskStaff, "has shipping methods for several services", ""),
    # Orders without goods
    ("no-lines", Skip, "nothing to ship", ""),
    ("no-lines unreadable", AskStaff, "cannot be imported: total", ""),
    ("all-refunded", AskStaff, "has no goods left to ship", ""),
    ("all-refunded older pending", Skip, "nothing to ship", "pending"),
    ("all-refunded completed", Skip, "nothing to ship", ""),
    ("all-refunded cancelled", Skip, "cancelled", ""),
    # Orders from before the start date
    ("older", Older, "", "pending"),
    ("older approved", Import, "", ""),
    ("older approved held", Skip, "on hold", "import"),
    ("older newly-paid", Import, "", ""),
    ("older newly-paid pending", Older, "", "pending"),
    ("older newly-paid reopened", Older, "", "pending"),
    ("older newly-paid unreadable", AskStaff, "cannot be imported", "import"),
    ("older held needs-attention", Skip, "older than the start date, and on hold", ""),
    ("older pending cancelled", Skip, "cancelled", ""),
    ("pending", Import, "", ""),  # the start date has moved
    # Orders that the shop completed before their import
    ("completed", Import, "", ""),
    ("completed two-services", Import, "", ""),
    ("completed unreadable", Skip, "completed", ""),
    ("completed ignored", Skip, "ignored by an operator", "ignore"),
    ("completed before-connection", Skip, "completed", ""),
    ("completed before-connection reserved", Import, "", ""),
    ("completed older approved", Import, "", ""),
    ("completed older reserved newly-paid follows-stock", Import, "", ""),
    ("completed older reserved newly-paid", Skip, "completed", ""),
    ("completed older reserved follows-stock", Skip, "completed", ""),
    ("completed older newly-paid follows-stock", Skip, "completed", ""),
    ("completed older reserved newly-paid follows-stock pending", Skip, "completed", ""),
    ("completed older reserved newly-paid follows-stock listed", Skip, "completed", ""),
    ("completed older reserved newly-paid follows-stock cash-on-delivery", Skip, "completed", ""),
    # Counter sales
    ("open booked", Import, "", ""),
    ("completed booked", Skip, "completed", ""),
    ("completed in-person", Import, "", ""),
    ("completed in-person sale", Skip, "completed", ""),
    ("completed in-person sale follows-stock", Import, "", ""),
    ("completed in-person sale follows-stock reserved", Import, "", ""),
    ("completed in-person sale follows-stock reserved listed", Skip, "completed", ""),
    ("completed in-person sale follows-stock partly-refunded", Skip, "completed", ""),
]


@pytest.fixture(scope="module")
def document():
    fake = FakeWooCommerce()
    fake.add_product("CUP", stock=2)
    yield fake.orders[int(fake.checkout({"CUP": 2}))]
    fake.close()


@pytest.mark.parametrize(("facts", "kind", "text", "decision"), TABLE, ids=[case[0] for case in TABLE])
def test_the_facts_of_an_order_decide_its_import(document, facts, kind, text, decision):
    given = {
        "order": {"status": "open", "reason": "", "created_at": CONNECTED, "paid_at": CONNECTED},
        "row": {"shop_order_id": "1"},
        "document": dict(document),
        "arguments": {"follows_stock": False, "was_booked": False},
    }
    for fact in facts.split():
        target, values = FACTS[fact]
        given[target] |= values
    order = replace(snapshot(given["document"], SETTINGS, {}, lambda _name: []), **given["order"])
    row = ShopOrderRow(**given["row"])

    result = decide(row, order, CURSOR, options=ImportOptions(), **given["arguments"])

    assert type(result) is kind, result
    if kind is Import:
        assert [(line.sku, line.quantity) for line in result.submission.lines] == [("CUP", 2)]
    else:
        assert result.row == replace(row, decision=decision)
    if text:
        assert (result.reason if kind is Skip else result.problem).startswith(text)
