"""An item offers only what is still possible, in its actions and in its words."""

from contextlib import closing

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.domain.order import HoldReason
from orderwright.domain.process.attention.order_problems import order_items
from tests.kit.clerk import Clerk, Facts
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=3, pot=1)
        shop.submit()
        yield shop


def offers_cancellation(item):
    return any(action.name == "cancel_order" for action in item.actions)


def test_the_payment_hold_of_a_shipped_order_offers_no_cancellation(shop):
    shop.reject_captures()
    shop.ship(outcome=None)
    [item] = [item for item in order_items(shop.view("o1")) if item.kind == "hold"]
    assert not offers_cancellation(item)
    assert item.action == "Get a working payment method from the customer."

    del shop.world.services.payments.capture
    facts = Facts()
    facts.payment_token = lambda: "tok_new"
    assert Clerk(shop, facts).follow("o1", item)
    assert (shop.items(), shop.amounts("captures")) == ([], [4499])


@pytest.mark.parametrize("reason", HoldReason)
def test_no_hold_of_a_shipped_order_offers_a_cancellation(shop, reason):
    shop.do(c.HoldOrder("o1"))
    [hold] = shop.view("o1").order.holds.values()
    shop.release()
    shop.ship(outcome=None)
    view = shop.view("o1")
    held = replace(view.order, holds={reason: replace(hold, reason=reason, name=reason)})
    [item] = order_items(replace(view, order=held))
    assert not offers_cancellation(item)
    assert "cancel the order" not in item.action.lower()
    assert "cancel it" not in item.action


def lose_the_parcel(shop):
    shop.ship(outcome="lost")


def ship_after_a_cancellation(shop):
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))


def ship_unpaid(shop):
    shop.reject_captures()
    shop.ship()


def receive_a_return(shop):
    shop.ship()
    shop.do(c.CreateReturn("o1", lines={2: 1}))
    shop.do(c.ReceiveReturn("o1", number=1, restock=True))


@pytest.mark.parametrize(
    ("history", "start"),
    [
        (lose_the_parcel, "Refund it."),
        (ship_after_a_cancellation, "Record a payment made elsewhere, write the goods off, or take them back"),
        (ship_unpaid, "Record a payment made elsewhere, or write it off."),
        (receive_a_return, "Refund the units once you expect no more."),
    ],
)
def test_the_words_of_an_erased_customers_item_name_only_its_remaining_actions(shop, history, start):
    history(shop)
    item = order_items(replace(shop.view("o1"), is_erased=True))[0]
    assert item.action.startswith(start)
    assert not {action.name for action in item.actions} & {"charge_again", "reship_parcel", "exchange_return"}
