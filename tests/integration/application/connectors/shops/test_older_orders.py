"""Test the open orders that a connected shop has from before the start date."""

from datetime import timedelta

import pytest

from orderwright.application.connectors.shops.older_orders import IGNORE, IMPORT, decide
from orderwright.application.connectors.shops.orders import ShopOrders
from orderwright.application.pipeline.bundles.models import BundleComponent
from orderwright.commands import AdjustStock, CountStock
from orderwright.domain.errors import CommandRefused
from tests.kit.shop.connected import STAFF


def connect_later(shop):
    shop.advance(7200)
    return shop.sync(since=shop.fake.now - timedelta(hours=1))


def choose(shop, orders, decision):
    return decide(shop.connector.store, "main", orders, decision, actor="staff")


def test_paid_older_orders_are_listed_once_until_staff_import_or_ignore_them(connect):
    shop = connect(start=False, settings=STAFF)
    imported, ignored, shipped = orders = [shop.fake.checkout({"CUP": 2}) for _ in range(3)]
    unpaid = shop.fake.checkout({"TEA": 1}, paid=False)
    assert sorted(entry.action for entry in connect_later(shop)) == ["older", "older", "older", "skip"]
    shop.advance(90_000)
    shop.settle()
    for order in orders:
        [item] = shop.items(order)
        assert "is paid and open, but older than the start date" in item.problem
        assert [action.command for action in item.actions] == [
            f"orderwright shops import main {order}",
            f"orderwright shops ignore main {order}",
        ]
    with pytest.raises(CommandRefused, match="is not listed as older"):
        choose(shop, [imported, unpaid], IMPORT)

    choose(shop, [imported], IMPORT)
    shop.fake.ship(shipped)
    shop.settle()
    assert choose(shop, None, IGNORE) == [ignored]
    shop.fake.change_address(ignored, "Torstraße 2")
    shop.sync(since=shop.start)
    assert (shop.unshipped(imported), shop.id(ignored), shop.id(shipped), shop.problems()) == ({"CUP": 2}, "", "", [])
    with pytest.raises(CommandRefused, match="is already imported"):
        choose(shop, [imported], IGNORE)

    choose(shop, [ignored], IMPORT)
    shop.settle()
    assert shop.unshipped(ignored) == {"CUP": 2}


def test_an_older_order_is_imported_when_it_is_paid_but_not_when_its_hold_ends(connect_in_memory):
    shop = connect_in_memory(start=False, settings=STAFF)
    transfer, held = shop.fake.checkout({"CUP": 1}, paid=False), shop.fake.checkout({"CUP": 1})
    shop.fake.hold(held)
    connect_later(shop)
    assert shop.problems() == []
    shop.advance(60)
    shop.fake.pay(transfer)
    shop.fake.hold(held, held=False)
    shop.advance(3600)
    shop.settle()
    assert (shop.unshipped(transfer), shop.problems(transfer), shop.id(held)) == ({"CUP": 1}, [], "")
    assert len(shop.problems(held)) == 1


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_listed_order_that_is_paid_later_still_needs_a_decision(connect_in_memory):
    shop = connect_in_memory(start=False, settings=STAFF, include_unpaid=True)
    order = shop.fake.checkout({"CUP": 1}, paid=False)
    connect_later(shop)
    shop.advance(60)
    shop.fake.pay(order)  # perhaps on delivery, after staff have shipped it by hand
    shop.settle()
    assert (shop.id(order), len(shop.problems(order))) == ("", 1)


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_a_decision_survives_a_read_that_began_before_it(connect):
    shop = connect(start=False)
    order = shop.fake.checkout({"CUP": 1})
    connect_later(shop)
    shop.fake.change_address(order, "Torstraße 2")

    def decide_during_read(request):
        if f"include={order}" in request.target:
            shop.fake.fault = lambda _request: ""
            choose(shop, [order], IGNORE)
        return ""

    shop.fake.fault = decide_during_read
    shop.sync()
    assert (shop.id(order), shop.problems()) == ("", [])


def open_with_older_order(connect, **options):
    """Connect a shop whose product JUG gets its opening stock from the shop, with an older order for two of ten units."""
    shop = connect(start=False, settings=STAFF, follow_stock=True, publish_stock=True)
    shop.fake.add_product("JUG", stock=10)
    order = shop.fake.checkout({"JUG": 2}, **options)
    connect_later(shop)
    wait(shop)
    assert jugs(shop) == (10, 8)
    return shop, order


def wait(shop):
    for _ in range(4):
        shop.advance(400)
        shop.settle()


