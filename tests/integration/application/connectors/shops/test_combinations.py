"""Test a connected shop in combination with edits, bundles, pickup, returns, races and restores on either side."""

import json
from contextlib import suppress
from copy import deepcopy

import pytest

from orderwright.application.back_office.attention.commands import SettleMoneyOwed
from orderwright.application.back_office.orders.edit_order import EditOrder
from orderwright.application.back_office.payments.commands import CollectPayment
from orderwright.application.back_office.shipping.commands import MarkReadyForPickup, ReportShortPick
from orderwright.application.pipeline.bundles.models import BundleComponent
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.commands import (
    CancelOrder,
    CreateReturn,
    ReceiveReturn,
    ReleaseOrder,
    SettleReturn,
    ShipParcel,
)
from orderwright.domain.order.editing import NewLine, Swap
from orderwright.domain.process.core.attention_item import Condition
from orderwright.entrypoints.bootstrap import Runtime, shops
from orderwright.entrypoints.bootstrap.testing import REQUIRED_SETTINGS
from orderwright.imports import from_woocommerce
from orderwright.infrastructure.postgres.shops import PostgresShops
from tests.kit.fixtures.shops import any_storage
from tests.kit.servers.fake_shop import is_report
from tests.kit.shop.connected import STAFF

woo = pytest.mark.parametrize("platform", ["woocommerce"])
shopify = pytest.mark.parametrize("platform", ["shopify"])


@woo
@pytest.mark.parametrize("status", ["processing", "completed"])
@any_storage
def test_a_refund_just_before_the_parcel_leaves_is_listed(connect, status):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2, "TEA": 1})
    shop.fake.refund(order, {"CUP": 2})
    shop.ship(order)
    shop.fake.set_status(order, status)
    shop.settle()
    assert "2 x CUP had already shipped" in shop.problems(order)[0]
    assert "record their return here" in shop.items(order)[0].action


@woo
@any_storage
def test_a_completion_holds_the_rest_after_an_earlier_conflict(connect):
    shop = connect()
    shop.fake.add_product("JUG", stock=5)
    order = shop.order({"CUP": 1, "JUG": 1})
    shop.settle()
    assert shop.shipped(order) == {"CUP": 1}
    shop.fake.refund(order, amount=995)
    shop.settle()
    shop.execute(ReleaseOrder, order, name="shop-1")
    shop.fake.ship(order)
    shop.settle()
    shop.pipeline.receive_stock("JUG", 5)
    shop.settle()
    assert shop.shipped(order) == {"CUP": 1}, shop.problems(order)


@woo
def test_a_file_order_that_was_cancelled_before_the_start_date_is_stopped(connect):
    shop = connect(start=False)
    shop.fake.add_product("JUG", stock=5)
    order = shop.fake.checkout({"JUG": 1})
    shop.pipeline.client.submit(from_woocommerce(json.dumps(shop.fake.orders[int(order)])).order)
    shop.work()
    shop.fake.cancel(order)
    shop.advance(3600)
    shop.sync(since=shop.fake.now)
    shop.advance(90_000)
    shop.settle()
    shop.pipeline.receive_stock("JUG", 5)
    shop.settle()
    assert shop.sql("SELECT count(*) FROM events WHERE type = 'HandedOver'") == [(0,)], shop.problems()


@woo
def test_a_shipped_file_order_is_not_linked_while_the_read_model_lags(connect, monkeypatch):
    shop = connect(start=False)
    order = shop.fake.checkout({"CUP": 1})
    imported = from_woocommerce(json.dumps(shop.fake.orders[int(order)])).order
    shop.pipeline.client.submit(imported)
    shop.work()
    assert shop.sql("SELECT count(*) FROM events WHERE type = 'HandedOver'") == [(1,)]
    [placed] = shop.sql("SELECT data ->> 'order_id' FROM events WHERE type = 'OrderPlaced'")
    monkeypatch.setattr(PostgresShops, "unshipped_orders", lambda _self: list(placed))
    shop.fake.set_status(order, "completed")
    shop.advance(3600)
    shop.sync(since=shop.fake.now)
    assert shop.sql("SELECT count(*) FROM shop_orders") == [(0,)]


