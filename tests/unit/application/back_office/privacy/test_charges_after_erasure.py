"""An erasure destroys the payment token, so the commands that need one must not report success."""

from contextlib import closing

import pytest
from msgspec.structs import replace

from orderwright import commands as c
from orderwright.application.back_office.privacy.customer_orders import obligations
from orderwright.domain.errors import CommandRefused
from tests.kit.shop.bundles import CUP
from tests.kit.shop.shop import Shop


@pytest.fixture
def shop():
    with closing(Shop.with_bundle()) as shop:
        shop.fill(cup=5)
        yield shop


def erase(shop):
    key_store = shop.world.key_store
    rows, owner = key_store._table.rows, shop.view("o1").order.placed.person.owner
    rows[owner] = replace(rows[owner], wrapped=None)
    key_store._cache.keys.clear()


def ship_after_cancellation(shop):
    shop.order(CUP)
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1))


@pytest.mark.parametrize("how", ["elsewhere", "written_off"])
def test_a_charge_is_refused_and_the_other_options_remain(shop, how):
    ship_after_cancellation(shop)
    erase(shop)
    with pytest.raises(CommandRefused, match=r"erased.*paid elsewhere, or write off"):
        shop.do(c.CollectPayment("o1"))
    shop.do(c.CollectPayment("o1", how=how))
    assert (shop.items(), shop.amounts("captures")) == ([], [])


@pytest.mark.parametrize(
    "command",
    [
        c.ChangePaymentToken("o1", token="tok_second"),
        c.EditOrder("o1", add=[c.NewLine(sku="cup", quantity=1, amount=900)], payment="tok_second"),
    ],
)
def test_a_new_payment_token_is_refused(shop, command):
    shop.order(CUP)
    erase(shop)
    with pytest.raises(CommandRefused, match="erased"):
        shop.do(command)


def test_an_erasure_waits_for_the_charge_of_a_closed_order(shop):
    ship_after_cancellation(shop)
    shop.handler.execute(c.CollectPayment("o1"), actor="staff")
    assert list(obligations(shop.view("o1"))) == ["order o1 has a charge in progress"]
    shop.work()
    assert list(obligations(shop.view("o1"))) == []
