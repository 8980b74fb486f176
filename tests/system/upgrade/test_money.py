"""The current money rules must not pay, collect or announce anything for the orders that 0.5.0 left at rest."""

import json
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from tests.kit.postgres.backups import execute
from tests.kit.program import Program, order_line
from tests.kit.servers.woocommerce import FakeWooCommerce
from tests.kit.shop.warehouses import NEVER_MS
from tests.system.upgrade.installation import Installation
from tests.system.upgrade.releases import RELEASE_0_5_0, checkout_release

pytestmark = pytest.mark.night

LINES = [{"sku": "CUP", "quantity": 2, "amount": 4000}, {"sku": "TEA", "quantity": 1, "amount": 2000}]
CASH = {"payment": None, "settled": [{"by": "Cash on delivery", "amount": 6000}], "cash_on_delivery": 6000}
CASH_AND_CARD = {"settled": [{"by": "Cash on delivery", "amount": 5000}], "cash_on_delivery": 5000}
GIFT_CARD_AND_CARD = {"settled": [{"by": "Gift card", "amount": 5000}]}
INVOICE = {"payment": None, "settled": [{"by": "Invoice", "amount": 6000}]}
UNPAID_IMPORT = {"payment": None, "settled": [{"by": "Shopify (unpaid at import)", "amount": 6000}]}

SHIP = "parcels shipped {}"
CANCEL = "orders cancel {} --reason customer"
REFUND_TEA = "payments refund {} --line 2:1"
ORDERS = {
    "refused": (CASH, [SHIP, "parcels refund {} --problem returned --restock"]),
    "reshipped": (CASH, [SHIP, "parcels reship {} --problem returned"]),
    "lost": (CASH_AND_CARD, [SHIP, "parcels refund {} --problem lost"]),
    "mixed": (GIFT_CARD_AND_CARD, [SHIP, "payments refund {} --amount 5.00", REFUND_TEA]),
    "invoice": (INVOICE, [CANCEL]),
    "unpaid": (UNPAID_IMPORT, [CANCEL]),
}


def test_the_upgrade_moves_no_money_and_sends_no_email(empty_database, simulator, tmp_path):
    with closing(FakeWooCommerce(live=True)) as shop:
        environment = {
            "DATABASE_URL": empty_database,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
            "ORDERWRIGHT_SHOPS": json.dumps({"main": shop.settings() | {"send_refunds": True, "include_unpaid": True}}),
        }
        old = Installation(checkout_release(RELEASE_0_5_0, tmp_path / "old", environment), empty_database)
        new = Installation(Program(tmp_path, environment), empty_database)
        simulator.behave(drop_offs=True, transit_ms=NEVER_MS)  # a delivery would collect the cash before staff report
        store_orders(old, shop)
        before = effects(simulator, shop)
        assert all(before[name] for name in ("captures", "refunds", "mails", "shop refunds"))

        new.run("migrate up")
        new.run("jobs rebuild")  # the current rules schedule the jobs, as after the next event of each order
        with new.program.running("worker"), new.program.running("projector"):
            for _ in range(2):
                synchronize(new)
            listed = {order_id for order_id, _ in new.attention()}

        assert effects(simulator, shop) == before
        assert execute(empty_database, "SELECT order_id, step FROM step_runs WHERE step IN ('refund', 'notify')") == []
        assert listed & set(ORDERS) == {"mixed", "invoice", "unpaid"}
        new.run("replay --verify")


def store_orders(old, shop):
    """Store `ORDERS`, and three orders of the shop: one refunded here, one refunded on both sides, and one refused."""
    old.run("migrate up")
    for sku in ("CUP", "TEA"):
        shop.add_product(sku, stock=50)
        old.run(f"stock receive MAIN {sku} 50 --delivery D-1")
    documents = [order_line(0, order_id=name, lines=LINES, total=6000, **paid) for name, (paid, _) in ORDERS.items()]
    assert old.program.call("submit", "-", stdin=b"\n".join(documents)).code == 0
    here, both, refused = (shop.checkout({"CUP": 2, "TEA": 1}, method=method) for method in ("", "", "cod"))
    commands = [command.format(name) for name, (_, steps) in ORDERS.items() for command in steps]
    commands += [SHIP.format(order_id) for order_id in (here, both, refused)]
    with old.program.running("worker") as worker:
        synchronize(old)
        for command in commands:
            old.run(command)
            old.await_workers()
        synchronize(old)
        shop.refund(both, amount=300)
        synchronize(old)
        old.run(REFUND_TEA.format(here))
        old.run(f"payments refund {both} --all")
        old.run(f"parcels close {refused} --problem returned")
        for _ in range(2):
            synchronize(old)
        worker.stop()


def synchronize(installation):
    installation.run(f"shops sync main --since {datetime.now(UTC) - timedelta(days=1):%F}")
    installation.await_workers()


def effects(simulator, shop):
    tables = ("authorizations", "captures", "voids", "refunds", "mails")
    rows = {table: simulator.rows(f"SELECT * FROM {table}") for table in tables}
    return rows | {"shop refunds": list(shop.refund_requests)}