@pytest.mark.parametrize("kind", ["virtual", "goodwill"])
@any_storage
def test_a_refund_for_something_else_does_not_settle_a_later_cancellation(connect, kind):
    shop = connect(settings=STAFF)
    shop.fake.add_product("EBOOK", price=995, stock=None, virtual=True)
    order = shop.order({"CUP": 2, "EBOOK": 1})
    if kind == "virtual":
        shop.fake.refund(order, {"EBOOK": 1})
    else:
        shop.fake.refund(order, amount=995)
    shop.settle()
    if shop.view(order).order.holds:
        shop.execute(ReleaseOrder, order, name="shop-1")
    shop.execute(CancelOrder, order, lines={1: 1})
    shop.settle()
    assert any("9.95 is owed" in problem for problem in shop.problems(order)), shop.problems(order)


@any_storage
def test_a_shop_refund_settles_its_debt_after_another_was_paid_another_way(connect):
    shop = connect()
    order = shop.order({"CUP": 3})
    shop.settle()
    for number in (1, 2):
        shop.execute(CreateReturn, order, lines={1: 1}, approve=True)
        shop.execute(ReceiveReturn, order, number=number, restock=True)
        shop.execute(SettleReturn, order, number=number, resolution="refund")
        if number == 1:
            shop.execute(SettleMoneyOwed, order, item=shop.items(order)[0].key, note="voucher")
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    assert [(item.problem, item.action) for item in shop.items(order)] == []


@any_storage
def test_units_removed_from_an_unpaid_order_are_not_owed(connect, platform):
    shop = connect(settings=STAFF, include_unpaid=True)
    order = shop.order({"CUP": 2}, **({"method": "cod"} if platform == "woocommerce" else {"paid": False}))
    shop.fake.set_quantity(order, "CUP", 1)
    shop.settle()
    shop.ship(order)
    shop.settle()
    assert [(item.problem, item.action) for item in shop.items(order) if item.kind == "money_owed"] == []


@woo
@any_storage
def test_units_added_by_hand_after_a_conflict_belong_to_the_shops_line(connect):
    shop = connect(settings=STAFF, publish_stock=True)
    order = shop.order({"CUP": 1})
    shop.fake.set_quantity(order, "CUP", 3)
    shop.settle()
    shop.execute(EditOrder, order, add=[NewLine(sku="CUP", quantity=2, amount=1990)], paid_by="bank")
    shop.work()
    shop.execute(ReleaseOrder, order, name="shop-1")
    shop.settle()
    assert shop.unshipped(order) == {"CUP": 3}
    assert shop.fake.available("CUP") == 17
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    shop.ship(order)
    shop.settle()
    assert ([units for _, units in shop.fake.reports(order)], shop.problems(order)) == ([{"CUP": 2}], [])


@pytest.mark.parametrize("between", ["hold", "other parcel"])
@any_storage
def test_a_report_in_doubt_is_not_repeated(connect, between):
    shop = connect(settings=STAFF)
    fake = shop.fake
    fake.add_product("JUG", stock=5)
    order = shop.order({"CUP": 1, "JUG": 3})
    shop.pipeline.receive_stock("JUG", 5)
    shop.work()
    shop.execute(ShipParcel, order, parcel=2, lines={2: 1})
    faults = ["delay"]
    fake.fault = lambda request: faults.pop() if faults and is_report(request) else ""
    shop.sync()
    if between == "hold":
        fake.hold(order)
        shop.advance(30)
        shop.sync()
        fake.hold(order, held=False)
    else:
        shop.execute(ShipParcel, order, parcel=1)
    shop.advance(30)
    shop.sync()
    fake.finish_delayed()
    shop.advance(400)
    shop.settle()
    assert [units for _, units in fake.reports(order) if "JUG" in units] == [{"JUG": 1}], shop.problems(order)


@shopify
@any_storage
def test_an_order_that_another_location_ships_does_not_use_our_stock(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.fake.move(order, "CUP")
    shop.settle()
    shop.fake.ship(order, "DHL1")
    shop.advance(60)
    shop.settle()
    assert shop.shipped(order) == {}, shop.problems(order)


@shopify
@any_storage
def test_a_shop_shipment_with_the_tracking_number_of_a_reported_parcel_is_followed(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 3})
    tracking = shop.ship(order, lines={1: 1})
    shop.settle()
    found = shop.fake.orders[order]
    shop.fake.fulfill(found, [(found.parts[0], found.lines["CUP"], 1)], {"number": tracking})
    shop.fake.touch(found)
    shop.settle()
    assert shop.unshipped(order) == {"CUP": 1}


