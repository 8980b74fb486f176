"""Test that parcels and stock reach a connected shop, and that refunds made there settle what is owed."""

from collections import Counter
from contextlib import suppress
from datetime import UTC, datetime, timedelta

import pytest

from orderwright.application.pipeline.bundles.models import BundleComponent
from orderwright.commands import (
    AdjustStock,
    CreateReturn,
    HoldOrder,
    ReceiveReturn,
    ReserveStock,
    SettleReturn,
    ShipParcel,
)
from orderwright.domain.errors import BreakerOpen, CommandRefused, Transient
from orderwright.domain.redaction import unredacted
from tests.kit.orders import order_document
from tests.kit.postgres.projections import catch_up, damaged_events
from tests.kit.servers.fake_shop import is_report
from tests.kit.shop.connected import STAFF


@pytest.mark.parametrize("emails", ["shop", "orderwright"])
def test_each_parcel_is_reported_with_its_lines_and_one_side_sends_the_emails(connect, emails):
    shop = connect(settings=STAFF, emails=emails)
    if emails == "orderwright" and hasattr(shop.fake, "options"):
        shop.fake.options["email_customer_completed_order/enabled"] = "no"
    order = shop.order({"CUP": 2, "TEA": 1})
    first = shop.ship(order, lines={1: 1})
    shop.settle()
    assert (shop.fake.reports(order), shop.fake.state(order)) == ([(first, {"CUP": 1})], "open")
    second = shop.ship(order)
    assert [entry.action for entry in shop.preview() if entry.action != "stock"] == ["report"]
    shop.settle()
    assert shop.fake.reports(order) == [(first, {"CUP": 1}), (second, {"CUP": 1, "TEA": 1})]
    assert (shop.fake.state(order), shop.problems()) == ("completed", [])
    assert shop.emails() == ([] if emails == "shop" else ["parcel_shipped"] * 2)
    assert bool(shop.fake.shipping_emails(order)) is (emails == "shop")

    shop.execute(ShipParcel, order, parcel=1, tracking="1Z999", correct=True)
    shop.settle()
    assert shop.problems() == ["The shop lacks the corrected tracking number 1Z999 of parcel 1"]


def test_the_shop_gets_the_common_name_of_the_carrier_and_programs_keep_the_stored_one(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 1})
    shop.ship(order, tracking="7700", carrier="FedExDefault")
    shop.settle()
    [shipment] = shop.connector.calls.api.read([order])[order].shipments
    assert (shipment.carrier, shipment.tracking, shop.problems()) == ("FedEx", "7700", [])
    assert shop.pipeline.client.get_order(shop.id(order)).parcels[0].carrier == "FedExDefault"


@pytest.mark.parametrize("fault", ["drop_request", "drop_reply", "delay", "refuse"])
def test_a_report_without_a_reply_is_repeated_only_if_the_shop_cannot_execute_it_anymore(connect, fault):
    shop = connect(settings=STAFF)
    order, faults = shop.order({"CUP": 2}), [fault]
    tracking = shop.ship(order, lines={1: 1})  # Shopify would accept this report twice
    shop.fake.fault = lambda request: faults.pop() if faults and is_report(request) else ""
    for _ in range(4):
        shop.sync()
        shop.advance(60)
    assert len(shop.fake.reports(order)) == (fault == "drop_reply")
    shop.fake.finish_delayed()
    shop.advance(120)
    shop.settle()
    assert (shop.fake.reports(order), shop.problems()) == ([(tracking, {"CUP": 1})], [])


@pytest.mark.parametrize("platform", ["shopify"])
def test_the_shops_reason_for_refusing_a_parcel_is_stored_once_and_encrypted(connect, monkeypatch):
    refusal = {"userErrors": [{"message": "J\u00fcrgen has moved"}]}
    monkeypatch.setattr("tests.kit.servers.shopify.api.FakeShopify._create_fulfillment", lambda *_, **__: refusal)
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.ship(order)
    entries = []
    for _ in range(3):
        entries += shop.passing()
        shop.advance(600)
    notes = shop.runtime.queries.order_detail.get(shop.view(order).order_id, personal_data=True).notes
    assert [note.data["note"] for note in notes] == ["The shop main replied: 'J\u00fcrgen has moved'"]
    assert "Shopify refused the fulfillment: [encrypted note]" in unredacted(entries)
    assert "rgen" not in unredacted([entries, shop.sql("SELECT problem FROM shop_orders")])


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_an_order_that_is_cancelled_during_its_completion_is_not_revived(connect):
    shop = connect()
    order = shop.order()

    def cancel_just_before(request):
        if b"completed" in request.body and shop.fake.state(order) == "open":
            shop.fake.cancel(order)
        return ""

    shop.fake.fault = cancel_just_before
    shop.settle()
    assert shop.fake.state(order) == "ended"
    assert shop.problems() == ["The order was cancelled in the shop after goods had shipped"]


def test_a_return_is_owed_until_the_shop_refunds_it_and_an_earlier_refund_is_not_paid_again(connect):
    shop = connect()
    order = shop.order({"CUP": 2})
    shop.settle()

    def receive_return(number):
        shop.execute(CreateReturn, order, lines={1: 1}, approve=True)
        shop.execute(ReceiveReturn, order, number=number, restock=True)

    receive_return(1)
    shop.execute(SettleReturn, order, number=1, resolution="refund")
    [item] = shop.items(order)
    assert (item.amount.amount, item.action[:21]) == (995, "Refund it in the shop")
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    assert shop.problems() == []

    shop.fake.refund(order, {"CUP": 1}, restock=False)
    shop.settle()
    receive_return(2)
    with pytest.raises(CommandRefused, match=r"already got money back or was promised it \(EUR 9.95\)"):
        shop.execute(SettleReturn, order, number=2, resolution="refund")
    shop.execute(SettleReturn, order, number=2, resolution="refund", earlier_refunds="deduct")
    shop.settle()
    assert shop.problems() == []


