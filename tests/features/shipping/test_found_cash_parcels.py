"""Test cash on delivery parcels that arrive, and collect their cash, after a claim for their loss."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.returns.attention import found_parcel_items
from tests.kit.reports import sales
from tests.kit.shop.shop import Shop

CUP = {"sku": "cup", "quantity": 1, "amount": 2000}
POT = {"sku": "pot", "quantity": 1, "amount": 3000}
REFUND = c.RefundOrder("o1", lines={2: 1})
RETURN = c.CreateReturn("o1", lines={2: 1}, reason="other", approve=True)
RECEIVE = c.ReceiveReturn("o1", number=2, restock=True, resolution="refund")
DAMAGED = c.ResolveParcel("o1", parcel=2, problem="damaged", resolution="refund")


@pytest.fixture
def shop():
    """Parcel 1 collects 15.00, and parcel 2 collects 30.00."""
    with closing(Shop()) as shop:
        shop.fill("north", cup=2)
        shop.fill("south", pot=1)
        settled = [{"by": "Gift card", "amount": 1000}, {"by": "Cash on delivery", "amount": 4500}]
        shop.order(CUP, POT, shipping=500, total=5500, payment=None, settled=settled, cash_on_delivery=4500)
        yield shop


def lose(shop, parcel, resolution="refund", **terms):
    for number in (1, 2):
        shop.do(c.ShipParcel("o1", parcel=number))
        shop.do(c.RecordDelivery("o1", parcel=number, outcome="lost" if number == parcel else "delivered"))
    shop.do(c.ResolveParcel("o1", parcel=parcel, resolution=resolution, **terms))


def correct(shop, parcel, outcome="delivered"):
    shop.do(c.RecordDelivery("o1", parcel=parcel, outcome=outcome, correct=True))


def advice(shop, order_id="o1"):
    [item] = found_parcel_items(shop.view(order_id))
    return item.action


@pytest.mark.parametrize("commands", [[REFUND], [RETURN, RECEIVE], [DAMAGED]])
def test_goods_that_are_paid_after_all_are_refunded_once(shop, commands):
    lose(shop, 2)
    correct(shop, 2)
    for command in commands:
        shop.do(command)
    assert shop.items("o1") == ["outside-3000"]
    with pytest.raises(CommandRefused):
        shop.do(REFUND)
    shop.do(c.SettleMoneyOwed("o1", item="outside-3000", note="by transfer"))
    assert balance(shop.view("o1")).net_paid == sum(total for (total,) in sales(shop.store, "total")) == 2500


def test_the_claim_cannot_restock_the_goods_of_a_later_return(shop):
    lose(shop, 2)
    correct(shop, 2)
    shop.do(RETURN)
    with pytest.raises(CommandRefused, match="a later return"):
        shop.do(c.ReceiveReturn("o1", number=1, restock=True))


def test_nothing_is_owed_if_the_parcel_was_found_by_mistake(shop):
    lose(shop, 2)
    correct(shop, 2)
    shop.do(REFUND)
    correct(shop, 2, "lost")
    money = balance(shop.view("o1"))
    assert (money.paid, money.owed) == (2500, 0)


def test_the_customer_is_asked_only_for_the_repaid_gift_card(shop):
    lose(shop, 1, shipping=True)
    shop.do(c.SettleMoneyOwed("o1", item="outside-1000", note="by transfer"))
    correct(shop, 1)
    assert "carrier EUR 15.00 for this parcel. Ask the customer to pay the remaining EUR 10.00" in advice(shop)


def test_a_refund_that_is_not_repaid_can_be_withdrawn(shop):
    lose(shop, 1, shipping=True)
    correct(shop, 1)
    assert "still lists EUR 10.00 as owed" in advice(shop)
    shop.do(c.WithdrawRefund("o1", number=1, note="the parcel arrived"))
    assert "Nothing is left to pay" in advice(shop)
    money = balance(shop.view("o1"))
    assert (money.net_paid, money.owed) == (5500, 0)


def test_the_advice_names_the_cash_that_a_replacement_collected_again(shop):
    lose(shop, 1, "replace", replacement_id="again")
    shop.ship("again")
    correct(shop, 1)
    assert "may have paid EUR 15.00 on delivery twice" in advice(shop, "again")


def reship(shop, order_id, new_id, parcel=1):
    shop.fill(cup=1, pot=1)
    shop.do(c.ResolveParcel(order_id, parcel=parcel, problem="lost", resolution="replace", replacement_id=new_id))
    shop.do(c.ShipParcel(new_id))


def paid_and_due(shop):
    """Return both amounts of the balance, after checking that the sales report agrees with them."""
    money = balance(shop.view("o1"))
    assert sum(total for (total,) in sales(shop.store, "total")) == money.paid + money.due
    return money.paid, money.due


@pytest.mark.parametrize("step", [1, -1], ids=["found first", "claimed first"])
@pytest.mark.parametrize("found", ["o1", "second"])
def test_a_refused_replacement_does_not_cancel_the_cash_that_a_found_parcel_collected(shop, found, step):
    lose(shop, 1, "replace", replacement_id="second")
    shop.do(c.ShipParcel("second"))
    reship(shop, "second", "third")
    shop.do(c.RecordDelivery("o1", parcel=2, outcome="lost", correct=True))
    reship(shop, "o1", "other", parcel=2)
    shop.do(c.RecordDelivery("other", parcel=1, outcome="delivered"))
    commands = [
        c.RecordDelivery(found, parcel=1, outcome="delivered", correct=True),
        c.ResolveParcel("third", problem="returned", resolution="none", restock=True),
    ]
    for command in commands[::step]:
        shop.do(command)
    assert paid_and_due(shop) == (5500, 0)
    shop.do(c.RecordDelivery(found, parcel=1, outcome="lost", correct=True))
    assert paid_and_due(shop) == (4000, 0)


def test_a_command_does_not_overwrite_cash_that_an_earlier_replacement_has_just_collected(shop, monkeypatch):
    read = shop.store.read_orders
    deliveries = [c.RecordDelivery("second", parcel=1, outcome="delivered", correct=True)]

    def read_then_deliver(order_ids):
        events = read(order_ids)
        if deliveries and list(order_ids) == ["second"]:
            shop.do(deliveries.pop())
        return events

    lose(shop, 1, "replace", replacement_id="second")
    shop.do(c.ShipParcel("second"))
    reship(shop, "second", "third")
    monkeypatch.setattr(shop.store, "read_orders", read_then_deliver)
    shop.handler.execute(c.RecordDelivery("third", parcel=1, outcome="returned"), actor="staff")
    assert (deliveries, paid_and_due(shop)) == ([], (5500, 0))