@woo
@pytest.mark.parametrize("ready", [False, True])
@any_storage
def test_a_pickup_that_is_completed_in_the_shop_is_collected(connect, ready):
    shop = connect(settings=STAFF)
    order = shop.fake.checkout({"CUP": 1})
    shop.fake.choose_pickup(order)
    shop.settle()
    if ready:
        shop.execute(MarkReadyForPickup, order)
    shop.advance(3600)
    shop.fake.ship(order)
    shop.settle()
    assert (shop.shipped(order), shop.problems(order)) == ({"CUP": 1}, [])


@woo
@pytest.mark.parametrize("cause", ["cash on delivery", "paid after the connection"])
@any_storage
def test_goods_of_an_order_that_was_never_imported_are_not_offered_again(connect, cause):
    shop = connect(start=False, settings=STAFF, publish_stock=True)
    early = cause == "paid after the connection" and shop.fake.checkout({"CUP": 5}, paid=False)
    shop.advance(60)
    shop.sync(since=shop.start)
    order = early or shop.fake.checkout({"CUP": 5}, method="cod")
    shop.settle()
    assert shop.fake.available("CUP") == 15
    shop.fake.set_status(order, "completed")
    shop.advance(30)
    shop.settle()
    assert (shop.fake.available("CUP"), len(shop.problems())) == (15, 1)


