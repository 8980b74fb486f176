"""Test converting one order from a shop platform's export format to an order submission."""

from datetime import UTC

import pytest

from orderwright import CommandRefused, Refusal
from orderwright.application.connectors.imports.addresses import shipping_address
from orderwright.application.connectors.imports.value_parsers import parse_date
from orderwright.application.pipeline.amounts import parse_spreadsheet_amount
from orderwright.imports import from_amazon, from_shopify, from_shopify_csv, from_woocommerce
from tests.kit.imports.exports import money, sample_rows, shopify_order, shopify_rows, woocommerce_order


@pytest.mark.parametrize(
    ("columns", "keys", "reason"),
    [
        ({"Payment Method": "Bogus Gateway"}, {"test": True}, "test"),
        ({"Cancelled at": "2026-01-01"}, {"cancelled_at": "2026-01-01"}, "cancelled"),
        ({"Financial Status": "refunded"}, {"financial_status": "refunded"}, "refunded"),
        ({"Refunded Amount": "1.00"}, {"financial_status": "partially_refunded"}, "partially_refunded"),
        ({"Financial Status": "Pending"}, {"financial_status": "pending"}, "unpaid"),
        ({"Financial Status": "new"}, {"financial_status": "new"}, "other_status"),
        ({"Fulfillment Status": "fulfilled"}, {"fulfillment_status": "fulfilled"}, "fulfilled"),
        ({"Fulfillment Status": "partial"}, {"fulfillment_status": "partial"}, "partially_fulfilled"),
        (
            {"Lineitem fulfillment status": "fulfilled"},
            {"line_items": [{"fulfillment_status": "partial"}]},
            "partially_fulfilled",
        ),
    ],
)
def test_shopify_csv_and_json_skip_the_same_orders(columns, keys, reason):
    for result in (from_shopify_csv(shopify_rows(columns)), from_shopify(shopify_order(**keys))):
        assert (result.order, result.skipped) == (None, reason)


def test_a_fulfilled_gift_card_does_not_stop_the_other_lines():
    changes = {
        "Fulfillment Status": "partial",
        "Lineitem fulfillment status": "fulfilled",
        "Lineitem requires shipping": "FALSE",
    }
    assert [line.get("digital") for line in from_shopify_csv(shopify_rows(changes)).order["lines"]] == [True, None]


def test_shopify_json_is_settled_in_the_currency_that_the_customer_paid():
    order = from_shopify({"order": shopify_order()}).order
    assert (order["currency"], order["settled"]) == ("EUR", [{"by": "Shopify", "amount": 9990}])
    assert [(line["amount"], line["tax"]) for line in order["lines"]] == [(4500, 750)] * 2


def test_units_removed_by_an_edit_do_not_ship():
    order = shopify_order(**money("current_total_price", 16.2))
    order["line_items"][0]["current_quantity"] = 0
    order["refunds"] = [{"refund_line_items": [{"line_item_id": 11, "quantity": 1}]}]
    assert [(line["quantity"], line["amount"]) for line in from_shopify(order).order["lines"]] == [(1, 2250)]


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"Total": "58.28"}, {"tax": 833}),
        ({"Total": "49.96"}, {"fees": [{"name": "Rounding", "amount": 1}]}),
        ({"Total": "49.94"}, {"discount": 1}),
        ({"Total": "45.00", "Discount Amount": "9.95"}, {"shipping": 0}),
        ({"Total": "46.95", "Subtotal": "42.00", "Discount Amount": "8.00"}, {"discount": 300}),
        ({"Total": "52.95", "Duties": "3.00"}, {"fees": [{"name": "Duties", "amount": 300}]}),
    ],
)
def test_the_total_decides_how_amounts_combine(changes, expected):
    order = from_shopify_csv(shopify_rows(changes)).order
    assert {k: order[k] for k in ("tax", "fees", "discount", "shipping") if k in order} == {"shipping": 495} | expected


def test_duties_are_paid_whether_shopify_adds_them_or_includes_them_in_the_prices():
    added = from_shopify_csv(shopify_rows({"Total": "52.95", "Duties": "3.00"})).order
    included = from_shopify(shopify_order(duties_included=True)).order
    ordinary = from_shopify(shopify_order()).order
    assert [order.get("duties_paid") for order in (added, included, ordinary)] == [True, True, None]


