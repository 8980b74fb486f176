"""A connected shop's settings change while its orders are open."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.domain.errors import Misconfigured, OrderwrightError
from tests.kit.shop.connected import STAFF
from tests.kit.shop.stock_history import follow, on_hand

woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])


@pytest.fixture
def shop(connect):
    return connect(settings=STAFF, follow_stock=True, publish_stock=True)


@pytest.fixture
def other(shop):
    with closing(type(shop.fake)()) as fake:
        yield fake


def restart(shop, **options):
    shop.open(shop.values, shop.options | options)


def reconnect(shop, name, **options):
    shop.runtime.shop_store().forget(shop.name)
    shop.name = name
    restart(shop, **options)
    shop.sync(since=shop.fake.now)


def order_count(shop):
    return len(shop.sql("SELECT FROM events WHERE type = 'OrderPlaced'"))


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize("name", ["main", "renamed"])
def test_a_new_connection_catches_up_on_the_unshipped_orders_of_the_old_one(shop, name):
    waiting, cancelled, refunded, shipped = (shop.order({"CUP": 1}) for _ in range(4))
    order_ids = [shop.view(order).order_id for order in (waiting, cancelled, refunded)]
    shop.ship(shipped, tracking="T1")
    shop.fake.cancel(cancelled)
    shop.fake.refund(refunded, {"CUP": 1})
    shop.advance(3600)
    reconnect(shop, name)
    follow(shop)

    views = [shop.runtime.handler().load_order(order_id).view for order_id in order_ids]
    assert [view.has_unshipped_goods() and not view.order.holds for view in views] == [True, False, False]
    assert (order_count(shop), len(shop.fake.reports(shipped)), on_hand(shop, "CUP")) == (4, 1, [19])


def test_the_url_of_another_shop_changes_nothing_until_it_is_changed_back(shop, other):
    waiting, shipped = shop.order({"CUP": 1}), shop.order({"CUP": 1})
    follow(shop)
    shop.ship(shipped, tracking="T1")
    other.advance(300)
    other.add_product("CUP", stock=30)
    other.add_product("TEA", stock=3)
    assert [other.checkout({"CUP": 2}) for _ in range(3)][:2] == [waiting, shipped]
    restart(shop, url=other.url)
    for attempt in (shop.sync, shop.preview, shop.sync):
        with pytest.raises(Misconfigured):
            attempt()
    assert shop.fake.url in shop.runtime.shop_store().health()[0].error

    restart(shop, url=shop.fake.url)
    follow(shop)
    assert (order_count(shop), on_hand(shop, "CUP", "TEA"), other.available("CUP")) == (2, [19, 20], 24)
    assert (len(shop.fake.reports(shipped)), other.reports(shipped), shop.problems()) == (1, [], [])


def test_the_same_shop_at_a_new_url_needs_no_person(shop, other):
    order = shop.order()
    other.respond = shop.fake.respond
    shop.fake.url = other.url
    restart(shop, url=other.url)
    shop.ship(order, tracking="T1")
    shop.settle()
    assert (shop.fake.state(order), shop.problems()) == ("completed", [])


def test_another_shop_under_a_new_name_leaves_the_old_orders_alone(shop, other):
    old = [shop.view(shop.order()).order_id for _ in range(2)]
    shop.fake = other
    shop.advance(4000)
    other.add_product("CUP", stock=20)
    other.add_product("TEA", stock=20)
    reconnect(shop, "other", id_prefix="b-")
    assert shop.id(shop.order({"CUP": 1})).startswith("b-")
    views = [shop.runtime.handler().load_order(order_id).view for order_id in old]
    assert ([view.process.shop.last_read.shop for view in views], shop.problems()) == (["main", "main"], [])


@pytest.mark.further_cases_at_night
@pytest.mark.parametrize(
    "changed",
    [{"id_prefix": "x-"}, {"follow_stock": False}, {"publish_stock": False}, {"counter_warehouse": "MAIN"}],
    ids=lambda changed: next(iter(changed)),
)
def test_connectors_with_different_options_import_report_and_book_once(shop, changed):
    original = shop.options
    orders = [shop.order({"CUP": 1})]
    for options in (original | changed, original):
        shop.open(shop.values, options)
        shop.ship(orders[-1], tracking=f"T{len(orders)}")
        orders.append(shop.order({"CUP": 1}))
        shop.sync(since=shop.start)
        follow(shop)
    assert ([len(shop.fake.reports(order)) for order in orders], order_count(shop)) == ([1, 1, 0], 3)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), shop.problems()) == ([18], 17, [])


@woocommerce
@pytest.mark.parametrize("change", ["on", "off", "renamed"])
def test_a_refund_that_the_connector_does_not_send_is_listed(connect, change):
    shop = connect(settings=STAFF, send_refunds=change != "on")
    order = shop.order()
    shop.ship(order)
    shop.settle()
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="refund")
    shop.advance(3600)
    if change == "renamed":
        reconnect(shop, "renamed")
    else:
        restart(shop, send_refunds=change == "on")
    shop.settle()
    assert (shop.fake.refund_requests, [item.kind for item in shop.items()]) == ([], ["money_owed"])


@woocommerce
def test_a_renamed_shop_with_the_original_start_date_sends_the_refunds_of_shipped_orders(connect):
    shop = connect(settings=STAFF, send_refunds=True)
    order = shop.order()
    shop.ship(order)
    shop.settle()
    shop.advance(3600)
    reconnect(shop, "renamed")
    shop.sync(since=shop.start)
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="refund")
    shop.settle()
    assert (shop.fake.ledger[int(order)], len(shop.fake.reports(order)), shop.problems()) == ([995], 1, [])


@woocommerce
def test_other_risk_and_mail_services_release_no_hold_and_repeat_no_email(connect):
    shop = connect(settings=STAFF | {"risk_service": "rules", "risk_above": 2000}, emails="orderwright")
    held, shipped = shop.order({"CUP": 5}), shop.order({"CUP": 1})
    shop.ship(shipped)
    shop.settle()
    assert shop.emails()
    for services in ({"risk_service": "none"}, {"mail_service": "none"}, {}):
        shop.open(STAFF | services | {"data_dir": shop.values["data_dir"]}, shop.options)
        shop.settle()
        assert (bool(shop.view(held).order.holds), shop.emails()) == (True, [])


@pytest.mark.parametrize("platform", ["shopify"])
def test_another_location_holds_open_orders_until_it_is_changed_back(connect):
    shop = connect(settings=STAFF, location="61", follow_stock=True, publish_stock=True)
    shop.fake.locations[62] = "Store"
    order = shop.order({"CUP": 2})
    follow(shop)
    for location, is_held in (("62", True), ("61", False)):
        restart(shop, location=location)
        shop.sync(since=shop.start)
        follow(shop)
        assert (bool(shop.view(order).order.holds), shop.unshipped(order)) == (is_held, {"CUP": 2})
        assert on_hand(shop, "CUP", "TEA") == [20, 20]


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_location_changes_without_a_hold_after_its_orders_have_shipped(connect):
    shop = connect(settings=STAFF, location="61", follow_stock=True)
    shop.fake.locations[62] = "Store"
    order = shop.order({"CUP": 2})
    shop.ship(order, tracking="T1")
    follow(shop)
    restart(shop, location="62")
    shop.sync(since=shop.start)
    follow(shop)
    shop.pipeline.client.execute(c.CountStock("MAIN", "CUP", 17))
    follow(shop)
    assert (on_hand(shop, "CUP"), len(shop.fake.reports(order)), shop.problems(order)) == ([17], 1, [])


@woocommerce
def test_wrong_credentials_only_delay_a_report(shop):
    order = shop.order()
    shop.ship(order, tracking="T1")
    original = shop.options
    restart(shop, key="ck_other", secret="cs_other")
    with pytest.raises(OrderwrightError):
        shop.sync()
    shop.open(shop.values, original)
    follow(shop)
    assert (len(shop.fake.reports(order)), shop.problems()) == (1, [])
