"""With `follow_stock`, the connector knows a product by the shop's ID, whatever staff do to its SKU."""

import pytest

from orderwright.application.back_office.shipping.pick_list import pick_list_entry
from orderwright.application.pipeline.ports.shop_store import ShopProductRow
from orderwright.domain.id_encoding import encode_id
from orderwright.entrypoints.bootstrap import shops
from orderwright.entrypoints.cli import parcels
from tests.kit.shop.connected import STAFF
from tests.kit.shop.stock_history import follow, on_hand

woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])
FOLLOW = {"settings": STAFF, "follow_stock": True, "publish_stock": True}


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(**FOLLOW)


def add(shop, name, *, shown, stock):
    """Add a product with the SKU `shown`, and return the suffix of its generated SKU."""
    shop.fake.add_product(name, stock=stock)
    shop.fake.set_sku(name, shown)
    return f"~{shop.fake.product_id(name)}"


def test_stock_orders_and_returns_follow_a_renamed_sku(shop):
    earlier = shop.order({"CUP": 2})
    shop.fake.set_sku("CUP", "MUG")
    later = shop.order({"CUP": 1})
    shop.advance(90_000)
    assert follow(shop) == []
    assert (shop.unshipped(earlier), shop.unshipped(later)) == ({"CUP": 2}, {"CUP": 1})
    shop.ship(earlier, tracking="T1")
    shop.settle()
    shop.advance(60)
    shop.fake.refund(earlier, {"CUP": 1})
    follow(shop)
    assert (on_hand(shop, "CUP", "MUG"), shop.fake.available("CUP"), shop.problems()) == ([19, 0], 18, [])


def test_swapped_skus_keep_their_own_stock(shop):
    shop.order({"CUP": 5})
    shop.fake.set_sku("CUP", "TEA")
    shop.fake.set_sku("TEA", "CUP")
    order = shop.order({"TEA": 1})
    assert (follow(shop), shop.unshipped(order)) == ([], {"TEA": 1})
    assert (on_hand(shop, "CUP", "TEA"), shop.fake.available("CUP"), shop.fake.available("TEA")) == ([20, 20], 15, 19)


@pytest.mark.parametrize("platform", ["shopify"])
@pytest.mark.parametrize(("is_swapped", "sku"), [(True, "TEA~unknown"), (False, "CUP")])
def test_the_line_of_a_deleted_variant_never_takes_the_stock_of_another_product(connect, is_swapped, sku):
    shop = connect(**FOLLOW)
    if is_swapped:
        shop.fake.set_sku("CUP", "TEA")
        shop.fake.set_sku("TEA", "CUP")
        follow(shop)
    order = shop.order({"CUP": 2}, paid=False)
    shop.fake.variants["CUP"].status = "DELETED"
    shop.fake.pay(order)
    follow(shop)
    assert (shop.unshipped(order), bool(shop.problems(order))) == ({sku: 2}, is_swapped)


def test_a_product_without_a_sku_ships_in_one_parcel_and_keeps_its_stock_when_it_gets_one(shop):
    sku = "main" + add(shop, "JUG", shown="", stock=6)
    first = shop.order({"JUG": 1, "CUP": 1})
    shop.fake.set_sku("JUG", "JUG")
    second = shop.order({"JUG": 2, "CUP": 1})
    follow(shop)
    for order, jugs in ((first, 1), (second, 2)):
        shop.ship(order, tracking=f"T{order}")
        assert shop.shipped(order) == {sku: jugs, "CUP": 1}
    follow(shop)
    assert (on_hand(shop, sku, "JUG"), shop.fake.available("JUG"), shop.problems()) == ([3, 0], 3, [])


@pytest.mark.parametrize("gets_sku", [False, True])
def test_an_order_that_was_refused_for_a_missing_sku_becomes_one_parcel(connect, gets_sku):
    shop = connect(settings=STAFF)
    sku = "main" + add(shop, "JUG", shown="", stock=6)
    order = shop.order({"JUG": 1, "CUP": 1})
    assert "sku is missing" in shop.problems(order)[0]
    shop.open(shop.values, shop.options | {"follow_stock": True})
    if gets_sku:
        sku = "JUG"
        shop.fake.set_sku("JUG", sku)
        shop.connector.store.wake_problems("main")
    shop.sync(stock=False) if gets_sku else shop.sync()
    shop.work()
    shop.ship(order, tracking="T1")
    assert (shop.shipped(order), on_hand(shop, sku)) == ({sku: 1, "CUP": 1}, [5])


