"""Staff reverse a recorded payment or keep an excess. Orders cost EUR 43.90."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import commands as c
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.payments.amount_due import expected_transfer
from orderwright.domain.process.payments.awaited_payment import invoice_in_question
from orderwright.domain.process.payments.cash_on_delivery import amount_to_collect
from tests.kit.parameters import slow_after
from tests.kit.payments.accounts import run
from tests.kit.payments.storage import ORDER
from tests.kit.reports import movements, sales
from tests.kit.shop.shop import STAFF_SHIP, Shop

CUPS = {"sku": "cup", "quantity": 4, "amount": 4000}
INVOICE = {"settled": [{"by": "Invoice", "amount": 4390, "paid_later": True}]}
TRANSFER = {**INVOICE, "wait_for_payment": True}
CASH = {"settled": [{"by": "Cash on delivery", "amount": 4390}], "cash_on_delivery": 4390}
REVERSE = c.ReversePayment(ORDER, number=1)


@pytest.fixture
def shop():
    with closing(Shop(STAFF_SHIP)) as shop:
        shop.fill(cup=9)
        yield shop


def pay(shop, amount=4390, **fields):
    assert shop.do(c.CollectPayment(ORDER, how="elsewhere", amount=amount, **fields)).applied


def awaited_and_owed(shop):
    money = balance(shop.view(ORDER))
    return money.awaited, money.owed


def test_a_reversal_adds_a_row_and_the_real_payment_then_leaves_nothing_owed(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    shop.ship()
    pay(shop)
    closed_month = movements(shop.store, "date type net position")
    shop.advance(days=40)
    assert shop.do(c.ReversePayment(ORDER)).effect.reversed.amount == 4390
    assert awaited_and_owed(shop) == (4390, 0)
    pay(shop)
    assert shop.do(REVERSE).status == "no_change"
    assert awaited_and_owed(shop) == (0, 0)
    assert movements(shop.store, "date type net position")[:1] == closed_month
    assert movements(shop.store, "type net")[1:] == [("receipt_reversed", -4390), ("receipt", 4390)]
    assert not shop.violations()


def test_the_row_of_a_reversal_has_the_method_and_bank_details_of_its_receipt(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    day = shop.clock.now.date() - timedelta(days=1)
    pay(shop, 1000, bank_date=day, bank_reference="TRANSFER 17")
    pay(shop, 500)
    shop.do(REVERSE)
    first, second, reversal = movements(shop.store, "payment_method bank_date bank_reference")
    assert reversal == first != second
    pay(shop, 1000, bank_date=day, bank_reference="TRANSFER 17")


@pytest.mark.parametrize(("payments", "number"), [(0, None), (2, None), (1, 2), (1, 0), (1, -1)])
def test_a_reversal_must_identify_one_recorded_payment(shop, payments, number):
    shop.order(CUPS, payment=None, **INVOICE)
    for _ in range(payments):
        pay(shop, 1000)
    with pytest.raises(CommandRefused):
        shop.do(c.ReversePayment(ORDER, number=number))


def test_a_payment_that_caused_a_repayment_is_reversed_only_after_the_customer_has_paid(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    pay(shop)
    shop.do(c.CancelOrder(ORDER, lines={1: 1}))
    shop.do(c.SettleMoneyOwed(ORDER, item="outside-1000", note="paid by transfer"))
    with pytest.raises(CommandRefused, match=r"10\.00 was repaid.*collect EUR 43\.90"):
        shop.do(REVERSE)
    pay(shop, excess=4390)
    shop.do(REVERSE)
    assert awaited_and_owed(shop) == (0, 0)


def test_a_reversed_payment_does_not_answer_whether_a_lowered_invoice_was_paid(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    pay(shop)
    shop.do(c.CancelOrder(ORDER, lines={1: 1}))
    shop.do(REVERSE)
    assert invoice_in_question(shop.view(ORDER)) == 4390


def test_an_unshipped_order_waits_for_its_transfer_again_with_a_new_deadline(shop):
    shop.order(CUPS, payment=None, **TRANSFER)
    pay(shop)
    shop.advance(days=5)
    shop.do(REVERSE)
    assert expected_transfer(shop.view(ORDER)).deadline > shop.clock.now
    assert not any(parcel.picking for parcel in shop.view(ORDER).fulfillments.values())
    pay(shop)
    shop.ship()
    assert not shop.view(ORDER).has_unshipped_goods()


@pytest.mark.parametrize("was_released", [False, True])
def test_an_order_that_has_shipped_or_was_released_unpaid_is_not_held(shop, was_released):
    shop.order(CUPS, payment=None, **TRANSFER)
    if was_released:
        shop.do(c.ReleaseOrder(ORDER, confirm=True))
    pay(shop)
    if not was_released:
        shop.ship()
    shop.do(REVERSE)
    assert not shop.view(ORDER).order.holds
    assert awaited_and_owed(shop) == (4390, 0)


def test_an_unshipped_parcel_collects_its_cash_again(shop):
    shop.order(CUPS, payment=None, **CASH)
    pay(shop)
    pay(shop, excess=4390)
    with pytest.raises(CommandRefused, match="reverse payment 2 first"):
        shop.do(REVERSE)
    shop.do(c.ReversePayment(ORDER, number=2))
    shop.do(REVERSE)
    assert amount_to_collect(shop.view(ORDER), 1).amount == 4390


def test_the_cash_of_a_parcel_that_left_without_collecting_stays_open_after_its_delivery(shop):
    shop.order(CUPS, payment=None, **CASH)
    pay(shop)
    shop.do(c.ShipParcel(ORDER, parcel=1, tracking="T1"))
    shop.do(REVERSE)
    shop.do(c.RecordDelivery(ORDER, parcel=1, outcome="delivered"))
    assert awaited_and_owed(shop) == (4390, 0)
    assert movements(shop.store, "net") == [(4390,), (-4390,)]
    pay(shop)
    assert awaited_and_owed(shop) == (0, 0)
    assert not shop.violations()


def test_a_kept_excess_ends_the_item_without_a_repayment_or_an_email(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    shop.ship()
    pay(shop, 4400, excess=10)
    emails = shop.emails()
    assert shop.do(c.KeepExcess(ORDER, amount=10)).effect.kept.amount == 10
    assert not shop.items()
    assert shop.emails() == emails
    assert movements(shop.store, "type net") == [("receipt", 4400)]
    assert sales(shop.store, "total") == [(4390,)]


def test_the_price_of_cancelled_goods_cannot_be_kept(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    pay(shop, 4400, excess=10)
    shop.do(c.CancelOrder(ORDER, lines={1: 1}))
    with pytest.raises(CommandRefused):
        shop.do(c.KeepExcess(ORDER, amount=1010))
    shop.do(c.KeepExcess(ORDER, amount=10))
    with pytest.raises(CommandRefused):
        shop.do(c.KeepExcess(ORDER, amount=1000))
    assert awaited_and_owed(shop) == (0, 1000)


@pytest.mark.parametrize(
    "history",
    slow_after(
        1,
        [
            "invoice: ship; goodwill; overpay 20; keep; deliver; take_back ignore",
            "invoice: overpay 20; keep; overpay 4999; reverse last; add",
            "invoice: ship; overpay 20; keep; deliver; take_back ignore; reverse",
            "transfer gift_card: pay 1000; pay; reverse; cancel 1",
            "card gift_card: overpay 900; reverse; overpay 20; keep; ship; goodwill",
        ],
    ),
)
def test_the_sales_equal_the_price_after_corrections(history):
    account = run(history)
    assert account.kept or account.reversed
    assert sum(total for (total,) in sales(account.shop.store, "total")) == account.price()


@pytest.mark.parametrize(
    ("amount", "days_later", "reference", "is_reversed", "is_doubtful"),
    [
        (1000, 0, "INV 1", False, True),
        (1000, 0, "INV 1", True, False),
        (500, 0, "INV 1", False, False),
        (1000, 1, "INV 1", False, False),
        (1000, 0, "INV 2", False, False),
    ],
)
def test_a_repeated_payment_needs_confirmation(shop, amount, days_later, reference, is_reversed, is_doubtful):
    shop.order(CUPS, payment=None, **INVOICE)
    day = shop.clock.now.date()
    pay(shop, 1000, bank_date=day, bank_reference="INV 1")
    pay(shop, 500)
    if is_reversed:
        shop.do(REVERSE)
    day += timedelta(days=days_later)
    shop.advance(days=30)
    assert needs_confirmation(shop, amount=amount, bank_date=day, bank_reference=reference) == is_doubtful


def needs_confirmation(shop, **details):
    """Record a payment, and return whether that took a confirmation."""
    try:
        assert shop.do(c.CollectPayment(ORDER, how="elsewhere", **details)).applied
    except c.ConfirmationRequired:
        return shop.do(c.CollectPayment(ORDER, how="elsewhere", confirm=True, **details)).applied
    return False


def test_a_transfer_that_is_entered_again_as_an_excess_needs_confirmation(shop):
    shop.order(CUPS, payment=None, **INVOICE)
    amount = balance(shop.view(ORDER)).awaited
    pay(shop, amount, bank_reference="INV 1")
    assert needs_confirmation(shop, amount=amount, excess=amount, bank_reference="INV 1")


@pytest.mark.parametrize(("days_ago", "is_doubtful"), [(0, False), (11, False), (12, True), (700_000, True)])
def test_a_bank_date_before_the_order_needs_confirmation(shop, days_ago, is_doubtful):
    now = shop.clock.now
    shop.order(CUPS, payment=None, ordered_at=(now - timedelta(days=10)).isoformat(), **INVOICE)
    assert needs_confirmation(shop, bank_date=now.date() - timedelta(days=days_ago)) == is_doubtful
