"""The release of a rule's hold covers the order that staff saw, and that order with fewer units."""

from contextlib import closing

import pytest
from msgspec import structs

from orderwright import commands as c
from orderwright.application.back_office.orders.business_rules import HoldRule
from tests.kit.shop.shop import STAFF_SHIP, Shop

KNIVES = {"sku": "knife", "quantity": 2, "amount": 4000}
CUP = {"sku": "cup", "quantity": 1, "amount": 1000}
ZURICH = {"name": "Test Customer", "street": "Seeweg 1", "postal_code": "8001", "city": "Zürich", "country": "CH"}
BOSTON = ZURICH | {"postal_code": "02108", "city": "Boston", "region": "MA", "country": "US"}
MORE_KNIVES = c.EditOrder("o1", add=[c.NewLine(sku="knife", quantity=39, amount=0)])
NEW_TEXT = c.ChangeTexts("o1", gift_message="Happy birthday")


def unnamed(order):
    return "Check the export rules" if any(line.sku == "knife" for line in order.lines) else None


def named(order):
    return {"export": reason} if (reason := unnamed(order)) else None


def move(address):
    return c.ChangeAddress("o1", address=c.Address(**address))


def release(shop):
    [name] = shop.holds()
    shop.do(c.ReleaseOrder("o1", name=name))


@pytest.fixture(params=["unnamed", "named"])
def shop(request):
    with closing(Shop(structs.replace(STAFF_SHIP, hold_rule=HoldRule(f"{__name__}:{request.param}")))) as shop:
        shop.fill(knife=99, cup=9)
        shop.order(KNIVES, CUP, ship_to=ZURICH)
        yield shop


@pytest.mark.parametrize("change", [move(BOSTON), MORE_KNIVES], ids=["country", "units"])
def test_a_released_order_is_held_again_once_if_the_input_of_its_rule_changes(shop, change):
    release(shop)
    shop.do(change)
    assert not any(parcel.picking for parcel in shop.view("o1").fulfillments.values())
    release(shop)
    shop.do(NEW_TEXT)
    shop.ship()
    assert shop.view("o1").order.closed == "delivered"


def test_a_released_order_that_only_loses_units_continues(shop):
    release(shop)
    same_country = move(ZURICH | {"street": "Seeweg 2"})
    for change in (c.CancelOrder("o1", lines={2: 1}), NEW_TEXT, c.EditOrder("o1", remove={1: 1}), same_country):
        shop.do(change)
        assert shop.holds() == []


def test_a_release_covers_a_change_during_the_hold(shop):
    shop.do(move(BOSTON))
    release(shop)
    assert shop.holds() == []
    shop.do(move(ZURICH))
    assert len(shop.holds()) == 1


def test_an_edit_with_a_payment_leaves_one_hold_on_a_held_order(shop):
    shop.do(move(BOSTON))
    shop.do(c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=1000)], payment="tok_other"))
    release(shop)
    assert (shop.holds(), shop.dead_letters(), shop.view("o1").order.edits[0].status) == ([], {}, "applied")
