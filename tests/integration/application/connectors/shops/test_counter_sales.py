"""Test that what a shop sells or takes back at its counter changes the stock exactly once."""

from datetime import timedelta

import pytest

from orderwright.application.connectors.shops.older_orders import confirm_restock
from orderwright.application.pipeline.bundles.models import BundleComponent
from orderwright.commands import AdjustStock, CountStock
from orderwright.domain.errors import CommandRefused
from tests.kit.shop.connected import STAFF

only_shopify = pytest.mark.parametrize("platform", ["shopify"])


def open_shop(connect, **options):
    shop = connect(publish_stock=True, **options)
    shop.advance(600)
    shop.sql("ALTER TABLE events ALTER recorded_at SET DEFAULT public.clock_timestamp()")  # the clock of `advance`
    return shop


def on_sale(shop, sku="CUP"):
    """Return what the shop offers after the connector has read every order again."""
    shop.advance(10)
    shop.sync(since=shop.start)
    return shop.fake.available(sku)


def count(shop, quantity, **arguments):
    shop.pipeline.client.execute(CountStock("MAIN", "CUP", quantity, **arguments))


@pytest.mark.parametrize("platform", ["shopify", pytest.param("woocommerce", marks=pytest.mark.night)])
def test_a_sale_is_deducted_once_across_a_restart_and_a_restore(connect):
    shop = open_shop(connect)
    before = shop.back_up()
    shop.fake.sell_at_counter({"CUP": 5})
    assert [entry.detail for entry in shop.preview() if entry.action == "stock"] == ["5 x CUP sold at the counter"]
    assert on_sale(shop) == 15
    after = shop.back_up()  # and restart
    assert on_sale(shop) == 15
    for backup in (before, after):
        shop.restore(backup)
        assert on_sale(shop) == 15
    assert shop.problems() == []


def test_a_return_adds_only_the_units_that_were_restocked(connect):
    shop = open_shop(connect)
    order = shop.fake.sell_at_counter({"CUP": 5})
    shop.fake.return_at_counter(order, {"CUP": 1})  # before the sale was read
    assert on_sale(shop) == 16
    shop.fake.refund(order, amount=100)
    shop.fake.return_at_counter(order, {"CUP": 1}, restock=False)
    assert on_sale(shop) == 16
    shop.fake.return_at_counter(order, {"CUP": 2})
    assert on_sale(shop) == on_sale(shop) == 18
    assert shop.problems() == []


@only_shopify
@pytest.mark.parametrize("is_entered_late", [False, True])
def test_a_count_covers_the_sales_before_it_but_not_a_later_return(connect, is_entered_late):
    shop = open_shop(connect)
    order = shop.fake.sell_at_counter({"CUP": 5})
    shop.advance(60)
    counted_at = shop.fake.now - timedelta(seconds=30)
    if is_entered_late:
        shop.sync()
    count(shop, 15, at=counted_at)
    assert on_sale(shop) == 15
    shop.fake.return_at_counter(order, {"CUP": 1})
    assert on_sale(shop) == 16


@only_shopify
def test_a_sale_that_staff_may_have_written_off_is_listed_until_they_count(connect):
    shop = open_shop(connect)
    shop.fake.sell_at_counter({"CUP": 5})
    shop.advance(60)
    shop.pipeline.client.execute(AdjustStock("MAIN", "CUP", -5, reason="sold in the store"))
    assert on_sale(shop) == 10  # neither reading can oversell
    assert [item.key for item in shop.items()] == ["count-MAIN+CUP"]
    count(shop, 15)
    assert on_sale(shop) == 15
    assert shop.problems() == []


@only_shopify
def test_sales_before_the_connection_or_the_first_stock_are_not_deducted(connect):
    shop = open_shop(connect, start=False)
    shop.fake.sell_at_counter({"CUP": 5})
    assert on_sale(shop) == 20
    shop.fake.add_product("JUG", stock=9)
    shop.advance(10)
    shop.fake.sell_at_counter({"JUG": 2})
    shop.advance(10)
    shop.pipeline.receive_stock("JUG", 7)
    assert on_sale(shop, "JUG") == 7


@only_shopify
@pytest.mark.night
def test_a_sold_bundle_is_deducted_as_its_components_without_disturbing_a_parcel(connect):
    shop = open_shop(connect, settings=STAFF)
    parts = [
        BundleComponent(sku="CUP", quantity=2, price_weight=1),
        BundleComponent(sku="TEA", quantity=1, price_weight=1),
    ]
    shop.pipeline.client.set_bundle("SET", parts)
    shop.fake.add_product("SET", stock=5)
    shop.order({"CUP": 1})
    shop.fake.sell_at_counter({"SET": 2})
    assert (on_sale(shop), on_sale(shop, "TEA")) == (15, 18)
    assert shop.items() == []