@woo
@any_storage
def test_refunded_money_does_not_pay_for_added_units(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    shop.fake.set_quantity(order, "TEA", 1)
    shop.settle()
    assert shop.problems(order), shop.unshipped(order)


@any_storage
def test_a_swap_in_orderwright_is_reported(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.execute(EditOrder, order, swap=[Swap(line=1, sku="TEA")])
    shop.settle()
    shop.ship(order)
    shop.settle()
    assert (len(shop.fake.reports(order)), shop.fake.state(order), shop.problems(order)) == (1, "completed", [])


def test_a_short_pick_of_a_bundle_is_reported(connect):
    shop = connect(settings=STAFF)
    shop.fake.add_product("SET", stock=50)
    parts = [
        BundleComponent(sku="CUP", quantity=2, price_weight=1),
        BundleComponent(sku="TEA", quantity=1, price_weight=1),
    ]
    shop.pipeline.client.set_bundle("SET", parts)
    order = shop.order({"SET": 2})
    shop.execute(ReportShortPick, order, parcel=1, lines={shop.view(order).fulfillments[1].units[0].line: 1})
    for _ in range(3):
        shop.settle()
        with suppress(ValueError):
            shop.ship(order)
        shop.pipeline.receive_stock("CUP", 5)
    shop.settle()
    reported = sum(units["SET"] for _, units in shop.fake.reports(order))
    assert (reported, [item.problem for item in shop.items(order) if item.kind == "shop_change"]) == (2, [])


@any_storage
def test_an_itemized_refund_of_shipped_goods_does_not_settle_a_cancelled_backorder(connect):
    shop = connect()
    shop.fake.add_product("JUG", price=995, stock=5)
    order = shop.order({"CUP": 1, "JUG": 1})
    shop.settle()
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    shop.execute(CancelOrder, order, lines={2: 1})
    shop.settle()
    assert any("is owed" in problem for problem in shop.problems(order)), shop.problems(order)


def test_a_restore_recovers_two_parcels(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2, "TEA": 1})
    backup = shop.back_up()
    shop.ship(order, lines={1: 1}, tracking="A1")
    shop.settle()
    shop.ship(order, tracking="A2")
    shop.settle()
    shop.restore(backup)
    shop.settle()
    assert (shop.shipped(order), len(shop.fake.reports(order)), shop.problems()) == ({"CUP": 2, "TEA": 1}, 2, [])


@woo
@any_storage
def test_a_completion_that_a_restored_shop_has_lost_is_listed(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    backup = deepcopy(shop.fake.orders[int(order)])
    shop.advance(3600)
    shop.ship(order)
    shop.settle()
    shop.advance(3600)
    shop.settle()
    shop.fake.orders[int(order)], shop.fake.notes[int(order)] = backup, []
    for _ in range(3):
        shop.advance(90_000)
        shop.settle()
    assert any("reopened in the shop" in problem for problem in shop.problems(order))


@woo
@any_storage
def test_a_reused_id_with_the_same_address_is_not_cancelled(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.advance(600)
    other = shop.fake.checkout({"TEA": 1})
    shop.fake.orders[int(order)] = shop.fake.orders.pop(int(other)) | {"id": int(order)}
    shop.settle()
    assert shop.unshipped(order) == {"CUP": 2}


def test_a_refund_holds_a_replacement(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.ship(order)
    shop.settle()
    shop.execute(CreateReturn, order, lines={1: 1}, approve=True)
    shop.execute(ReceiveReturn, order, number=1, restock=True)
    shop.execute(SettleReturn, order, number=1, resolution="replace")
    shop.settle()
    shop.fake.refund(order, {"CUP": 1})
    shop.settle()
    assert any("payment review" in problem.replace("_", " ") for problem in shop.problems()), shop.problems()


@woo
@any_storage
def test_a_refund_without_lines_before_the_parcel_leaves(connect):
    shop = connect(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.fake.refund(order, amount=1990)
    shop.ship(order)
    shop.settle()
    assert shop.problems(order)


@woo
def test_problems_quote_no_personal_data(connect):
    shop = connect(settings=STAFF)
    changes = [
        {"customer_note": ["Private Name"]},
        {"billing": "Private Name"},
        {"shipping": "Private Name"},
    ]
    for change in changes:
        shop.fake.orders[int(shop.fake.checkout({"CUP": 1}))].update(change)
    for value in ("Private Name \ufffd", "Private Name \x00", "Private Name " * 500):
        line = shop.fake.orders[int(shop.fake.checkout({"CUP": 1}))]["line_items"][0]
        line["meta_data"] = [{"id": 1, "key": "Text", "value": value, "display_key": "Text", "display_value": value}]
    shop.settle()
    assert shop.problems()
    assert not any("Private" in problem for problem in shop.problems())


@any_storage
def test_a_parcel_that_left_after_its_cancellation_is_reported_once_it_counts_as_paid(connect):
    shop = connect(settings=STAFF, publish_stock=True)
    order = shop.order({"CUP": 2})
    shop.execute(CancelOrder, order)
    shop.settle()
    shop.execute(ShipParcel, order, parcel=1, tracking="DHL1", lines={1: 2})
    shop.execute(CollectPayment, order, how="elsewhere", note="paid in the shop")
    shop.settle()
    assert shop.fake.reports(order) == [("DHL1", {"CUP": 2})]


def test_the_advice_resolves_an_order_that_was_shipped_in_the_shop_before_it_was_read(connect):
    shop = connect(publish_stock=True)
    shop.advance(5)
    order = shop.fake.checkout({"CUP": 2})
    shop.fake.ship(order, "DHL1")
    shop.settle()
    [item] = shop.items(order)
    assert item.command.startswith("orderwright shops shipped")
    shop.follow_advice(order, true={Condition.PARCEL_LEFT})
    shop.settle()
    assert (shop.problems(), shop.shipped(order), shop.fake.available("CUP")) == ([], {"CUP": 2}, 18)


@shopify
def test_a_connection_leaves_the_orders_of_another_location_alone(connect):
    shop = connect(settings=STAFF, location="61")
    shop.fake.locations[62] = "Store"
    order, entry = shop.order({"CUP": 2}), shop.fake.settings()
    both = {"main": entry | {"location": "61"}, "store": entry | {"location": "62", "id_prefix": "s-"}}
    values = {**REQUIRED_SETTINGS, **shop.values, "database_url": shop.url, "shops": both}
    with Runtime(Settings.model_validate(values)) as runtime, shops.leases(runtime).hold("store") as lease:
        entries = list(shops.connector(runtime, "store", sleep=shop.fake.advance).sync(lease, since=shop.start))
    assert ([entry.detail for entry in entries], shop.problems(order)) == (["imported through the shop main"], [])
