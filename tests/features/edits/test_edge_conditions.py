"""Edits at the edges of their rules. `o1` has 3 cups (EUR 10), a pot (EUR 30) and shipping (EUR 4.99)."""

from contextlib import closing

import pytest
from msgspec import structs

from orderwright import CommandRefused
from orderwright import commands as c
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.process.edits.rules import revision
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        for sku in ("cup", "pot", "lid"):
            shop.receive(sku, 9)
        yield shop
        assert shop.violations() == []


def test_each_change_of_the_goods_raises_the_revision(shop):
    shop.submit()
    revisions = [revision(shop.view("o1"))]
    for command in (
        c.CancelOrder("o1", lines={1: 1}),
        c.ShipParcel("o1", tracking="T", lines={2: 1}),
        c.EditOrder("o1", remove={1: 1}),
    ):
        shop.do(command)
        revisions.append(revision(shop.view("o1")))
    assert revisions == [1, 2, 3, 5]


def test_the_total_cannot_rise_after_money_was_paid_back_outside(shop):
    shop.submit(settled=(SettledElsewhere(by="Gift card", amount=4499),))
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    shop.do(c.ShipParcel("o1", tracking="T", lines={1: 1}))
    [owed] = [key for key in shop.items() if key.startswith("outside-")]
    shop.do(c.SettleMoneyOwed("o1", item=owed, note="credited"))
    assert shop.do(c.EditOrder("o1", swap=[c.Swap(line=1, sku="lid")]))
    with pytest.raises(CommandRefused, match="paid back outside Orderwright"):
        shop.do(c.EditOrder("o1", add=[c.NewLine(sku="lid", quantity=1, amount=1)]))


def test_a_checkout_payment_is_released_if_its_edited_order_is_cancelled_before_it_is_read():
    with closing(Shop.with_backups(structs.replace(STRIPE, sender="person"))) as shop:
        shop.place("o1", payment_token=shop.token("checkout"))
        add = [c.NewLine(sku="lid", quantity=1, amount=700)]
        shop.handler.execute(c.HoldOrder("o1"), actor="staff")
        shop.do(c.EditOrder("o1", add=add, paid_by="Cash"))
        shop.do(c.CancelOrder("o1"))
        [payment] = shop.stripe.all("payment_intent")
        assert (payment["status"], shop.view("o1").order.closed) == ("canceled", "cancelled")


def test_cancelled_goods_that_left_and_were_lost_cannot_be_charged(shop):
    shop.submit()
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T"))
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="lost"))
    with pytest.raises(CommandRefused):
        shop.do(c.CollectPayment("o1"))
    assert (shop.amounts("captures"), shop.items()) == ([], [])
