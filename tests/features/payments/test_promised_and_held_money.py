"""Promised money never counts as paid, and the shop owes what it has received, but no more than it holds."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import commands as c
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import SettledElsewhere
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.payments.money_owed import money_owed
from orderwright.domain.values import OrderLine
from tests.kit.orders import eur
from tests.kit.parameters import slow_after
from tests.kit.shop.checkouts import stripe_shop
from tests.kit.shop.shop import Shop

LINES = (
    OrderLine(number=1, sku="cup", quantity=2, amount=2000),
    OrderLine(number=2, sku="pot", quantity=1, amount=3000),
)
TOTAL = 5500
INVOICE = SettledElsewhere(by="Invoice", amount=TOTAL, paid_later=True)


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        yield shop
        assert shop.violations() == []


def order(shop, *settled, token="", **fields):
    shop.fill(cup=10, pot=5)
    shop.submit(lines=LINES, shipping=eur(500), total=eur(TOTAL), payment_token=token, settled=settled, **fields)


def money(shop, order_id="o1"):
    return balance(shop.view(order_id))


@pytest.mark.parametrize("waits", [False, True])
def test_a_preorder_on_invoice_reserves_its_stock_once_it_is_paid(shop, waits):
    now = shop.store.now()
    order(shop, INVOICE, placed_at=now, not_before=now + timedelta(days=12), wait_for_payment=waits)
    assert shop.stock("pot").available() == 5
    shop.do(c.CollectPayment("o1", how="elsewhere", amount=TOTAL))
    assert (shop.stock("pot").available(), shop.parcels()) == (4, [])
    shop.advance(days=12)
    assert shop.parcels()


def test_an_order_whose_transfer_is_waived_says_why_it_is_held(shop):
    order(shop, INVOICE, wait_for_payment=True)
    shop.do(c.RefundOrder("o1", amount=TOTAL))
    [item] = order_items(shop.view("o1"))
    assert "EUR 55.00 ordered, EUR 0.00 paid" in item.problem
    assert item.action.startswith("Staff have refunded the order")


@pytest.mark.parametrize(
    ("gift", "at_provider", "owed"), [(0, 1000, 3000), (0, 3000, 2500), (0, TOTAL, 0), (1000, 4500, 1000)]
)
def test_store_credit_is_limited_to_what_a_refund_at_the_provider_leaves(gift, at_provider, owed):
    with stripe_shop() as shop:
        token = shop.provider.token("prepaid", TOTAL - gift)
        order(shop, *([SettledElsewhere(by="Gift card", amount=gift)] if gift else []), token=token)
        shop.ship()
        shop.do(c.RefundOrder("o1", amount=3000, outside_gateway=True))
        shop.provider.refund(token, at_provider)
        shop.do(SyncPayment("o1"))
        assert money(shop).owed == owed
        for item in money_owed(shop.view("o1")):
            assert item.action.startswith("First decide whether to deduct or ignore")
            shop.do(c.SettleMoneyOwed("o1", item=item.key, note="credited"))
        assert (money(shop).returned, shop.items()) == (at_provider + owed, [f"shortfall-{at_provider}"])


def test_goodwill_that_a_return_has_deducted_cannot_be_withdrawn(shop):
    order(shop, SettledElsewhere(by="PayPal", amount=TOTAL))
    shop.ship()
    shop.do(c.RefundOrder("o1", amount=1000))
    shop.take_back("o1", {2: 1}, earlier_refunds="deduct")
    with pytest.raises(CommandRefused, match="has deducted refund 1"):
        shop.do(c.WithdrawRefund("o1", number=1))
    assert money(shop).owed == 3000


def test_a_failed_card_refund_that_a_return_has_deducted_cannot_be_withdrawn():
    with closing(Shop()) as shop:
        order(shop, token="tok_ok")
        shop.ship()
        shop.do(c.RefundOrder("o1", amount=1000))
        [(_, _, share)] = shop.view("o1").payment.shares()
        shop.do(c.RecordRefundBounced("o1", reference=share.reference))
        shop.take_back("o1", {2: 1}, earlier_refunds="deduct")
        assert (money(shop).returned, money(shop).owed) == (2000, 1000)
        with pytest.raises(CommandRefused, match="has deducted refund 1"):
            shop.do(c.WithdrawRefund("o1", number=1))


def reship_and_record(shop, paid):
    order(shop, SettledElsewhere(by="Cash", amount=TOTAL), cash_on_delivery=TOTAL)
    shop.ship(outcome="returned")
    shop.do(c.ResolveParcel("o1", problem="returned", resolution="replace", restock=True))
    if paid:
        shop.do(c.CollectPayment("o1-R1", how="elsewhere", amount=paid))


@pytest.mark.parametrize("paid", slow_after(1, [0, 300, 2000, 4000, TOTAL]))
@pytest.mark.parametrize("end", ["cancelled", "cancelled in parts", "lost"])
def test_the_payment_for_a_replacement_that_never_arrives_is_owed(shop, paid, end):
    reship_and_record(shop, paid)
    if end == "cancelled in parts":
        shop.do(c.CancelOrder("o1-R1", lines={2: 1}))
        shop.do(c.ResolveCancelledReplacement("o1-R1", resolution="refund"))
    if end == "lost":
        shop.ship("o1-R1", outcome="lost")
        shop.do(c.ResolveParcel("o1-R1", problem="lost", resolution="refund", shipping=True))
    else:
        shop.do(c.CancelOrder("o1-R1"))
        shop.do(c.ResolveCancelledReplacement("o1-R1", resolution="refund", shipping=True))
    assert (money(shop).paid, money(shop).owed) == (paid, paid)
    assert shop.items() == ([f"outside-{paid}"] if paid else [])


@pytest.mark.parametrize("paid", slow_after(1, [0, 2000, 4000, TOTAL]))
@pytest.mark.parametrize("parts", [[None], [{2: 1}, None]])
def test_the_next_replacement_collects_only_what_is_unpaid(shop, paid, parts):
    reship_and_record(shop, paid)
    to_collect = 0
    for number, lines in enumerate(parts):
        shop.do(c.CancelOrder("o1-R1", lines=lines))
        shop.do(c.ResolveCancelledReplacement("o1-R1", resolution="replace", replacement_id=f"next-{number}"))
        to_collect += shop.view(f"next-{number}").returns.link.to_collect
    assert to_collect == money(shop).awaited == TOTAL - paid
    assert (money(shop).paid, money(shop).owed) == (paid, 0)
