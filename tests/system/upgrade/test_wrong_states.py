"""Run the upgrade steps for the orders and transfers that the faults of release 0.3.0 left in a wrong state."""

import pytest

from tests.kit.docs.page import run
from tests.kit.postgres.backups import execute
from tests.kit.program import Program, order_line
from tests.kit.servers.stripe import SECRET_KEY
from tests.kit.waiting import await_that
from tests.system.upgrade.releases import RELEASE_0_3_0, await_event, checkout_release

pytestmark = pytest.mark.night

EVENTS = "SELECT * FROM events ORDER BY position"
EBOOK = {"sku": "EBOOK", "quantity": 1, "amount": 500, "digital": True}


def book_two_transfers_twice(old):
    run(old, "stock receive north CUP 20 --delivery D-1")
    run(old, "stock transfer north south CUP 10 --delivery BACK")
    run(old, "stock receive north CUP 10 --delivery BACK")
    run(old, "stock cancel-incoming --delivery BACK --returned")
    run(old, "stock receive north POT 20 --delivery D-1")
    run(old, "stock transfer north south POT 10 --delivery ASTRAY")
    run(old, "stock receive west POT 10 --delivery ASTRAY")


def charge_for_a_book_that_never_ships(old):
    run(old, "stock receive north BOOK 1 --delivery D-1")
    assert old.call("submit", "-", stdin=order_line(1, lines=[EBOOK])).code == 0
    run(old, "orders hold A-1")
    with old.running("worker") as worker:
        run(old, "orders edit A-1 --swap 1:BOOK:25.00 --payment tok_2")
        await_event(old, "OrderEdited", "order-A-1")
        run(old, "orders release A-1")
        await_event(old, "OrderClosed", "order-A-1")
        worker.stop()


def ship_a_repriced_line_twice(old):
    run(old, "stock receive north TEA 2 --delivery D-1")
    assert old.call("submit", "-", stdin=order_line(2)).code == 0
    with old.running("worker") as worker:
        await_event(old, "PickAccepted", "fulfillment-A-2+1")
        run(old, "orders edit A-2 --swap 1:TEA:4.00")
        await_event(old, "PickAccepted", "fulfillment-A-2+2")
        run(old, "parcels shipped A-2 --parcel 1")
        run(old, "parcels shipped A-2 --parcel 2")
        await_event(old, "OrderClosed", "order-A-2")
        worker.stop()


def test_reconcile_lists_the_wrong_states_and_changes_no_event(empty_database, simulator, tmp_path):
    environment = {
        "DATABASE_URL": empty_database,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_WAREHOUSE_SERVICE": "manual",
        "ORDERWRIGHT_WAREHOUSES": "north;south;west",
    }
    old = checkout_release(RELEASE_0_3_0, tmp_path / "old", environment)
    new = Program(tmp_path, environment)
    simulator.behave(drop_offs=True)
    run(old, "migrate up")
    book_two_transfers_twice(old)
    charge_for_a_book_that_never_ships(old)
    ship_a_repriced_line_twice(old)
    run(old, "reconcile")
    events = execute(empty_database, EVENTS)

    run(new, "migrate up")
    report = run(new, "reconcile --json", code=1)
    indexing = run(new, "orderwright customers index")

    assert {row["subject"]: row["kind"] for row in report.json()} == {
        "A-1 line 2": "charged but in no parcel",
        "A-2 line 1": "shipped twice",
        "stock-north+CUP BACK": "transfer surplus",
        "stock-north+POT ASTRAY": "received but in transit",
    }
    assert "indexed the names of 2 orders" in indexing.err
    assert execute(empty_database, EVENTS) == events


def test_a_payment_sync_lists_a_won_dispute_that_was_lost_on_appeal(
    empty_database, simulator, stripe_account, tmp_path
):
    environment = {
        "DATABASE_URL": empty_database,
        "ORDERWRIGHT_GATEWAY_URL": simulator.url,
        "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
        "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
        "ORDERWRIGHT_STRIPE_URL": stripe_account.url,
    }
    old = checkout_release(RELEASE_0_3_0, tmp_path / "old", environment)
    new = Program(tmp_path, environment)
    payment = stripe_account.paid(500)
    run(old, "migrate up")
    run(old, "stock receive MAIN TEA 1 --delivery D-1")
    assert old.call("submit", "-", stdin=order_line(1, payment={"token": payment})).code == 0
    with old.running("worker") as worker:
        await_event(old, "OrderClosed", "order-A-1")
        dispute = stripe_account.dispute(payment)
        stripe_account.set_status(dispute, "won")
        run(old, "payments sync A-1")
        await_event(old, "DisputeDecided", "payment-A-1")
        worker.stop()
    stripe_account.set_status(dispute, "appeal_needs_response")
    stripe_account.set_status(dispute, "lost")

    def items():
        return [item["item"] for item in run(new, "orders show A-1 --json").json()["attention"]]

    run(new, "migrate up")
    assert items() == []
    run(new, "payments sync A-1")
    with new.running("worker"):
        await_that(lambda: items() == ["shortfall-500"], items, within_s=60)