def jugs(shop):
    """Return the units on hand here, and those that the shop offers."""
    levels = shop.connector.stock.saleable.stock_of(["JUG"])["JUG"].levels
    return sum(level.on_hand for level in levels.values()), shop.fake.available("JUG")


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_an_older_order_that_is_paid_and_collected_after_the_connection_is_sold(connect_in_memory):
    shop, order = open_with_older_order(connect_in_memory, paid=False, method="cheque")
    shop.fake.choose_pickup(order)
    shop.fake.set_status(order, "completed")
    wait(shop)
    assert (shop.shipped(order), jugs(shop), shop.problems()) == ({"JUG": 2}, (8, 8), [])


def test_completing_an_older_order_takes_its_units_out_of_the_opening_stock(connect_in_memory):
    shop, order = open_with_older_order(connect_in_memory)
    shop.fake.ship(order)
    wait(shop)
    shop.sync(since=shop.start + timedelta(hours=1))
    assert (shop.id(order), jugs(shop), shop.problems()) == ("", (8, 8), [])


def count(shop, warehouse, sku, quantity):
    """Record a count, and wait until the connector has read the listed orders again."""
    shop.advance(60)
    shop.pipeline.client.execute(CountStock(warehouse, sku, quantity, confirm=True))
    shop.advance(3600)
    wait(shop)


@pytest.mark.parametrize("counted", [8, 10])
def test_a_count_before_the_completion_of_an_older_order_must_be_repeated(connect_in_memory, counted):
    shop, order = open_with_older_order(connect_in_memory)
    count(shop, "north", "JUG", counted)
    shop.fake.ship(order)
    for _ in range(2):
        shop.advance(3600)
        wait(shop)
        assert jugs(shop) == (counted - 2, counted - 2)
        assert [item.key for item in shop.items()] == ["count-north+JUG"]
    count(shop, "north", "JUG", 8)
    assert (shop.id(order), jugs(shop), shop.problems()) == ("", (8, 8), [])


@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("sku", ["CUP", "SET"])
def test_an_older_order_that_is_paid_at_its_completion_waits_only_for_the_count(connect, sku):
    shop = connect(start=False, settings=STAFF, follow_stock=True, publish_stock=True, include_unpaid=True)
    shop.pipeline.client.set_bundle(
        "SET", [BundleComponent(sku=part, quantity=1, price_weight=1) for part in ("CUP", "TEA")]
    )
    shop.fake.add_product("SET", stock=20)
    order = shop.fake.checkout({sku: 2}, method="cod")
    connect_later(shop)
    count(shop, "MAIN", "CUP", 20)
    shop.fake.ship(order)
    for _ in range(2):
        shop.advance(3600)
        shop.settle()
        assert (shop.id(order), shop.fake.available("CUP")) == ("", 18)
    count(shop, "MAIN", "CUP", 18)
    assert (shop.fake.available("CUP"), shop.problems()) == (18, [])


@pytest.mark.parametrize("warehouses", [["MAIN"], ["MAIN", "SOUTH"]])
def test_without_follow_stock_completing_an_older_order_books_and_asks_nothing(connect, warehouses):
    settings = STAFF | {"warehouses": [{"id": name} for name in warehouses]}
    shop = connect(start=False, settings=settings, publish_stock=True)
    order = shop.fake.checkout({"CUP": 2})
    connect_later(shop)
    for warehouse in warehouses:
        count(shop, warehouse, "CUP", 20)
    shop.fake.ship(order)
    wait(shop)
    assert (shop.fake.available("CUP"), shop.problems()) == (20 * len(warehouses), [])


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_completing_an_older_order_leaves_the_stock_that_staff_have_recorded(connect_in_memory):
    shop = connect_in_memory(start=False, settings=STAFF, follow_stock=True, publish_stock=True)
    order = shop.fake.checkout({"CUP": 2})
    connect_later(shop)
    shop.fake.ship(order)
    wait(shop)
    assert (shop.fake.available("CUP"), shop.problems()) == (20, [])