@only_shopify
@pytest.mark.night
def test_a_sale_beyond_the_recorded_stock_is_listed(connect):
    shop = open_shop(connect)
    shop.fake.variants["CUP"].on_hand = 30
    order = shop.fake.sell_at_counter({"CUP": 25})
    assert on_sale(shop) == 0
    assert "stock count" in shop.problems(order)[0]


@only_shopify
def test_goods_that_the_customer_carries_out_are_deducted_and_the_rest_ships(connect):
    shop = open_shop(connect)
    order = shop.fake.sell_at_counter({"CUP": 5}, to_ship={"TEA": 1})
    shop.settle()
    assert [units for _, units in shop.fake.reports(order)] == [{"TEA": 1}]
    assert (on_sale(shop), on_sale(shop, "TEA")) == (15, 19)
    assert shop.problems() == []


def test_a_restock_of_an_order_that_was_never_imported_is_listed_until_staff_count(connect):
    shop = open_shop(connect, start=False)
    order = shop.fake.checkout({"CUP": 2})
    shop.fake.ship(order)
    assert on_sale(shop) == 20
    shop.fake.refund(order, {"CUP": 1})
    shop.advance(60)
    shop.sync()
    assert "1 x CUP restocked" in shop.problems(order)[0]
    count(shop, 21)
    assert on_sale(shop) == 21
    assert shop.problems() == []


def test_each_return_of_an_order_that_was_never_imported_is_restocked_once_staff_confirm_it(connect):
    shop = open_shop(connect, start=False)
    order = shop.fake.checkout({"CUP": 3})
    shop.fake.ship(order)
    assert on_sale(shop) == 20
    for quantity, expected in ((2, 22), (1, 23)):
        shop.fake.refund(order, {"CUP": quantity})
        assert on_sale(shop) == expected - quantity
        [item] = shop.items(order)
        assert f"has {quantity} x CUP restocked after a return" in item.problem
        assert item.command == f"orderwright shops restock main {order}"
        confirm_restock(shop.connector.store, "main", order, actor="staff")
        assert (on_sale(shop), shop.problems()) == (expected, [])
    with pytest.raises(CommandRefused, match="no return that awaits a restock"):
        confirm_restock(shop.connector.store, "main", order, actor="staff")


def test_the_return_of_an_order_that_was_never_imported_needs_no_step_if_restocks_are_trusted(connect):
    shop = open_shop(connect, start=False, follow_stock=True)
    order = shop.fake.checkout({"CUP": 2})
    shop.fake.ship(order)
    shop.fake.refund(order, {"CUP": 1})  # the opening stock includes this unit
    assert on_sale(shop) == 20
    shop.fake.refund(order, {"CUP": 1})
    assert (on_sale(shop), on_sale(shop), shop.problems()) == (21, 21, [])


@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.night
def test_a_cancelled_sale_is_listed_until_it_is_restored(connect):
    shop = open_shop(connect)
    order = shop.fake.sell_at_counter({"CUP": 5})
    shop.fake.set_status(order, "cancelled")
    assert on_sale(shop) == 15
    assert "5 x CUP restocked" in shop.problems(order)[0]
    shop.fake.set_status(order, "completed")
    assert on_sale(shop) == 15
    assert shop.problems() == []


@only_shopify
@pytest.mark.night
def test_a_cancelled_fulfillment_puts_the_units_back(connect):
    shop = open_shop(connect)
    order = shop.fake.sell_at_counter({"CUP": 5})
    assert on_sale(shop) == 15
    shop.fake.cancel_fulfillment(order)
    shop.fake.refund(order, {"CUP": 5})
    assert on_sale(shop) == 20


@only_shopify
@pytest.mark.night
def test_a_setting_names_the_counters_warehouse_if_several_have_the_sku(connect):
    shop = open_shop(connect, settings={"warehouses": [{"id": "MAIN"}, {"id": "STORE"}]})
    shop.pipeline.receive_stock("CUP", 10, warehouse="STORE")
    shop.advance(600)
    order = shop.fake.sell_at_counter({"CUP": 5})
    assert on_sale(shop) == 25
    assert shop.problems(order)[0].endswith("Ask an administrator to choose one for the counter")
    shop.open(shop.values, shop.options | {"counter_warehouse": "GONE"})
    assert on_sale(shop) == 25
    assert "the counter's warehouse does not exist" in shop.problems(order)[0]
    for warehouse in ("STORE", "MAIN"):  # a changed setting does not deduct the sale again
        shop.open(shop.values, shop.options | {"counter_warehouse": warehouse})
        assert on_sale(shop) == 25
        assert shop.problems() == []
