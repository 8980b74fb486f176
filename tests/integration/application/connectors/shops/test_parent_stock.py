"""With `follow_stock`, a WooCommerce variation that uses its parent's stock is that product."""

import json
from pathlib import Path

import pytest

from orderwright import commands as c
from orderwright.models import BundleComponent
from tests.kit.servers import woocommerce
from tests.kit.shop.connected import STAFF
from tests.kit.shop.stock_history import follow, levels, on_hand

pytestmark = pytest.mark.parametrize("platform", ["woocommerce"])
FOLLOW = {"settings": STAFF, "follow_stock": True, "publish_stock": True}
ROASTER = Path(woocommerce.__file__).with_name("woocommerce_recordings") / "roaster_products"


@pytest.fixture
def shirts(connect_in_memory):
    """Return a shop whose 18 shirts are counted in the parent product."""
    shop = connect_in_memory(**FOLLOW, send_refunds=True)
    shop.fake.add_product("SHIRT", stock=18)
    shop.fake.add_variant("SHIRT-M", stock=None)
    return shop


def texts(shop, order):
    return dict(shop.runtime.storage.key_store().decrypt_person(shop.view(order).placed.person).line_texts)


def recorded(name):
    return json.loads((ROASTER / f"{name}.json").read_text(encoding="utf-8"))


def place(shop, name):
    """Place a recorded order again, now."""
    order = recorded(name) | shop.fake._date("created")
    order |= {"meta_data": [], "date_paid": None, "date_completed_gmt": None}
    for line in order["line_items"]:
        line["meta_data"] = [entry for entry in line["meta_data"] if entry["key"] != "_reduced_stock"]
    shop.fake.orders[order["id"]] = order
    shop.fake.set_status(order["id"], "processing")
    follow(shop)
    return str(order["id"])


def test_the_recorded_grinds_a_bundle_and_a_replacement_take_the_stock_of_the_parent(connect):
    shop = connect(**FOLLOW, start=False, shipping_methods={"PostNL pakket": "standard"})
    catalog = recorded("products") + recorded("variations")
    shop.fake.products = {item["id"]: item | {"manage_stock": item["manage_stock"] is True} for item in catalog}
    shop.pipeline.client.set_bundle(
        "PROEF-3", [BundleComponent(sku=sku, quantity=1, price_weight=1) for sku in ("DECAF", "HB-250")]
    )
    shop.sync(since=shop.start)
    box, decaf = place(shop, "tasting-box"), place(shop, "decaf")
    assert texts(shop, decaf) == {1: "Maling: Bonen", 2: "Maling: Espresso"}
    for order, bags in ((box, 1), (decaf, 2)):
        shop.ship(order, tracking=f"T{order}")
        assert shop.shipped(order) == {"HB-250": 1, "DECAF": bags}
    shop.settle()
    shop.execute(c.ResolveParcel, decaf, lines={2: 2}, problem="damaged", resolution="replace")
    shop.work()
    follow(shop)
    assert (levels(shop, "DECAF").available(), shop.fake.products[16]["stock_quantity"], shop.problems()) == (9, 9, [])


def test_two_variations_in_one_order_keep_their_options(shirts):
    shirts.fake.add_variant("SHIRT-L", stock=None)
    order = shirts.order({"SHIRT-M": 2, "SHIRT-L": 1})
    assert (shirts.unshipped(order), texts(shirts, order)) == ({"SHIRT": 3}, {1: "Size: M", 2: "Size: L"})
    shirts.ship(order, tracking="T1")
    follow(shirts)
    assert (shirts.fake.reports(order), on_hand(shirts, "SHIRT")) == ([("T1", {"SHIRT-M": 2, "SHIRT-L": 1})], [15])


def test_a_cancelled_unit_returns_to_the_stock_of_its_parent(shirts):
    order = shirts.order({"SHIRT-M": 2, "CUP": 2})
    shirts.execute(c.CancelOrder, order, lines={1: 1, 2: 1}, reason="customer")
    shirts.settle()
    shirts.ship(order)
    shirts.settle()
    follow(shirts)
    assert (shirts.fake.available("SHIRT-M"), shirts.fake.available("CUP")) == (17, 19)
    assert (on_hand(shirts, "CUP"), shirts.fake.state(order), shirts.problems()) == ([19], "completed", [])
    assert not shirts.view(order).returns.by_number


