"""Staff mark the wrong transfer as paid in the shop, and reverse that payment here."""

import pytest

from orderwright import commands as c
from orderwright.application.back_office.reports.sales import sales_rows
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.accounts.balance import balance
from tests.kit.reports import ALL_DAYS, movements
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])
TOTAL = 2979
CUP = 995
REVERSED = [TOTAL, -TOTAL]


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(settings=STAFF)


@pytest.fixture
def order(shop):
    order = shop.fake.checkout({"CUP": 2, "TEA": 1}, paid=False)
    shop.fake.pay(order)
    shop.settle()
    return order


def money(shop, order):
    """Return the movements, the open amount and the money owed."""
    shop.settle()
    account = balance(shop.view(order))
    return [net for (net,) in movements(shop.memory.store, "net")], account.awaited, account.owed


def ship(shop, order):
    shop.ship(order, tracking="1Z999")
    shop.settle()


def record(shop, order, amount=TOTAL):
    shop.execute(c.CollectPayment, order, how="elsewhere", amount=amount)


def test_an_unshipped_order_waits_until_staff_record_the_real_transfer(shop, order):
    shop.fake.hold(order)
    assert money(shop, order) == ([TOTAL], 0, 0)
    assert shop.execute(c.ReversePayment, order).effect.reversed.amount == TOTAL
    assert shop.execute(c.ReversePayment, order).status == "no_change"
    shop.fake.hold(order, held=False)
    assert money(shop, order) == (REVERSED, TOTAL, 0)
    assert [hold.until for hold in shop.view(order).order.holds.values()] == [None]
    assert len(shop.problems()) == 1
    record(shop, order)
    shop.settle()
    ship(shop, order)
    assert money(shop, order) == ([*REVERSED, TOTAL], 0, 0)
    assert shop.problems() == []


def test_a_completed_order_is_unpaid_and_keeps_its_earlier_rows(shop, order):
    ship(shop, order)
    sales = list(sales_rows(shop.memory.store, ALL_DAYS))
    receipts = movements(shop.memory.store, "date type payment_method net")
    emails = shop.emails()
    shop.execute(c.ReversePayment, order)
    assert money(shop, order) == (REVERSED, TOTAL, 0)
    record(shop, order)
    assert money(shop, order) == ([*REVERSED, TOTAL], 0, 0)
    assert movements(shop.memory.store, "date type payment_method net")[:1] == receipts
    assert list(sales_rows(shop.memory.store, ALL_DAYS)) == sales
    assert (shop.emails(), shop.problems()) == (emails, [])


@only_woocommerce
@pytest.mark.parametrize("is_cancelled_first", [False, True])
def test_a_cancelled_order_owes_nothing_and_is_not_restored_as_paid(shop, order, is_cancelled_first):
    if is_cancelled_first:
        shop.fake.cancel(order)
        assert money(shop, order) == ([TOTAL], 0, TOTAL)
        assert any("reverse that payment" in item.action for item in shop.items())
    shop.execute(c.ReversePayment, order)
    shop.fake.set_status(order, "cancelled")
    assert money(shop, order) == (REVERSED, 0, 0)
    assert shop.problems() == []
    shop.fake.set_status(order, "processing")
    assert money(shop, order) == (REVERSED, 0, 0)
    assert (shop.unshipped(order), len(shop.problems())) == ({}, 1)


@only_woocommerce
def test_an_online_payment_counts_once_and_ends_the_wait(shop, order):
    shop.execute(c.ReversePayment, order)
    shop.fake.pay_by_card(order)
    assert money(shop, order) == ([*REVERSED, TOTAL], 0, 0)
    assert not shop.view(order).order.holds
    with pytest.raises(CommandRefused):
        shop.execute(c.ReversePayment, order)


@only_woocommerce
def test_staff_record_an_online_payment_that_follows_the_cancellation(shop, order):
    shop.execute(c.ReversePayment, order)
    shop.fake.cancel(order)
    shop.settle()
    shop.fake.pay_by_card(order)
    shop.settle()
    assert "paid-after-reversal:0" in {conflict.cause for conflict in shop.view(order).process.shop.conflicts}
    record(shop, order)
    assert money(shop, order) == ([*REVERSED, TOTAL], 0, TOTAL)


@only_woocommerce
@pytest.mark.parametrize(("method", "status"), [("stripe", "failed"), ("stripe", "pending"), ("bacs", "processing")])
def test_a_transaction_id_alone_does_not_book_the_payment_again(shop, order, method, status):
    shop.execute(c.ReversePayment, order)
    shop.fake.orders[int(order)] |= {"payment_method": method, "transaction_id": "attempt"}
    shop.fake.set_status(order, status)
    assert money(shop, order) == (REVERSED, TOTAL, 0)
    shop.fake.set_status(order, "cancelled")
    assert money(shop, order) == (REVERSED, 0, 0)


