"""After an upgrade, a shop's paid orders stay paid, and its unpaid ones follow the rules of direct orders."""

import json
from contextlib import closing
from decimal import Decimal

import pytest

from tests.kit.program import Program
from tests.kit.servers.woocommerce import FakeWooCommerce
from tests.system.upgrade.installation import Installation, day
from tests.system.upgrade.releases import RELEASE_0_7_0, RELEASE_0_8_0, checkout_release

pytestmark = pytest.mark.night


def test_assumed_payments_stay_and_open_orders_await_their_money(empty_database, simulator, tmp_path):
    with closing(FakeWooCommerce(live=True)) as shop:
        settings = shop.settings() | {"include_unpaid": True, "ship_statuses": ["processing", "on-hold"]}
        settings["emails"] = "orderwright"
        environment = {
            "DATABASE_URL": empty_database,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
            "ORDERWRIGHT_SHOPS": json.dumps({"main": settings}),
        }
        old = Installation(checkout_release(RELEASE_0_7_0, tmp_path / "old", environment), empty_database)
        shops = json.dumps({"main": settings | {"pay_later_methods": ["bacs"]}})
        new = Installation(Program(tmp_path, environment | {"ORDERWRIGHT_SHOPS": shops}), empty_database)
        old.run("migrate up")
        shop.add_product("CUP", stock=50)
        old.run("stock receive MAIN CUP 50 --delivery D-1")
        paid_invoice, open_invoice = (shop.checkout({"CUP": 2}, method="bacs", paid=paid) for paid in (True, False))
        paid_cash, open_cash = (shop.checkout({"CUP": 2}, method="cod") for _ in range(2))
        with old.program.running("worker") as worker:
            ship(old)
            ship(old, paid_cash)
            worker.stop()
        assumed = [(paid_invoice, "Bank transfer", "24.90"), (paid_cash, "Cash on delivery", "24.90")]
        assert receipts(old) == assumed
        mails = simulator.rows("SELECT * FROM mails")

        late_invoice = shop.checkout({"CUP": 2}, method="bacs")  # the shop sells while Orderwright is stopped
        new.run("migrate up")
        with new.program.running("worker"), new.program.running("projector"):
            for order in shop.orders:
                shop.set_status(str(order), shop.orders[order]["status"])
            ship(new)
            assert simulator.rows("SELECT * FROM mails") == mails
            ship(new, paid_invoice, open_invoice, open_cash, late_invoice)
            assert {order["status"] for order in shop.orders.values()} == {"completed"}
            assert receipts(new) == assumed
            for order in (open_invoice, open_cash):
                new.run(f"orders collect {order} --how elsewhere --amount 24.90")
            assert [order for order, *_ in receipts(new)] == [paid_invoice, paid_cash, open_invoice, open_cash]
            new.await_workers()
            new.attention()
        new.run("replay --verify")


def test_a_transfer_that_was_marked_before_the_upgrade_is_reversible_after_a_sync(empty_database, simulator, tmp_path):
    with closing(FakeWooCommerce(live=True)) as shop:
        environment = {
            "DATABASE_URL": empty_database,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
            "ORDERWRIGHT_SHOPS": json.dumps({"main": shop.settings()}),
        }
        old = Installation(checkout_release(RELEASE_0_8_0, tmp_path / "old", environment), empty_database)
        new = Installation(Program(tmp_path, environment), empty_database)
        old.run("migrate up")
        shop.add_product("CUP", stock=50)
        old.run("stock receive MAIN CUP 50 --delivery D-1")
        card = shop.checkout({"CUP": 2})
        transfer = shop.checkout({"CUP": 2}, method="bacs", paid=False)
        marked_on = day(0)
        shop.pay(transfer)
        with old.program.running("worker") as worker:
            ship(old)
            ship(old, card, transfer)
            old.run(f"orders parcel {transfer} 1 delivered")
            old.await_event("OrderClosed", transfer)
            worker.stop()
        assert shop.state(transfer) == "completed"
        before = receipts(old)

        new.run("migrate up")
        new.run(f"payments reverse {transfer}", code=3)
        new.run(f"shops sync main --since {marked_on}")
        assert receipts(new) == before
        new.run(f"payments reverse {card}", code=3)
        new.run(f"payments reverse {transfer}")
        with new.program.running("worker"), new.program.running("projector"):
            ship(new)  # the shop still shows the payment
            assert new.unpaid_orders() == {transfer: 2490}
            new.run(f"orders collect {transfer} --how elsewhere --amount 24.90")
            ship(new)
            assert new.unpaid_orders() == {}
            assert new.attention() == set()
        assert [net for order, _, net in receipts(new) if order == transfer] == ["24.90", "-24.90", "24.90"]
        assert simulator.rows("SELECT * FROM mails") == []
        new.run("replay --verify")


def deliver_both_parcels(installation, order):
    installation.run(f"orders parcel {order}-R1 1 delivered")
    installation.run(f"orders parcel {order} 2 delivered")
    assert [net for *_, net in receipts(installation)] == ["14.90", "10.00"]


def reship_both_parcels_and_lose_the_first_again(installation, order):
    installation.run(f"parcels reship {order} --parcel 2 --problem returned --yes")
    installation.run(f"parcels reship {order}-R1 --problem lost")
    installation.await_workers()
    ship(installation, f"{order}-R2", f"{order}-R1-R1")
    installation.run(f"orders parcel {order}-R2 1 delivered")
    installation.run(f"parcels refund {order}-R1-R1 --problem lost")
    assert sum(Decimal(net) for *_, net in receipts(installation)) == 10


@pytest.mark.parametrize("finish", [deliver_both_parcels, reship_both_parcels_and_lose_the_first_again])
def test_cash_that_was_reshipped_before_the_upgrade_counts_once(empty_database, simulator, tmp_path, finish):
    with closing(FakeWooCommerce(live=True)) as shop:
        environment = {
            "DATABASE_URL": empty_database,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
            "ORDERWRIGHT_SHOPS": json.dumps({"main": shop.settings() | {"include_unpaid": True}}),
        }
        old = Installation(checkout_release(RELEASE_0_7_0, tmp_path / "old", environment), empty_database)
        new = Installation(Program(tmp_path, environment), empty_database)
        old.run("migrate up")
        shop.add_product("CUP", stock=50)
        old.run("stock receive MAIN CUP 50 --delivery D-1")
        order = shop.checkout({"CUP": 2}, method="cod")
        replacement = f"{order}-R1"
        with old.program.running("worker") as worker:
            ship(old)
            old.run(f"parcels shipped {order} --line 1:1 --tracking 1Z1")
            old.await_workers()
            old.run(f"parcels reship {order} --parcel 1 --problem returned")
            ship(old)
            worker.stop()

        new.run("migrate up")
        with new.program.running("worker"):
            shop.set_status(order, "processing")
            ship(new)
            assert receipts(new) == []
            new.run(f"parcels shipped {order} --parcel 2 --tracking 1Z2")
            ship(new, replacement)
            finish(new, order)


def ship(installation, *orders):
    """Ship the orders, and synchronize with the shop."""
    for order in orders:
        installation.run(f"parcels shipped {order} --tracking 1Z{order}")
    for _ in range(2):
        installation.await_workers()
        installation.run(f"shops sync main --since {day(-1)}")
    installation.await_workers()


def receipts(installation):
    return [(row["order_id"], row["payment_method"], row["net"]) for row in installation.movements()]
