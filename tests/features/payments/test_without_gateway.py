"""A shop with `payment_service = "none"` takes every payment itself."""

from contextlib import closing
from dataclasses import replace

import pytest

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import SettledElsewhere
from orderwright.infrastructure.gateways.no_payments import NoPaymentGateway
from tests.kit.clerk import Clerk
from tests.kit.shop.shop import Shop

INVOICE = (SettledElsewhere(by="Invoice", amount=4499),)
CUP = c.NewLine(sku="cup", quantity=1, amount=300)


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.fill(cup=9, pot=3)
        yield shop


def remove_gateway(shop):
    shop.use(replace(shop.router, payments=NoPaymentGateway()))
    shop.restart(has_gateway=False)


def test_edits_cancellations_returns_and_exchanges_need_no_gateway(shop):
    remove_gateway(shop)
    shop.submit(settled=INVOICE)
    shop.do(c.EditOrder("o1", add=[CUP], paid_by="Cash"))
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    shop.ship()
    shop.take_back("o1", {3: 1})
    shop.take_back("o1", {1: 1}, resolution="replace")
    [replacement] = shop.view("o1").returns.replacement_ids()
    shop.ship(replacement)
    clerk = Clerk(shop)
    assert clerk.work_through("o1", kinds={"money_owed"}) == []
    assert clerk.paid_back["o1"] == 3300
    assert shop.view(replacement).order.closed == "delivered"
    assert shop.dead_letters() == {}


@pytest.mark.parametrize(
    "command", [c.EditOrder("o1", add=[CUP], payment="new"), c.ChangePaymentToken("o1", token="new")]
)
def test_a_payment_token_is_refused(shop, command):
    remove_gateway(shop)
    shop.submit(settled=INVOICE)
    with pytest.raises(CommandRefused, match="`payment_service` is `none`"):
        shop.do(command)


def test_an_earlier_order_that_needs_the_gateway_becomes_a_dead_letter(shop):
    shop.submit()
    remove_gateway(shop)
    shop.ship()
    [error] = shop.dead_letters().values()
    assert "`payment_service` is `none`" in error
    assert shop.view("o1").payment.captured == {}


def test_an_earlier_order_cannot_be_charged_again(shop):
    shop.submit()
    shop.reject_captures()
    shop.ship()
    remove_gateway(shop)
    with pytest.raises(CommandRefused, match="`payment_service` is `none`"):
        shop.do(c.CollectPayment("o1", how="again"))