@woocommerce
def test_variations_with_the_sku_of_their_parent_are_separate_products(shop):
    for size, stock in (("SHIRT-S", 3), ("SHIRT-M", 7)):
        shop.fake.add_variant(size, stock=stock)
        shop.fake.set_sku(size, "")
    small, medium = (f"main~{shop.fake.product_id(size)}" for size in ("SHIRT-S", "SHIRT-M"))
    order = shop.order({"SHIRT-S": 1, "SHIRT-M": 2})
    shop.ship(order, tracking="T1")
    assert (shop.shipped(order), on_hand(shop, small, medium)) == ({small: 1, medium: 2}, [2, 5])


@pytest.mark.parametrize("is_deleted", [False, True])
@pytest.mark.parametrize("figure", [0, 17, 20])
def test_a_new_id_inherits_the_stock_and_the_orders_of_a_vanished_product(shop, figure, is_deleted):
    shipped, cancelled = shop.order({"CUP": 2}), shop.order({"CUP": 1})
    shop.fake.recreate_product("CUP", old_name="OLD", stock=figure, is_deleted=is_deleted)
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), shop.problems()) == ([20], 17, [])
    shop.fake.cancel(cancelled)
    for order in (shipped, shop.order({"CUP": 2})):
        shop.ship(order, tracking=f"T{order}")
        assert shop.shipped(order) == {"CUP": 2}
    assert "problem" not in {entry.action for entry in follow(shop) + follow(shop)}
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), shop.fake.state(shipped)) == ([16], 16, "completed")


def test_another_quantity_of_a_new_id_needs_a_count(connect):
    shop = connect(**FOLLOW)
    shop.fake.recreate_product("CUP", old_name="OLD", stock=4)
    order = shop.fake.checkout({"CUP": 1})
    shop.sync(stock=False)
    follow(shop)
    assert (shop.unshipped(order), on_hand(shop, "CUP"), shop.fake.available("CUP")) == ({"CUP": 1}, [20], 3)
    assert [item.kind for item in shop.items()] == ["stock_check"]


@pytest.mark.parametrize("platform", ["shopify"])
def test_a_copied_quantity_that_includes_only_some_open_orders_needs_a_count(shop):
    shop.order({"CUP": 4})
    shop.fake.recreate_product("CUP", old_name="FIRST", stock=20)
    follow(shop)
    shop.order({"CUP": 3})
    shop.fake.recreate_product("CUP", old_name="SECOND", stock=shop.fake.stock_figure("CUP"))
    assert shop.fake.available("CUP") == 16
    [problem] = [entry.detail for entry in follow(shop) if entry.action == "problem"]
    assert "3 x CUP more than expected" in problem
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP")) == ([20], 13)


@woocommerce
def test_staff_add_the_returned_units_of_a_deleted_product_to_its_successor(shop):
    order = shop.order({"CUP": 2})
    shop.ship(order, tracking="T1")
    shop.settle()
    shop.fake.recreate_product("CUP", old_name="OLD", stock=18, is_deleted=True)
    follow(shop)
    shop.fake.refund(order, {"CUP": 1})
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP")) == ([18], 18)
    shop.fake.type_stock("CUP", 19)
    follow(shop)
    assert (on_hand(shop, "CUP"), shop.fake.available("CUP"), shop.problems()) == ([19], 19, [])


@pytest.mark.parametrize("shown", ["CUP", ""])
def test_a_replaced_product_that_comes_back_has_its_own_stock(shop, shown):
    earlier = shop.order({"CUP": 2})
    shop.fake.recreate_product("CUP", old_name="OLD", stock=18)
    follow(shop)
    shop.fake.restore_product("OLD")
    shop.fake.set_sku("OLD", shown)
    shop.fake.type_stock("OLD", 5)
    follow(shop)
    sku = f"CUP~{shop.fake.product_id('OLD')}"
    assert shop.unshipped(shop.order({"OLD": 1, "CUP": 3})) == {sku: 1, "CUP": 3}
    assert (shop.unshipped(earlier), on_hand(shop, "CUP", sku), shop.problems()) == ({"CUP": 2}, [20, 5], [])


def test_a_replaced_product_gets_its_stock_back_once_its_successor_is_gone(shop):
    shop.fake.recreate_product("CUP", old_name="OLD", stock=20)
    follow(shop)
    shop.fake.delete_product("CUP")
    shop.fake.restore_product("OLD")
    assert (follow(shop), shop.unshipped(shop.order({"OLD": 1})), on_hand(shop, "CUP")) == ([], {"CUP": 1}, [20])


