"""The returns, the order list, its export and the headline say what the order's balance says."""

import csv
from contextlib import closing
from datetime import UTC, datetime, timedelta

import psycopg
import pytest

from orderwright import commands as c
from orderwright.application.back_office.orders.order_status import describe_status
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.order import HoldReason
from orderwright.domain.outside import Pending
from orderwright.domain.process.stock.promise_dates import Promise
from tests.kit.shop.shop import Shop
from tests.kit.shop.warehouses import LOGISTICS
from tests.kit.web.staff import text

CUP = {"sku": "CUP", "quantity": 2, "amount": 2000, "name": "Cup"}
INVOICE = [{"by": "Invoice", "amount": 2499, "paid_later": True}]
GIFT_CARD = [{"by": "Gift card", "amount": 1000}]
PAYPAL = [{"by": "PayPal", "amount": 2499}]


def exported(staff):
    [row] = csv.DictReader(staff.browser.get("/orders.csv").text.splitlines())
    return row


def ship(staff):
    staff.do(c.ShipParcel("o1", parcel=1))
    staff.pipeline.run_until_idle()


def take_back(staff, **fields):
    staff.order("o1", CUP, **fields)
    ship(staff)
    staff.do(c.CreateReturn("o1", lines={1: 1}))
    staff.do(c.ReceiveReturn("o1", number=1, restock=True, resolution="refund"))


def assert_return_says(staff, expected):
    for path in ("/returns", "/order/o1"):
        assert f"Return 1 {expected} 1 x" in text(staff.browser.get(path).text)


def test_a_return_that_only_lowers_an_invoice_announces_no_refund(staff):
    take_back(staff, settled=INVOICE)
    assert_return_says(staff, "completed €10.00 set off against the amount due")
    assert "Refund 1 set off €10.00" in text(staff.html())


def test_a_return_shows_what_is_owed_and_then_what_was_repaid_and_kept(staff):
    take_back(staff, settled=PAYPAL)
    assert_return_says(staff, "refund due €10.00 not yet refunded")
    staff.do(c.SettleMoneyOwed("o1", item="outside-1000", note="scratched", amount=600, keep_rest=True))
    assert_return_says(staff, "completed €6.00 refunded, €4.00 kept by the shop")
    assert (exported(staff)["paid"], exported(staff)["returned"]) == ("24.99", "6.00")


def test_a_withdrawn_refund_is_shown_as_withdrawn(staff):
    take_back(staff, settled=PAYPAL)
    staff.do(c.WithdrawRefund("o1", number=1))
    assert_return_says(staff, "completed €10.00 withdrawn")


def test_the_export_has_the_total_of_the_list_after_a_cancellation(staff):
    staff.order("o1", CUP)
    staff.do(c.CancelOrder("o1", lines={1: 1}))
    assert "€14.99" in staff.rows("/orders")[0]
    assert exported(staff)["total"] == "14.99"


def test_an_unreadable_order_does_not_block_the_list_or_its_export(staff):
    for order_id in ("o1", "o2"):
        staff.order(order_id, CUP, settled=INVOICE)
        staff.do(c.CancelOrder(order_id, lines={1: 1}))
    with psycopg.connect(load()[0].database_url.get_secret_value()) as connection:
        connection.execute(
            """INSERT INTO events (stream, version, type, schema, data, meta)
            SELECT stream, max(version) + 1, 'New', 1, '{}', '{}' FROM events WHERE stream = 'order-o2' GROUP BY 1"""
        )
    for path in ("/orders", "/orders?awaits_payment=1"):
        unreadable, readable = (row for row in staff.rows(path) if row.startswith("o"))
        assert "unknown" in unreadable
        assert "€14.99" in readable
        assert "24.99" not in unreadable + readable
    rows = csv.DictReader(staff.browser.get("/orders.csv").text.splitlines())
    assert [row["total"] for row in rows] == ["", "14.99", ""]  # the last row names the order


@pytest.mark.parametrize(
    ("fields", "status", "label"),
    [
        ({"settled": GIFT_CARD}, "partially_paid", "partly paid"),
        ({}, "voided", "not charged"),
        ({"settled": PAYPAL}, "paid", "paid"),
    ],
)
@pytest.mark.parametrize("has_payment_step", [True, False])
def test_a_cancelled_order_has_one_payment_status(staff, fields, status, label, has_payment_step):
    holds = {} if has_payment_step else {"not_before": "2099-01-01T00:00:00Z"}
    staff.order("o1", CUP, **fields, **holds)
    staff.do(c.CancelOrder("o1"))
    assert exported(staff)["payment"] == staff.pipeline.client.get_order("o1").payment_status == status
    assert f"€24.99 {label} cancelled" in staff.rows(f"/orders?payment={status}")[0]


def test_an_order_is_paid_if_its_gift_card_covers_what_was_not_cancelled(staff):
    staff.order("o1", CUP, settled=[{"by": "Gift card", "amount": 1499}])
    staff.do(c.CancelOrder("o1", lines={1: 1}))
    ship(staff)
    assert exported(staff)["payment"] == "paid"


def test_a_written_off_invoice_has_one_payment_status(staff):
    staff.order("o1", CUP, settled=INVOICE)
    ship(staff)
    staff.do(c.RefundOrder("o1", amount=2499))
    assert exported(staff)["payment"] == "voided"
    assert "not charged" in staff.rows("/orders")[0]


def test_the_headline_waits_for_a_warehouse_that_has_the_pick_but_has_not_answered():
    with closing(Shop.with_warehouses(LOGISTICS)) as shop:
        service = shop.remote[LOGISTICS["id"]].warehouse
        service.pick = lambda _request: Pending(reference="p1", after=timedelta(minutes=5))
        shop.fill(LOGISTICS["id"], cup=3, pot=1)
        shop.submit()
        order = fold_order(sorted(shop.store.read_orders(["o1"]), key=lambda recorded: recorded.position))
        status = describe_status(order, shop.view("o1"), Promise(), shop.store.runs("o1"), {}, now=shop.store.now())
    assert status.for_staff.startswith("Waiting for the warehouse")


def test_every_mention_of_a_holds_deadline_says_that_it_cancels(staff):
    staff.order("o1", CUP)
    staff.do(c.HoldOrder("o1", reason=HoldReason.OTHER, until=datetime(2100, 1, 8, tzinfo=UTC)))
    for path in ("/order/o1", "/order/o1?events=all"):
        *before_each_date, _ = text(staff.browser.get(path).text).split("Jan 8, 2100")
        assert len(before_each_date) > 1
        assert [part[-80:] for part in before_each_date if "cancel" not in part[-80:].lower()] == []
