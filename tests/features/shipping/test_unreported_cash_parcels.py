"""Test that the passing of time never counts cash on delivery as received."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.domain.process.accounts.balance import balance
from tests.kit.goods.warehouse import Carrier
from tests.kit.shop.bundles import SHIPPING
from tests.kit.shop.shop import Shop

CUPS = {"sku": "cup", "quantity": 2, "amount": 2000}
TOTAL = 2000 + SHIPPING
CASH = {"payment": None, "settled": [{"by": "Cash on delivery", "amount": TOTAL}], "cash_on_delivery": TOTAL}


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=4)
        yield shop
        assert not shop.dead_letters()


def awaited_later(shop, order_id="o1"):
    """Return the awaited amount and the order's outcome after the time at which a delivery is assumed."""
    shop.advance(days=15)
    view = shop.view(order_id)
    return balance(view).awaited, view.order.closed


def test_the_order_finishes_once_staff_have_recorded_all_of_the_cash(shop):
    shop.order(CUPS, **CASH)
    shop.ship(outcome=None)
    assert awaited_later(shop) == (TOTAL, None)
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=TOTAL - 1))
    assert awaited_later(shop) == (1, None)
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=1))
    shop.advance(hours=1)
    assert shop.view("o1").order.closed == "delivered"
    assert balance(shop.view("o1")).paid == TOTAL


def test_returned_goods_prove_the_delivery(shop):
    shop.order(CUPS, **CASH)
    shop.ship(outcome=None)
    shop.take_back("o1", {1: 1})
    assert awaited_later(shop) == (0, "delivered")


def test_the_cash_of_a_parcel_that_comes_back_late_is_awaited_until_its_replacement_is_reported(shop):
    shop.order(CUPS, **CASH)
    shop.ship(outcome=None)
    shop.advance(days=15)
    reship = c.ResolveParcel("o1", problem="returned", resolution="replace", restock=True)
    replacement = shop.do(reship).effect.replacement_id
    shop.ship(replacement, outcome=None)
    assert awaited_later(shop, replacement) == (0, None)
    assert balance(shop.view("o1")).awaited == TOTAL


def test_a_pickup_awaits_its_cash_until_it_is_collected(shop):
    shop.order(CUPS, service="pick-up", **CASH)
    shop.do(c.MarkReadyForPickup("o1", parcel=1))
    assert awaited_later(shop) == (TOTAL, None)


def test_a_parcel_whose_new_label_is_never_scanned_awaits_the_carriers_report(shop):
    carrier = Carrier(shop, seed=5)
    shop.order(CUPS, **CASH)
    shop.do(c.EditOrder("o1", remove={1: 1}))
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 1}))
    parcel = shop.view("o1").fulfillments[1]
    assert parcel.label_refunds
    assert awaited_later(shop) == (TOTAL - 1000, None)
    carrier.scan(parcel.tracking, "delivered")
    assert awaited_later(shop) == (0, "delivered")


def test_no_parcel_in_a_box_counts_as_delivered_while_one_of_them_awaits_cash(shop):
    shop.order(CUPS, **CASH)
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 2}, tracking="T1"))
    shop.do(c.CollectPayment("o1", how="elsewhere"))  # the customer keeps the cancelled cup
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=TOTAL - 1000))
    assert shop.view("o1").same_box(1) == [1, 2]
    assert awaited_later(shop) == (1000, None)
    assert all(parcel.under_way() for parcel in shop.view("o1").fulfillments.values())
