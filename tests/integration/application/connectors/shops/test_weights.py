"""The weights of a connected shop's products reach its orders."""

import pytest

from orderwright.application.back_office.shipping.address_export import address_row
from orderwright.application.back_office.shipping.label_defaults import LabelDefaults
from orderwright.commands import EditOrder
from orderwright.domain.order.editing import Swap
from tests.kit.servers.woocommerce import WEIGHT_UNIT
from tests.kit.shop.connected import STAFF

woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])


def weights(shop, order):
    return {line.sku: line.weight_g for line in shop.view(order).placed.lines}


def test_each_line_has_the_name_and_the_weight_of_its_units(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    shop.fake.set_weight("CUP", 350)
    shop.fake.add_variant("SHIRT-M", stock=5)  # WooCommerce has its weight only in the parent product
    order = shop.order({"CUP": 2, "SHIRT-M": 3})
    assert weights(shop, order) == {"CUP": 700, "SHIRT-M": 600}
    assert all(line.name for line in shop.view(order).placed.lines)


@woocommerce
@pytest.mark.parametrize(
    ("unit", "weight", "grams"),
    [
        *[("kg", "0.07", 140), ("g", "12.2", 24), ("lbs", "1.5", 1361), ("oz", "4", 227)],
        *[("stone", "1", 0), (None, "1", 0)],
        *[("kg", weight, 0) for weight in ("", "heavy", "-1", "nan", "inf", "900000", None)],
    ],
)
def test_a_weight_is_in_the_shops_unit_and_an_unusable_one_is_unknown(connect_in_memory, unit, weight, grams):
    shop = connect_in_memory(settings=STAFF)
    shop.fake.options[WEIGHT_UNIT] = unit
    if unit is None:
        del shop.fake.options[WEIGHT_UNIT]
    shop.fake.products[shop.fake.add_product("JUG", stock=5)]["weight"] = weight
    assert weights(shop, shop.order({"JUG": 2})) == {"JUG": grams}


def test_an_order_that_was_imported_without_weights_is_no_conflict_later(connect):
    shop = connect(settings=STAFF)
    shop.fake.set_weight("CUP", 0)
    order = shop.order({"CUP": 2})
    shop.fake.set_weight("CUP", 350)
    shop.open(shop.values, shop.options)  # a new process has not cached the product
    shop.sync(since=shop.start)
    assert weights(shop, order) == {"CUP": 0}
    assert shop.problems() == []


@pytest.mark.parametrize("stock", [5, None])
def test_the_label_of_a_swapped_product_has_its_weight_from_the_shop(connect, stock):
    shop = connect(settings=STAFF | {"carrier_service": "manual"}, follow_stock=True)
    shop.fake.add_product("JUG", stock=stock)
    shop.fake.set_weight("JUG", 750)
    shop.open(shop.values, shop.options)
    shop.sync()
    order = shop.order({"CUP": 2, "TEA": 1})
    shop.execute(EditOrder, order, swap=[Swap(line=1, sku="JUG")])
    shop.work()
    defaults = LabelDefaults(shop.settings, shop.connector.store.weights)
    row = address_row(shop.view(order), 1, shop.runtime.storage.key_store(), defaults)
    assert row.weight_g == "1700"
