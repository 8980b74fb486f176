"""Goodwill can leave too little on a card to refund removed goods. The customer gets the rest exactly once.

This is the short form of seed 272 of the goods model. The rest always equals the goodwill, so staff are asked about it.
"""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.order.editing import NewLine
from tests.kit.orders import an_order
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.submit(payment_token="", settled=(SettledElsewhere(by="Gift card", amount=an_order().total.amount),))
        add_by_card(shop, 2000)
        shop.do(c.RefundOrder("o1", amount=300, reason="goodwill"))
        shop.do(c.EditOrder("o1", remove=[(3, 1)]))
        assert refunded(shop) == 2000
        assert "outside-300" in shop.items()
        yield shop
        assert shop.violations() == []


def add_by_card(shop, amount):
    shop.do(c.EditOrder("o1", add=[NewLine(sku="jug", quantity=1, amount=amount)], payment="tok_second"))


def refunded(shop):
    return sum(refund.amount_in("refunded") for refund in shop.view("o1").payment.refunds.values())


@pytest.mark.parametrize(("answer", "total"), [("ignore", 2300), ("deduct", 2000)])
def test_the_card_of_a_later_edit_repays_the_rest_if_staff_confirm_it(shop, answer, total):
    add_by_card(shop, 5000)
    assert (refunded(shop), shop.items()) == (2000, ["refund-3"])
    shop.do(c.DecideRefund("o1", item="refund-3", earlier_refunds=answer))
    assert (refunded(shop), shop.items()) == (total, [])


def test_a_later_edit_does_not_refund_a_rest_that_staff_have_deducted(shop):
    shop.do(c.DecideRefund("o1", item="cancelled-1", earlier_refunds="deduct"))
    add_by_card(shop, 5000)
    assert (refunded(shop), shop.items()) == (2000, [])


def test_a_later_edit_cannot_refund_a_rest_that_staff_have_repaid(shop):
    shop.do(c.SettleMoneyOwed("o1", item="outside-300", note="paid to the gift card"))
    with pytest.raises(CommandRefused):
        add_by_card(shop, 5000)
    assert (refunded(shop), shop.items()) == (2000, [])
