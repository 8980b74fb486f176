"""A change to an order does not give the warehouse more time to ship it. `o1` has 3 cups and a pot."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import commands as c
from orderwright.domain.process import Policy
from tests.kit.shop.shop import Shop

ADDRESS = c.Address(name="Test Customer", street="2 Test Street", city="Leeds", country="GB")
CHANGES = {
    "swap": c.EditOrder("o1", swap=[c.Swap(line=2, sku="jug")]),
    "swap all": c.EditOrder("o1", swap=[c.Swap(line=1, sku="jug"), c.Swap(line=2, sku="jug")]),
    "add": c.EditOrder("o1", add=[c.NewLine(sku="jug", quantity=1, amount=0)]),
    "cancel a unit": c.CancelOrder("o1", lines={1: 1}),
    "address": c.ChangeAddress("o1", address=ADDRESS),
}


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=3, pot=1, jug=4)
        shop.submit()
        yield shop
        assert shop.violations() == []


def due_time(shop):
    [due] = {parcel.due for parcel in shop.view("o1").fulfillments.values() if parcel.picking}
    return due


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("hours", [5, 50], ids=["in time", "overdue"])
def test_a_change_keeps_the_due_time(shop, change, hours):
    due = due_time(shop)
    shop.advance(hours=hours)
    shop.do(CHANGES[change])
    assert due_time(shop) == due


def test_a_swap_that_waits_long_for_stock_gets_a_new_due_time(shop):
    due = due_time(shop)
    shop.do(c.AdjustStock("north", "jug", -4, reason="broken"))
    shop.do(CHANGES["swap all"])
    shop.advance(seconds=Policy().pick_within.total_seconds())
    shop.do(c.ReceiveStock("north", "jug", 4, delivery="d1"))
    assert due_time(shop) > due + timedelta(days=1)
