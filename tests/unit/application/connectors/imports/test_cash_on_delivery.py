"""Test that imports recognize cash on delivery, and state its amount only if the export shows it."""

import pytest

from orderwright.imports import from_shopify, from_shopify_csv, from_woocommerce
from tests.kit.imports.exports import shopify_order, shopify_rows, woocommerce_order

OPTIONS = {"sku_from_name": True, "include_unpaid": True}
COD = "Cash on Delivery (COD)"


@pytest.mark.parametrize(
    ("status", "gateways", "is_collected"),
    [
        ("pending", [COD], True),
        ("pending", ["cash_on_delivery"], True),
        ("pending", ["Nachnahme"], True),
        ("pending", ["Bank Deposit"], False),
        ("pending", ["QR code"], False),
        ("pending", [], False),
        ("partially_paid", ["gift_card", COD], False),
        ("paid", [COD], False),
    ],
)
def test_only_an_unpaid_order_with_that_payment_method_is_collected(status, gateways, is_collected):
    order = from_shopify(shopify_order(financial_status=status, payment_gateway_names=gateways), **OPTIONS).order
    assert order.get("cash_on_delivery") == (order["total"] if is_collected else None)


def test_a_partly_paid_order_collects_its_balance():
    changes = {"Financial Status": "partially_paid", "Payment Method": f"Gift card + {COD}"}
    converted = from_shopify_csv(shopify_rows(changes | {"Outstanding Balance": "1.50"}), **OPTIONS)
    assert converted.order["cash_on_delivery"] == 150


def test_a_balance_that_may_be_in_the_shops_currency_is_not_collected():
    exported = shopify_order(financial_status="partially_paid", payment_gateway_names=[COD], total_outstanding="1.50")
    order = from_shopify(exported | {"currency": "USD", "presentment_currency": "GBP"}, **OPTIONS).order
    assert "cash_on_delivery" not in order


def test_a_redeemed_gift_card_is_not_collected():
    total = from_woocommerce(woocommerce_order(), **OPTIONS).order["total"]
    rest = f"{(total - 500) / 100:.2f}"
    exported = woocommerce_order(payment_method="cod", total=rest, gift_cards=[{"amount": "5.00"}])
    assert from_woocommerce(exported, **OPTIONS).order["cash_on_delivery"] == total - 500