def test_a_tip_row_becomes_a_fee():
    rows = shopify_rows({"Total": "74.95"})
    tip = {"Lineitem name": "Tip", "Lineitem sku": "", "Lineitem requires shipping": "false", "Lineitem discount": ""}
    assert from_shopify_csv([*rows, rows[1] | tip]).order["fees"] == [{"name": "Tip", "amount": 2500}]


def test_a_missing_row_is_not_mistaken_for_added_tax():
    with pytest.raises(Refusal, match="subtotal: is GBP 45.00"):
        from_shopify_csv(shopify_rows({"Taxes": "25.00"})[:1])


def test_local_pickup_becomes_store_pickup():
    shopify = shopify_order(shipping_address=None, shipping_lines=[{"title": "Leeds"}], **money("total_price", 45))
    woocommerce = woocommerce_order(shipping_lines=[{"method_id": "local_pickup:3"}])
    assert from_shopify(shopify).order["service"] == "pick-up"
    assert from_woocommerce(woocommerce, sku_from_name=True).order["service"] == "pick-up"
    assert "service" not in from_shopify_csv(shopify_rows({"Shipping Method": "DPD Pickup point"})).order


def test_a_missing_sku_suggests_the_option():
    with pytest.raises(Refusal, match="--sku-from-name"):
        from_woocommerce(woocommerce_order())


def test_long_product_names_give_distinct_skus():
    rows = [row | {"Lineitem sku": "", "Lineitem name": "x" * 70 + str(n)} for n, row in enumerate(shopify_rows())]
    assert len({line["sku"] for line in from_shopify_csv(rows, sku_from_name=True).order["lines"]}) == 2


def test_a_negative_woocommerce_fee_is_a_discount():
    order = woocommerce_order(fee_lines=[{"total": "-4.00", "total_tax": "-0.30"}], total_tax="1.05", total="25.05")
    assert from_woocommerce(order, sku_from_name=True).order["discount"] == 430


@pytest.mark.parametrize("key", ["gift_cards", "pw_gift_cards_redeemed"])
def test_redeemed_woocommerce_gift_cards_count_toward_the_total(key):
    order = woocommerce_order(total="5.35", **{key: [{"amount": 20}, {"amount": "4"}]})
    assert from_woocommerce(order, sku_from_name=True).order["settled"] == [{"by": "WooCommerce", "amount": 2935}]


def test_a_woocommerce_shop_without_decimals_rounds_to_whole_units():
    line = {"sku": "A", "quantity": 1, "total": "79", "total_tax": "20"}
    order = woocommerce_order(currency="SEK", line_items=[line] * 3, shipping_total="0", total_tax="60", total="298")
    assert from_woocommerce(order).order["fees"] == [{"name": "Rounding", "amount": 100}]
    with pytest.raises(Refusal, match="difference"):
        from_woocommerce(order | {"total": "298.00"})


@pytest.mark.parametrize(
    ("key", "value", "language"),
    [
        ("wpml_language", "fr", "fr"),
        ("wpml_language", "pt-br", "pt-br"),
        ("trp_language", "de_DE_formal", "de_DE"),
        ("weglot_language", "it", "it"),
        ("wpml_language", "French", None),
        ("wpml_language", ["fr"], None),
        ("gift_language", "fr", None),
    ],
)
def test_a_woocommerce_order_has_the_language_that_a_translation_plugin_stored(key, value, language):
    order = woocommerce_order(meta_data=[{"key": key, "value": value}])
    assert from_woocommerce(order, sku_from_name=True).order.get("language") == language


def test_a_woocommerce_suborder_is_rejected():
    with pytest.raises(Refusal, match="parent_id"):
        from_woocommerce(woocommerce_order(parent_id=726), sku_from_name=True)


def test_an_amazon_report_may_have_item_names_and_no_tax_columns():
    row = {k.replace("product-", "item-"): v for k, v in sample_rows("amazon.txt")[0].items() if "tax" not in k}
    assert from_amazon([row | {"currency": "GBP"}]).order["lines"][0]["name"] == row["item-name"]