@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize("first_status", ["completed", "pending"])
def test_an_older_order_is_deducted_once_whatever_its_first_status(connect_in_memory, first_status):
    shop = connect_in_memory(start=False, settings=STAFF, follow_stock=True, publish_stock=True)
    shop.fake.add_product("JUG", stock=10)
    order = shop.fake.checkout({"JUG": 2}, paid=False)
    shop.fake.set_status(order, first_status)
    connect_later(shop)
    wait(shop)
    for status in ("completed", "processing", "completed"):
        shop.fake.set_status(order, status)
        wait(shop)
        if status == "processing":
            assert "count these products if you import it" in shop.problems(order)[0]
    assert jugs(shop) == (8, 8)


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_partial_shipment_of_an_older_order_stays_off_sale_until_a_count(connect):
    shop, order = open_with_older_order(connect)
    shop.fake.ship_part(order, {"JUG": 1}, "DHL1")
    wait(shop)
    assert shop.fake.available("JUG") == 8
    assert "Record a stock count" in shop.problems(order)[0]
    shop.pipeline.client.execute(CountStock("MAIN", "JUG", 9))
    shop.advance(3600)
    wait(shop)
    assert jugs(shop) == (9, 8)
    assert "older than the start date" in shop.problems(order)[0]


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_an_older_order_that_cannot_be_imported_is_deducted_only_by_staff(connect):
    shop, order = open_with_older_order(connect, street="")
    choose(shop, [order], IMPORT)
    wait(shop)
    [item] = shop.items(order)
    assert "deduct its stock" in item.action
    shop.fake.ship(order)
    wait(shop)
    shop.pipeline.client.execute(AdjustStock("MAIN", "JUG", -2, reason="shipped by hand"))
    wait(shop)
    assert jugs(shop) == (8, 8)


def prepare_older_order(connect, units, **options):
    """Return an unconnected shop with ten jugs and ten mugs, and an order in it. SET is a bundle of one jug."""
    shop = connect(start=False, settings=STAFF, follow_stock=True, publish_stock=True)
    for sku in sorted({"JUG", "MUG", *units}):
        shop.fake.add_product(sku, stock=10)
    if "SET" in units:
        shop.pipeline.client.set_bundle("SET", [BundleComponent(sku="JUG", quantity=1)])
    return shop, shop.fake.checkout(units, **options)


@pytest.mark.parametrize(("sku", "quantity"), [("JUG", 1), ("JUG", 4), ("MUG", 3)])
def test_an_older_order_that_is_edited_and_completed_between_two_reads_needs_a_count(connect_in_memory, sku, quantity):
    shop, order = prepare_older_order(connect_in_memory, {"JUG": 2})
    connect_later(shop)
    wait(shop)
    shop.fake.set_quantity(order, sku, quantity)
    shop.fake.ship(order)
    for _ in range(2):
        shop.advance(3600)
        wait(shop)
        assert shop.fake.available(sku) <= 10 - quantity
        assert ["Record a stock count" in problem for problem in shop.problems()] == [True]
    count(shop, "north", sku, 10 - quantity)
    assert (shop.fake.available(sku), shop.problems()) == (10 - quantity, [])


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_an_older_order_deducts_a_product_that_it_also_has_in_a_bundle(connect):
    shop, order = prepare_older_order(connect, {"JUG": 2, "SET": 1})
    connect_later(shop)
    wait(shop)
    opening_stock, _ = jugs(shop)
    shop.fake.ship(order)
    wait(shop)
    assert jugs(shop) == (opening_stock - 3, opening_stock - 3)


@pytest.mark.parametrize("platform", ["woocommerce"])
@pytest.mark.parametrize(("method", "follow_stock"), [("cod", True), ("cod", False), ("bacs", False)])
def test_a_payment_date_from_the_completion_imports_no_older_order(connect_in_memory, method, follow_stock):
    shop = connect_in_memory(start=False, settings=STAFF, follow_stock=follow_stock, publish_stock=True)
    order = shop.fake.checkout({"CUP": 2}, method=method, paid=method == "cod")
    connect_later(shop)
    wait(shop)
    shop.fake.set_status(order, "completed")
    wait(shop)
    assert (shop.id(order), shop.fake.available("CUP"), shop.problems()) == ("", 20, [])


@pytest.mark.parametrize("platform", ["woocommerce"])
def test_a_failed_read_does_not_import_an_older_order_that_awaits_a_count(connect_in_memory, monkeypatch):
    shop, order = prepare_older_order(connect_in_memory, {"JUG": 2, "MUG": 1}, paid=False)
    shop.fake.set_status(order, "pending")
    connect_later(shop)
    wait(shop)
    count(shop, "north", "MUG", 0)  # too few to deduct, so the order is listed
    shop.fake.set_status(order, "completed")
    wait(shop)
    shop.advance(3600)
    with monkeypatch.context() as failure:
        failure.setattr(ShopOrders, "apply", lambda *_: 1 / 0)
        shop.sync()
    wait(shop)
    assert (shop.id(order), jugs(shop)) == ("", (8, 8))
    assert "Record a stock count" in shop.problems(order)[0]
