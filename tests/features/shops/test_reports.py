"""Test that the sales and returns reports show a connected shop's tax and refunds."""

import pytest

from orderwright import commands as c
from orderwright.application.back_office.reports.returns import return_rows
from tests.kit.reports import ALL_DAYS, sales
from tests.kit.shop.connected import STAFF


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(settings=STAFF)


@pytest.fixture
def order(shop):
    order = shop.order({"CUP": 2, "TEA": 1})
    shop.ship(order)
    shop.settle()
    return order


def refund(shop, order, units=None, **options):
    """Refund in the shop, and return the total of its refunds."""
    shop.fake.refund(order, units, **options)
    shop.settle()
    return shop.view(order).process.shop.refunded


def settlements(shop):
    rows = return_rows(shop.memory.store, ALL_DAYS)
    return [(row.action, row.refund * 100) for row in rows if row.action not in {"requested", "restocked"}]


def test_a_sale_and_its_refunds_have_the_tax_that_the_shop_states(shop, order):
    price = refund(shop, order, {"CUP": 1})
    refund(shop, order, amount=100)
    placed = shop.view(order).placed
    method = shop.view(order).process.shop.last_read.payment_method
    assert placed.tax_in_total > 0
    assert sales(shop.memory.store, "type total tax repaid payment_method") == [
        ("shipment", placed.total.amount, placed.tax_in_total, 0, method),
        ("refund", -price, -placed.lines[0].tax // 2, price, method),
        ("refund", -100, None, 100, method),
    ]


def test_a_full_refund_reverses_the_whole_sale(shop, order):
    refund(shop, order, amount=shop.view(order).placed.total.amount)
    sale, reversal = sales(shop.memory.store, "goods shipping tax total")
    assert reversal == tuple(-amount for amount in sale)


def test_a_refund_before_shipping_reduces_no_sales(shop):
    order = shop.order({"CUP": 2, "TEA": 1})
    price = refund(shop, order, {"CUP": 1})
    shop.ship(order)
    rest = shop.view(order).placed.total.amount - price
    assert sales(shop.memory.store, "type total repaid") == [("prepayment_refund", 0, price), ("shipment", rest, 0)]


def test_a_return_that_the_shop_has_refunded_shows_that_refund(shop, order):
    price = refund(shop, order, {"CUP": 1})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="none")
    assert settlements(shop) == [("refunded_in_shop", price)]
    tax = shop.view(order).placed.lines[0].tax // 2
    refund(shop, order, amount=100)
    assert sales(shop.memory.store, "type goods other total repaid")[1:] == [
        ("refund", 0, tax - price, -price, price),
        ("adjustment", tax - price, price - tax, 0, 0),  # the settlement says which goods it was for
        ("refund", 0, -100, -100, 100),
    ]


def test_a_later_refund_adds_a_row_once_it_covers_the_return(shop, order):
    shop.execute(c.CreateReturn, order, lines={1: 2})
    shop.execute(c.ReceiveReturn, order, number=1, restock=True, resolution="none")
    price = shop.view(order).placed.lines[0].amount
    refund(shop, order, amount=100)
    assert settlements(shop) == [("not_compensated", 0)]
    refund(shop, order, amount=price - 100)
    assert settlements(shop) == [("not_compensated", 0), ("refunded_in_shop", price)]