@pytest.mark.parametrize("city", ["", "--"])
def test_a_japanese_address_without_a_city_uses_the_prefecture(city):
    assert shipping_address({"city": city, "region": "東京都", "country": "JP"})["city"] == "東京都"


def test_including_unpaid_orders_does_not_include_failed_checkouts():
    cash, options = woocommerce_order(payment_method="cod"), {"sku_from_name": True, "include_unpaid": True}
    assert from_woocommerce(cash).skipped == "unpaid"
    assert from_woocommerce(cash, **options).order
    assert from_woocommerce(woocommerce_order(status="failed"), **options).order is None


@pytest.mark.parametrize(("currency", "total"), [("USD", 328 + 30 - 29), ("MXN", 328 + 30 - 29), ("EUR", 328 - 29)])
def test_amazon_tax_depends_on_the_currency_and_repeated_rows_count_once(currency, total):
    changes = {"currency": currency, "item-tax": "0.10", "shipping-tax": "0.20", "item-promotion-discount": "-0.29"}
    assert from_amazon([sample_rows("amazon.txt")[0] | changes] * 2).order["total"] == total


@pytest.mark.parametrize("text", ["1234.5", "1,234.50", "1.234,50 €", "EUR 1'234.50", "1\xa0234,5", "1234.4999999"])
def test_local_number_formats(text):
    assert parse_spreadsheet_amount(text, "EUR", "price") == 123450


@pytest.mark.parametrize("text", ["1,234", "1.234", "1.2E+3", "12.05.2026", "10%", "£5.00", "$5", "NaN", "9" * 30])
def test_doubtful_amounts_are_rejected(text):
    with pytest.raises(CommandRefused):
        parse_spreadsheet_amount(text, "EUR", "price")


def test_ambiguous_dates_are_not_guessed():
    assert parse_date("01/02/2026", UTC) is None
    assert parse_date("01/02/2026 1:05 PM", UTC, "%d/%m/%Y").isoformat() == "2026-02-01T13:05:00+00:00"
    assert parse_date("01/02/2026 13:05", UTC, "%d/%m/%Y %H:%M:%S").month == 2
    assert parse_date("03/14/2026", UTC, "%d/%m/%Y") is None


@pytest.mark.parametrize(
    ("method", "service"),
    [("Abholung im Laden", "pick-up"), ("Abholung im Paketshop", None), ("Local pickup point", None)],
)
def test_delivery_to_a_carriers_pickup_point_is_not_store_pickup(method, service):
    assert from_shopify_csv(shopify_rows({"Shipping Method": method})).order.get("service") == service


@pytest.mark.parametrize(("status", "skipped"), [("", None), ("Delivered to Buyer", "fulfilled")])
def test_amazon_orders_that_have_shipped_are_skipped(status, skipped):
    assert from_amazon([sample_rows("amazon.txt")[0] | {"shipment-status": status}]).skipped == skipped


def test_an_amazon_promotion_may_have_its_own_row_and_cover_the_whole_price():
    row = sample_rows("amazon.txt")[0] | {"currency": "EUR", "item-tax": "0.21", "item-promotion-discount": "-1.00"}
    empty = dict.fromkeys(("quantity-purchased", "item-price", "item-tax", "shipping-price"), "")
    assert from_amazon([row, row | empty | {"item-promotion-discount": "-0.29"}]).order["total"] == 199


def test_woocommerces_legacy_api_is_named_as_the_cause():
    with pytest.raises(Refusal, match="legacy API"):
        from_woocommerce(woocommerce_order(shipping_total=None, total_shipping="10.00"))


def test_rows_may_differ_in_unicode_normalization():
    first, second = shopify_rows({"Shipping City": "K\u00f6ln"})
    assert from_shopify_csv([first, second | {"Shipping City": "Ko\u0308ln"}]).order


@pytest.mark.parametrize(
    ("country", "code", "expected"),
    [("Deutschland", "1067", ["DE", "01067"]), ("USA", "501.0", ["US", "00501"]), ("Autriche", "1010", ["AT", "1010"])],
)
def test_countries_and_postal_codes_are_restored(country, code, expected):
    assert list(shipping_address({"country": country, "postal_code": code}).values()) == expected
