"""Test that Shopify's GraphQL format converts like its REST format, and that incomplete files are rejected."""

import json
from contextlib import closing, suppress

import pytest
from hypothesis import HealthCheck, given, settings

from orderwright import CommandRefused, Refusal
from orderwright.imports import from_shopify
from tests.kit.imports.exports import DAMAGE, SAMPLES, damaged, read, shopify_order
from tests.kit.paths import ROOT
from tests.kit.servers.shopify import FakeShopify

BULK = [json.loads(line) for line in (SAMPLES / "shopify-bulk.jsonl").read_text(encoding="utf-8").splitlines()]
ORDER = BULK[0] | {"lineItems": {"nodes": BULK[1:]}}


@pytest.fixture
def load(tmp_path):
    def load(*documents):
        (path := tmp_path / "orders.json").write_text("".join(json.dumps(each) + "\n" for each in documents))
        return read(path)

    return load


def test_every_layout_converts_to_the_same_order_as_the_rest_format(load):
    rest = shopify_order()
    rest["shipping_address"]["province_code"] = "ENG"
    expected = load(rest)
    assert from_shopify(ORDER) == from_shopify({"data": {"order": ORDER}}) == from_shopify(rest)
    nested = {"id": "gid://shopify/Metafield/1", "__parentId": BULK[1]["id"]}
    shipping = {"id": "gid://shopify/ShippingLine/1", **ORDER["shippingLine"], "__parentId": ORDER["id"]}
    older = BULK[0] | {"updatedAt": "2026-01-01T00:00:00Z", "test": True}
    for documents in (
        [ORDER],
        [{"data": {"orders": {"nodes": [ORDER]}}}, {"data": {"orders": {"nodes": []}}}],
        [{"data": {"orders": {"edges": [{"node": ORDER}]}}, "extensions": {}}],
        [*BULK, nested, older, BULK[1]],
        [{key: value for key, value in BULK[0].items() if key != "shippingLine"}, shipping, *BULK[1:]],
    ):
        assert load(*documents) == expected


def test_the_documented_query_selects_all_that_is_needed():
    query = (ROOT / "examples/shopify_orders.graphql").read_text(encoding="utf-8")
    with closing(FakeShopify()) as shop:
        shop.add_product("CUP", stock=20)
        edited, returned, held, cancelled = (shop.checkout({"CUP": 3}) for _ in range(4))
        shop.set_quantity(edited, "CUP", 2)
        shop.ship(returned)
        shop.refund(returned, {"CUP": 1})
        shop.hold(held)
        shop.cancel(cancelled)
        edges = shop.execute(query.replace("status:open", ""))["data"]["orders"]["edges"]
    orders = [from_shopify(edge) for edge in edges]
    assert [order.skipped for order in orders] == [None, "fulfilled", "other_status", "cancelled"]
    assert (orders[0].shop_order_id, orders[0].order["total"]) == (edited, 2490)


def test_an_incomplete_file_is_rejected_with_the_cause(load):
    line = {"id": "gid://shopify/LineItem/11", "title": "Oil", "quantity": 2, "__parentId": ORDER["id"]}
    total = {"currentTotalPriceSet": {"shopMoney": {"amount": "49.95"}}}
    for documents, cause in (
        ([{"id": ORDER["id"], "name": "#1"}], "did not select test, cancelledAt, .* shippingLine;"),
        ([BULK[0] | total, line], "select currentTotalPriceSet.presentmentMoney, lineItems.sku, lineItems.name"),
        (BULK[1:], "did not select name"),
        ([{"data": {"orders": {"nodes": [ORDER]}}, "errors": [{"message": "Access denied"}]}], "reports errors"),
    ):
        with pytest.raises(CommandRefused, match=cause):
            load(*documents)
    with pytest.raises(Refusal, match="lineItems: has more pages"):
        from_shopify(ORDER | {"lineItems": ORDER["lineItems"] | {"pageInfo": {"hasNextPage": True}}})
    assert "lineItems.weight" in str(load(*BULK[:2], BULK[2] | {"weight": {"unit": "STONES", "value": "1"}}))
    assert "lists only 1 of 3 units" in str(load(*BULK[:2]))
    assert "lists only 0 of 3 units" in str(load(BULK[0]))


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(damage=DAMAGE)
def test_a_damaged_order_is_rejected_or_keeps_its_total(load, damage):
    with suppress(CommandRefused):
        load(*damaged(BULK, *damage))
    with suppress(Refusal):
        order = from_shopify(damaged(ORDER, *damage)).order
        assert order is None or order["total"] == 9990
