"""Staff confirm that a customer has rounded up or paid twice. Orders cost EUR 43.90."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.back_office.reports.sales_journal import entries
from orderwright.application.pipeline.projections.order_summary import fold_order
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.payments.money_owed import money_owed
from tests.kit.parameters import slow_after
from tests.kit.payments.accounts import GOODWILL, run
from tests.kit.payments.storage import ORDER
from tests.kit.shop.shop import STAFF_SHIP, Shop

CUPS = {"sku": "cup", "quantity": 4, "amount": 4000}
INVOICE = {"settled": [{"by": "Invoice", "amount": 4390, "paid_later": True}]}
TRANSFER = {**INVOICE, "wait_for_payment": True}
CASH = {"settled": [{"by": "Cash on delivery", "amount": 4390}], "cash_on_delivery": 4390}


@pytest.fixture
def shop():
    with closing(Shop(STAFF_SHIP)) as shop:
        shop.fill(cup=9)
        yield shop


def payment(amount, excess=None):
    return c.CollectPayment(ORDER, how="elsewhere", amount=amount, excess=excess)


def payment_status(shop):
    return fold_order(sorted(shop.store.read_orders([ORDER]), key=lambda recorded: recorded.position)).payment


def journal(shop):
    return [entry for _, _, entry in entries(ORDER, shop.store.read_orders([ORDER]))]


@pytest.mark.parametrize("terms", [INVOICE, TRANSFER, CASH])
def test_a_rounded_payment_is_received_and_its_excess_is_owed_without_changing_the_sales(shop, terms):
    shop.order(CUPS, payment=None, **terms)
    effect = shop.do(payment(5000, 610)).effect
    assert (effect.settled.amount, effect.owed.amount) == (5000, 610)
    shop.ship()
    [item] = money_owed(shop.view(ORDER))
    assert item.amount.amount == 610
    assert item.problem.endswith("after an overpayment")

    shop.do(c.SettleMoneyOwed(ORDER, item=item.key, note="paid by transfer"))
    money = balance(shop.view(ORDER))
    assert (money.paid, money.repaid, money.owed, money.awaited) == (5000, 610, 0, 0)
    rows = [(entry.amounts.total, entry.paid_elsewhere, entry.repaid) for entry in journal(shop)]
    assert rows == [(4390, 4390, 0), (0, 0, 610)]
    assert payment_status(shop) == "paid"

    shop.do(c.RefundOrder(ORDER, amount=100))
    shop.do(c.SettleMoneyOwed(ORDER, item=money_owed(shop.view(ORDER))[0].key, note="paid by transfer"))
    assert payment_status(shop) == "partially_refunded"


def test_a_second_payment_is_recorded_only_with_the_confirmation_and_once_per_key(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    shop.ship()
    shop.do(payment(4390))
    assert not shop.do(payment(4390)).events
    results = [shop.handler.execute(payment(4390, 4390), actor="staff", key="second") for _ in range(2)]
    assert [result.status for result in results] == ["applied", "duplicate"]
    assert balance(shop.view(ORDER)).owed == 4390


def test_a_repeated_rounded_payment_is_refused(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    shop.do(payment(5000, 610))
    with pytest.raises(CommandRefused, match=r"the excess would be EUR 50\.00"):
        shop.do(payment(5000, 610))


@pytest.mark.parametrize(("amount", "excess"), [(None, 610), (600, 610), (5000, 0), (5000, 600), (4390, 610)])
def test_an_excess_that_does_not_match_the_amount_is_refused(shop, amount, excess):
    shop.order(CUPS, payment=None, **INVOICE)
    with pytest.raises(CommandRefused, match="excess"):
        shop.do(payment(amount, excess))


def test_the_excess_of_a_payment_for_unpaid_goods_is_recorded_after_the_amount_due(shop):
    shop.order(CUPS)
    shop.do(c.CancelOrder(ORDER))
    shop.do(c.ShipParcel(ORDER, parcel=1, tracking="T1"))
    with pytest.raises(CommandRefused, match="record the amount due first"):
        shop.do(payment(5000, 610))
    shop.do(payment(4390))
    shop.do(payment(610, 610))
    money = balance(shop.view(ORDER))
    assert (money.paid, money.owed) == (5000, 610)


def test_an_order_that_only_the_gateway_pays_accepts_no_excess(shop):
    shop.order(CUPS)
    with pytest.raises(CommandRefused, match="pay back the excess yourself"):
        shop.do(payment(610, 610))


@pytest.mark.parametrize(
    "history",
    slow_after(
        1,
        [
            "invoice: cancel 1; overpay 61; overpay 4999; ship; deliver; take_back ignore",
            "invoice: ship; goodwill; overpay 900; repay; refund_shipping",
            "transfer: overpay 61; add; cancel",
            "cash: ship; deliver; goodwill; repay; overpay 4999",
            "card gift_card: overpay 900; ship; deliver",
        ],
    ),
)
def test_the_sales_equal_the_price_after_an_excess(history):
    account = run(history)
    assert account.repaid
    assert sum(entry.amounts.total for entry in journal(account.shop)) == account.price()


def test_a_refund_at_the_gateway_lowers_the_sales_while_an_excess_is_owed():
    account = run("prepaid gift_card: ship; overpay 900; goodwill")
    rows = [(entry.amounts.total, entry.refunded, entry.repaid) for entry in journal(account.shop)[1:]]
    assert rows == [(-GOODWILL, GOODWILL, 0), (0, 0, 900)]


def test_an_order_is_paid_once_the_excess_over_its_edited_total_is_repaid(shop):
    shop.order(CUPS, payment=None, **TRANSFER)
    shop.do(c.EditOrder(ORDER, remove={1: 1}))
    shop.do(payment(3890, 500))
    shop.do(c.SettleMoneyOwed(ORDER, item=money_owed(shop.view(ORDER))[0].key, note="paid by transfer"))
    assert payment_status(shop) == "paid"
