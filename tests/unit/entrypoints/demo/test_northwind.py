"""Northwind sample orders convert to valid submissions with exact amounts."""

from decimal import ROUND_HALF_UP, Decimal
from importlib.resources import files

import orjson

from orderwright.application.pipeline.submission import parse_order
from orderwright.entrypoints.demo import northwind, scenario
from tests.kit.demand import demand


def test_every_recorded_order_passes_the_schema() -> None:
    orders = [parse_order(orjson.dumps(order)) for order in northwind.submissions()]
    assert len(orders) == len({order.order_id for order in orders}) == 830
    assert sum(len(order.lines) for order in orders) == 2_155
    assert len({order.ship_to.country for order in orders}) == 21
    assert len({order.customer_id for order in orders}) == 89
    assert {order.currency for order in orders} == {"USD"}


def test_first_order_matches_the_source_data() -> None:
    order = next(northwind.submissions())
    assert order["order_id"] == "NW-10248"
    assert [(line["sku"], line["quantity"], line["amount"]) for line in order["lines"]] == [
        ("NW-11", 12, 16_800),
        ("NW-42", 10, 9_800),
        ("NW-72", 5, 17_400),
    ]
    assert (order["shipping"], order["total"]) == (3_238, 47_238)
    assert "region" not in order["ship_to"]


def test_a_discounted_line_is_rounded_half_up_to_the_cent() -> None:
    order = next(order for order in northwind.submissions() if order["order_id"] == "NW-10264")
    line = next(line for line in order["lines"] if line["sku"] == "NW-41")
    assert Decimal("7.70") * 25 * Decimal("0.85") == Decimal("163.625")
    assert line["amount"] == 16_363


def test_grand_total_matches_the_source_data() -> None:
    source = (files("orderwright.entrypoints.demo") / "data" / "northwind" / "orders.jsonl").read_bytes().splitlines()
    expected = Decimal(0)
    for order in map(orjson.loads, source):
        prices = [Decimal(x["unit_price"]) * x["quantity"] * (1 - Decimal(x["discount"])) for x in order["lines"]]
        rounded = [price.quantize(Decimal("0.01"), ROUND_HALF_UP) for price in prices]
        expected += sum(rounded, Decimal(order["freight"]))
    assert Decimal(sum(order["total"] for order in northwind.submissions())) == expected * 100


def test_names_keep_their_accents() -> None:
    assert any(order["ship_to"]["city"] == "Münster" for order in northwind.submissions())


def test_every_ordered_sku_is_a_product() -> None:
    products = (files("orderwright.entrypoints.demo") / "data/northwind/products.jsonl").read_bytes().splitlines()
    skus = {f"NW-{orjson.loads(product)['product_id']}" for product in products}
    ordered = demand(northwind.submissions())
    assert len(skus) == 77
    assert ordered.keys() <= skus
    assert ordered.total() == 51_317


def test_the_demo_stocks_the_components_of_a_bundle_that_is_ordered() -> None:
    orders = list(northwind.submissions())
    stocked = {sku for _, sku in scenario.first_delivery(orders)}
    for bundle, components in scenario.BUNDLES.items():
        assert demand(orders)[bundle]
        assert bundle not in stocked
        assert stocked >= components.keys()


def test_each_warehouse_has_stock_for_all_edits_that_no_order_can_take() -> None:
    orders = list(northwind.submissions())
    needed = sum(order["lines"][0]["quantity"] for index, order in enumerate(orders) if scenario.edit_action(index))
    delivery = scenario.first_delivery(orders)
    assert scenario.EDIT_SKU not in demand(orders)
    assert all(delivery[warehouse, scenario.EDIT_SKU] >= needed for warehouse in scenario.WAREHOUSES)