def test_a_new_product_with_the_former_sku_of_a_listed_one_has_its_own_stock(shop):
    shop.fake.set_sku("CUP", "MUG")
    sku = "CUP" + add(shop, "BOWL", shown="CUP", stock=4)
    follow(shop)
    assert on_hand(shop, "CUP", sku) == [20, 4]


@pytest.mark.parametrize("platform", ["shopify"])
def test_products_that_share_a_sku_separate_when_one_gets_its_own(shop):
    add(shop, "COPY", shown="CUP", stock=4)
    assert follow(shop) == []
    shop.fake.set_sku("COPY", "BOWL")
    follow(shop)
    assert on_hand(shop, "CUP", "BOWL") == [20, 4]


@pytest.mark.parametrize("platform", ["shopify"])
def test_products_also_separate_if_one_was_a_draft_when_the_other_got_its_own_sku(shop):
    add(shop, "COPY", shown="CUP", stock=4)
    follow(shop)
    shop.fake.variants["CUP"].status = "DRAFT"
    shop.fake.set_sku("COPY", "BOWL")
    follow(shop)
    shop.fake.variants["CUP"].status = "ACTIVE"
    follow(shop)
    assert shop.unshipped(shop.order({"COPY": 1})) == {"BOWL": 1}
    assert on_hand(shop, "CUP", "BOWL") == [20, 4]


def test_shops_share_only_the_stock_of_products_that_show_the_same_sku(shop):
    shop.pipeline.receive_stock("JUG", 9)
    shop.connector.store.save_products([ShopProductRow("outlet", "1", "JUG", "PITCHER")])
    add(shop, "PITCHER", shown="PITCHER", stock=9)
    other = "JUG" + add(shop, "VASE", shown="JUG", stock=2)
    follow(shop)
    assert on_hand(shop, "JUG", "PITCHER", other) == [9, 0, 2]


def test_an_existing_connection_learns_its_products_without_booking(connect):
    shop = connect(**FOLLOW)
    order = shop.order()
    shop.sql("DELETE FROM shop_products")
    head = shop.runtime.storage.store().head()
    assert shop.preview() == []
    assert shop.sql("SELECT sku FROM shop_products") == []
    assert (follow(shop), shop.runtime.storage.store().head()) == ([], head)
    shop.fake.set_sku("CUP", "MUG")
    assert (follow(shop), shop.problems(order)) == ([], [])
    assert shop.runtime.storage.tables().product_catalog.names([encode_id("CUP")])["CUP"].endswith(" (MUG)")
    assert any("CUP (MUG in the shop)" in str(finding) for finding in shops.check(shop.runtime, "main"))
    assert shop.connector.store.forget("main")
    assert shop.sql("SELECT sku FROM shop_products") == []


def test_an_order_that_an_earlier_release_read_without_its_product_adds_no_stock(connect):
    shop = connect(**FOLLOW)
    sku = "main" + add(shop, "JUG", shown="", stock=6)
    order = shop.fake.sell_at_counter({"JUG": 3})
    shop.advance(60)
    follow(shop)
    shop.sql("UPDATE shop_deductions SET units = '{}'")  # earlier releases omitted a product without a SKU
    shop.advance(60)
    shop.fake.return_at_counter(order, {"JUG": 1})
    follow(shop)
    follow(shop)
    assert (on_hand(shop, sku), shop.fake.available("JUG"), shop.problems()) == ([4], 4, [])


@woocommerce
def test_a_private_product_ships_and_a_draft_has_no_stock(shop):
    for sku, status in (("JUG", "private"), ("VASE", "draft")):
        shop.fake.products[shop.fake.add_product(sku, stock=5)]["status"] = status
    order = shop.order({"JUG": 1})
    shop.ship(order, tracking="T1")
    assert on_hand(shop, "JUG", "VASE") == [4, 0]


def test_the_pick_list_of_the_cli_names_a_product_without_a_sku(shop):
    sku = "main" + add(shop, "JUG", shown="", stock=5)
    follow(shop)
    order = shop.order({"JUG": 1, "CUP": 2})
    entry = pick_list_entry(shop.view(order), 1, shop.runtime.storage.key_store())
    name = entry.goods[0][2]
    assert name
    assert parcels._row(entry, for_table=True)["goods"] == f"1 x {sku} ({name}), 2 x CUP"
    assert parcels._row(entry, for_table=False)["goods"][0] == {"line": 1, "sku": sku, "name": name, "quantity": 1}
