"""Test that imports pass on the tax that an export states."""

import pytest

from orderwright.imports import from_shopify, from_woocommerce
from tests.kit.imports.exports import read, sample_rows, shopify_order, shopify_rows, woocommerce_order, write_rows


def taxes(order):
    return order.get("tax_in_total"), order.get("shipping_tax")


@pytest.mark.parametrize(("cell", "expected"), [("8.33", (833, 83)), ("0.00", (0, None)), ("", (None, None))])
def test_a_tax_of_zero_differs_from_an_empty_cell(tmp_path, cell, expected):
    [order] = read(write_rows(tmp_path / "orders.csv", shopify_rows({"Taxes": cell}))).first_orders
    assert taxes(order) == expected


@pytest.mark.parametrize(("item", "shipping", "expected"), [("0.21", "0.32", (53, 32)), ("", "", (None, None))])
def test_the_taxes_of_rows_are_added_up(tmp_path, item, shipping, expected):
    row = sample_rows("amazon.txt")[0] | {"currency": "EUR", "item-tax": item, "shipping-tax": shipping}
    [order] = read(write_rows(tmp_path / "orders.txt", [row], delimiter="\t")).first_orders
    assert taxes(order) == expected


def test_shipping_includes_the_tax_that_the_lines_leave():
    assert taxes(from_shopify(shopify_order()).order) == (1666, 166)


def test_the_tax_of_a_negative_fee_reduces_the_stated_tax():
    item = {"sku": "CUP", "quantity": 1, "total": "20.00", "total_tax": "2.00"}
    fee = {"name": "Voucher", "total": "-5.00", "total_tax": "-0.50"}
    order = woocommerce_order(
        line_items=[item], fee_lines=[fee], shipping_total="0.00", total_tax="1.50", total="16.50"
    )
    assert from_woocommerce(order).order["tax_in_total"] == 150