@pytest.mark.parametrize("restock", [True, False])
def test_a_returned_unit_returns_to_the_stock_of_its_parent_unless_it_is_written_off(shirts, restock):
    order = shirts.order({"SHIRT-M": 2, "CUP": 2})
    shirts.ship(order)
    shirts.settle()
    shirts.execute(c.CreateReturn, order, lines={1: 1, 2: 1})
    shirts.execute(c.ReceiveReturn, order, number=1, restock=restock, resolution="refund")
    shirts.settle()
    follow(shirts)
    assert (shirts.fake.available("SHIRT-M"), shirts.fake.available("CUP")) == (16 + restock, 18 + restock)
    assert (on_hand(shirts, "CUP"), shirts.fake.ledger[int(order)], shirts.problems()) == ([18 + restock], [1995], [])
    assert list(shirts.view(order).returns.by_number) == [1]


@pytest.mark.parametrize("is_read", [True, False])
def test_an_open_order_counts_once_if_its_variation_gets_its_own_stock(shirts, is_read):
    follow(shirts)
    earlier = (shirts.order if is_read else shirts.fake.checkout)({"SHIRT-M": 2})
    shirts.fake.type_stock("SHIRT-M", 5)
    shirts.fake.type_stock("SHIRT", 11)
    shirts.advance(90_000)
    follow(shirts)
    for order in (earlier, shirts.order({"SHIRT-M": 1})):
        shirts.ship(order, tracking=f"T{order}")
    follow(shirts)
    assert (on_hand(shirts, "SHIRT", "SHIRT-M"), shirts.fake.available("SHIRT-M")) == ([11, 4], 4)
    assert shirts.problems() == []


def test_an_open_order_counts_once_if_its_variation_loses_its_own_stock(shirts):
    shirts.fake.add_variant("SHIRT-L", stock=5)
    earlier = shirts.order({"SHIRT-L": 2})
    shirts.fake.type_stock("SHIRT-L", None)
    shirts.fake.type_stock("SHIRT", 21)
    shirts.advance(90_000)
    follow(shirts)
    for order in (earlier, shirts.order({"SHIRT-L": 1})):
        shirts.ship(order, tracking=f"T{order}")
    follow(shirts)
    assert (on_hand(shirts, "SHIRT"), shirts.fake.available("SHIRT"), shirts.problems()) == ([20], 20, [])
    assert not levels(shirts, "SHIRT-L").is_tracked


def test_units_that_are_cancelled_under_the_sku_of_a_variation_need_a_count_of_the_parent(connect):
    shop = connect(**FOLLOW)
    shop.fake.add_variant("SHIRT-M", stock=None)
    order = shop.order({"SHIRT-M": 3})
    shop.fake.type_stock("SHIRT", 17)
    shop.execute(c.CancelOrder, order, lines={1: 2})
    follow(shop)
    assert "stock_check" not in {item.kind for item in shop.items()}
    shop.ship(order, tracking="T1")
    follow(shop)
    [item] = [item for item in shop.items() if item.kind == "stock_check"]
    assert "2 x SHIRT-M" in item.problem
    shop.pipeline.client.execute(c.CountStock(item.actions[0].warehouse, "SHIRT", 19))
    follow(shop)
    assert (on_hand(shop, "SHIRT", "SHIRT-M"), shop.fake.available("SHIRT")) == ([19, 0], 19)
    assert "stock_check" not in {item.kind for item in shop.items()}


def test_a_variation_keeps_its_sku_until_follow_stock_is_turned_on(connect):
    shop = connect(settings=STAFF, publish_stock=True)
    shop.fake.add_product("SHIRT", stock=18)
    shop.fake.add_variant("SHIRT-M", stock=None)
    shop.pipeline.receive_stock("SHIRT-M", 18)
    order = shop.order({"SHIRT-M": 2})
    assert (shop.unshipped(order), texts(shop, order), on_hand(shop, "SHIRT")) == ({"SHIRT-M": 2}, {}, [0])

    shop.open(shop.values, shop.options | {"follow_stock": True})
    [problem] = {entry.detail for entry in follow(shop) if entry.action == "problem"}
    assert "does not offer the 16 x SHIRT-M" in problem
    shop.ship(order, tracking="T1")
    shop.pipeline.client.execute(c.CountStock(shop.settings.warehouses[0].id, "SHIRT-M", 0, confirm=True))
    follow(shop)
    assert (on_hand(shop, "SHIRT", "SHIRT-M"), shop.fake.available("SHIRT"), shop.problems()) == ([16, 0], 16, [])


def test_a_variation_that_is_a_bundle_ships_its_components(connect):
    shop = connect(**FOLLOW)
    shop.pipeline.client.set_bundle("SHIRT-M", [BundleComponent(sku="CUP", quantity=2)])
    shop.fake.add_product("SHIRT", stock=18)
    shop.fake.add_variant("SHIRT-M", stock=None)
    follow(shop)
    order = shop.order({"SHIRT-M": 1})
    shop.ship(order, tracking="T1")
    follow(shop)
    assert (shop.shipped(order), on_hand(shop, "CUP", "SHIRT"), shop.problems()) == ({"CUP": 2}, [18, 17], [])