@pytest.mark.parametrize("is_removed_first", [False, True])
def test_removed_goods_lower_the_open_amount(shop, order, is_removed_first):
    steps = [lambda: shop.execute(c.ReversePayment, order), lambda: shop.fake.set_quantity(order, "CUP", 1)]
    for step in reversed(steps) if is_removed_first else steps:
        step()
        shop.settle()
    assert money(shop, order) == (REVERSED, TOTAL - CUP, 0)
    record(shop, order, TOTAL - CUP)
    assert money(shop, order) == ([*REVERSED, TOTAL - CUP], 0, 0)
    assert shop.problems() == []


def test_the_order_waits_again_if_the_next_payment_is_a_mistake_too(shop, order):
    shop.execute(c.ReversePayment, order)
    record(shop, order)
    with pytest.raises(CommandRefused):  # a repetition of the first command
        shop.execute(c.ReversePayment, order)
    shop.execute(c.ReversePayment, order, number=1)
    assert money(shop, order) == (REVERSED * 2, TOTAL, 0)
    assert list(shop.view(order).order.holds) == ["AWAITING_PAYMENT"]


@pytest.mark.parametrize(("emails", "requests"), [("orderwright", 1), ("shop", 0)])
def test_the_customer_is_asked_to_pay_unless_the_shop_sends_the_emails(connect_in_memory, emails, requests):
    shop = connect_in_memory(settings=STAFF, emails=emails)
    order = shop.fake.checkout({"TEA": 1}, paid=False)
    shop.fake.pay(order)
    shop.settle()
    before = len(shop.emails())
    shop.execute(c.ReversePayment, order)
    shop.settle()
    assert len(shop.emails()) == before + requests


@only_woocommerce
def test_staff_are_asked_about_an_online_payment_that_the_connector_first_reads_as_cancelled(shop, order):
    shop.execute(c.ReversePayment, order)
    shop.fake.pay_by_card(order)
    shop.fake.cancel(order)
    assert money(shop, order) == (REVERSED, 0, 0)
    assert "conflict-1" in [item.key for item in shop.items()]


def test_a_gateway_payment_is_not_reversed(shop):
    order = shop.order()
    with pytest.raises(CommandRefused):
        shop.execute(c.ReversePayment, order)


@only_woocommerce
def test_a_failed_card_attempt_can_be_reversed_once_staff_restore_the_offline_method(shop):
    order = shop.fake.checkout({"CUP": 2, "TEA": 1}, paid=False)
    shop.fake.orders[int(order)] |= {"payment_method": "stripe", "transaction_id": "pi_failed"}
    shop.fake.set_status(order, "processing")
    shop.settle()
    with pytest.raises(CommandRefused):
        shop.execute(c.ReversePayment, order)
    shop.fake.orders[int(order)]["payment_method"] = "bacs"
    shop.advance(60)
    shop.fake.set_status(order, "on-hold")
    shop.settle()
    shop.execute(c.ReversePayment, order)
    assert money(shop, order) == (REVERSED, TOTAL, 0)


@only_woocommerce
def test_a_partly_refunded_payment_is_not_reversed(shop, order):
    ship(shop, order)
    shop.fake.refund(order, {"CUP": 1}, manually=True)
    shop.settle()
    with pytest.raises(CommandRefused):
        shop.execute(c.ReversePayment, order)
    assert money(shop, order) == ([TOTAL, -CUP], 0, 0)


@only_woocommerce
def test_a_restored_order_has_its_payment_reversed_on_the_successor(shop, order):
    original = shop.id(order)
    for status in ("cancelled", "processing"):
        shop.fake.set_status(order, status)
        shop.settle()
    with pytest.raises(CommandRefused):
        shop.runtime.handler().execute(c.ReversePayment(original), actor="staff")
    shop.execute(c.ReversePayment, order)
    rows, awaited, owed = money(shop, order)
    assert (sum(rows), awaited, owed) == (0, TOTAL, 0)


@pytest.mark.parametrize("platform", ["shopify"])
def test_staff_are_asked_about_an_online_payment_that_the_shop_adds_to_the_reversed_one(shop, order):
    shop.execute(c.ReversePayment, order)
    shop.fake.set_quantity(order, "CUP", 3)
    shop.settle()
    shop.fake.orders[order].is_manual = False
    shop.fake.pay(order)
    assert money(shop, order)[0] == REVERSED
    causes = {conflict.cause for conflict in shop.view(order).process.shop.conflicts}
    assert f"paid-after-reversal:{TOTAL + CUP}" in causes


def test_a_payment_is_not_reversed_after_a_card_has_paid_for_an_edit(shop, order):
    shop.execute(c.EditOrder, order, add=[c.NewLine(sku="CUP", quantity=1, amount=CUP)], payment="pm_card_visa")
    before = money(shop, order)
    with pytest.raises(CommandRefused, match="card"):
        shop.execute(c.ReversePayment, order)
    assert money(shop, order) == before