def test_the_published_stock_excludes_a_reservation_once(connect):
    shop = connect(settings=STAFF | {"warehouses": [{"id": "MAIN"}]}, publish_stock=True)
    client = shop.pipeline.client
    client.execute(ReserveStock("K-1", {"CUP": 3}, datetime.now(UTC) + timedelta(hours=1)))
    shop.sync()
    assert shop.fake.available("CUP") == 17
    client.submit(order_document("own", {"sku": "CUP", "quantity": 3, "amount": 900}, reservation="K-1"))
    client.execute(HoldOrder("own"))
    shop.work()
    shop.advance(60)
    shop.sync()
    assert (client.get_reservation("K-1").units[0].quantity, shop.fake.available("CUP")) == (3, 17)


def test_stock_is_published_only_when_it_is_on_and_counts_each_order_once(connect):
    shop = connect(settings=STAFF, safety_stock=2)
    fake = shop.fake
    fake.add_product("SET", stock=50)
    fake.add_product("UNKNOWN", stock=7)
    shop.pipeline.client.set_bundle(
        "SET",
        [
            BundleComponent(sku="CUP", quantity=2, price_weight=1),
            BundleComponent(sku="TEA", quantity=1, price_weight=1),
        ],
    )
    allocated, held = shop.order({"CUP": 3}), fake.checkout({"CUP": 1})
    shop.sync()
    shop.execute(HoldOrder, held)  # before its allocation
    fake.checkout({"SET": 1}, paid=False)
    shop.work()
    expected = {"CUP": 20 - 3 - 1 - 2 - 2, "TEA": 20 - 1 - 2, "SET": 6, "UNKNOWN": 7}

    def available():
        return {sku: fake.available(sku) for sku in expected}

    assert sorted(entry.subject for entry in shop.preview() if entry.action == "stock") == ["CUP", "SET", "TEA"]
    shop.sync()
    assert available() == {"CUP": 16, "TEA": 20, "SET": 49, "UNKNOWN": 7}
    shop.open(shop.values, shop.options | {"publish_stock": True})
    shop.sync()
    assert available() == expected
    shop.ship(allocated)
    shop.fake.fault = lambda request: "drop_reply" if is_report(request) else ""
    for _ in range(2):
        shop.sync()
        assert available() == expected
        shop.advance(60)


def test_units_that_are_sold_at_any_point_of_a_pass_are_not_offered_again(connect):
    shop = connect(publish_stock=True)
    fake, state = shop.fake, Counter(free=20)

    def sell(request):
        state["requests_left"] -= 1
        # WooCommerce cannot compare and set, so only the next pass corrects a sale just before the write itself.
        if state["requests_left"] == 0 and not (request.method == "POST" and "/batch" in request.target):
            fake.checkout({"CUP": 5})
            state["free"] -= 5
        return ""

    fake.fault = sell
    for request_number in range(1, 9):
        shop.pipeline.receive_stock("CUP", 10)
        shop.advance(10)
        shop.sync(stock=False)
        state.update(free=10, requests_left=request_number - state["requests_left"])
        shop.sync()
        state["requests_left"] = 0
        assert fake.available("CUP") <= state["free"]
        shop.sync()
        assert fake.available("CUP") == state["free"]
    assert state["free"] <= 90, "some sales fell into a pass"


def test_the_units_of_an_order_that_is_listed_but_not_read_are_not_offered_again(connect, monkeypatch):
    shop = connect(publish_stock=True)
    shop.sync()
    shop.fake.checkout({"CUP": 5})
    shop.advance(10)
    monkeypatch.setattr(type(shop.connector.store), "due", lambda *_, **__: [])
    shop.sync()
    assert shop.fake.available("CUP") == 15


@pytest.mark.parametrize("follow_stock", [False, True])
def test_a_damaged_order_lets_a_quantity_fall_but_not_rise(connect, follow_stock):
    shop = connect(settings=STAFF, publish_stock=True, follow_stock=follow_stock)
    shop.sync()
    shop.sync()
    shop.pipeline.client.submit(order_document("phone-1", {"sku": "CUP", "quantity": 1, "amount": 995}))
    with damaged_events(shop.url, "data = '{}'", "stream = 'order-phone-1'"):
        catch_up(shop.url)  # sets the order aside before it has a row
        shop.pipeline.client.execute(AdjustStock(shop.pipeline._default_warehouse, "TEA", -5, reason="broken"))
        shop.pipeline.client.execute(AdjustStock(shop.pipeline._default_warehouse, "CUP", 5, reason="found"))
        shop.sync()
        assert (shop.fake.available("CUP"), shop.fake.available("TEA")) == (20, 15)
        [status] = shop.runtime.queries.shops()
        assert "order phone-1 cannot be read" in status.finding.why
    shop.sync()
    assert shop.fake.available("CUP") == 24


def test_an_outage_opens_the_breaker_and_loses_nothing(connect):
    shop = connect(settings={"breaker_minimum_calls": 5, "breaker_open_s": 0.001, "breaker_open_cap_s": 0.001})
    order = shop.fake.checkout({"CUP": 1})
    shop.fake.fault = lambda _request: "refuse"
    for _ in range(6):
        with pytest.raises(Transient):
            shop.sync()
    assert shop.connector.store.health()[0].error
    assert shop.problems()[0].startswith("The shop:main breaker is")
    shop.fake.fault = lambda _request: ""
    while not shop.id(order):
        with suppress(BreakerOpen):
            shop.sync()
    assert shop.connector.store.health()[0].error == ""
