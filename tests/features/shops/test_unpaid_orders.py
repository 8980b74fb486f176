"""A connected shop's unpaid order can grow, keeps its customer's data, and its emails state no outdated amount."""

import pytest

from orderwright import commands as c
from orderwright.application.back_office.privacy.customer_orders import obligations
from orderwright.domain.outside import NotifyCustomer
from orderwright.domain.process.accounts.balance import balance
from orderwright.domain.process.payments.amount_due import due_on_delivery
from tests.kit.reports import movements
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])
PAY_LATER = ["bacs", "bank deposit"]
TOTAL = 2979
CUP = 995
TEA = 499


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory(settings=STAFF, pay_later_methods=PAY_LATER, include_unpaid=True)


def invoice(shop, platform):
    order = shop.fake.checkout({"CUP": 2, "TEA": 1}, paid=False)
    if platform == "woocommerce":
        shop.fake.set_status(order, "processing")
    shop.settle()
    return order


def deliver(shop, order):
    shop.ship(order, tracking="1Z999")
    shop.execute(c.RecordDelivery, order, parcel=1, outcome="delivered")
    shop.settle()
    shop.advance(60)


def received_and_awaited(shop, order):
    shop.settle()
    return sum(net for (net,) in movements(shop.memory.store, "net")), balance(shop.view(order)).awaited


@pytest.mark.parametrize("paid", [0, 1000])
def test_added_goods_raise_an_open_invoice(shop, platform, paid):
    order = invoice(shop, platform)
    if paid:
        shop.execute(c.CollectPayment, order, how="elsewhere", amount=paid)
    shop.fake.set_quantity(order, "CUP", 3)
    assert received_and_awaited(shop, order) == (paid, TOTAL + CUP - paid)
    assert (shop.items(), shop.unshipped(order)) == ([], {"CUP": 3, "TEA": 1})


def test_added_goods_raise_the_cash_on_delivery(shop):
    order = shop.order(method="cod")
    shop.fake.set_quantity(order, "CUP", 3)
    assert received_and_awaited(shop, order) == (0, TOTAL + CUP)
    assert (shop.items(), due_on_delivery(shop.view(order))) == ([], TOTAL + CUP)
    deliver(shop, order)
    assert received_and_awaited(shop, order) == (TOTAL + CUP, 0)


@only_woocommerce
def test_added_goods_raise_the_transfer_that_an_order_waits_for_after_a_reversal(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    order = invoice(shop, "woocommerce")
    shop.execute(c.ReversePayment, order)
    shop.fake.set_quantity(order, "CUP", 3)
    assert received_and_awaited(shop, order) == (0, TOTAL + CUP)
    shop.execute(c.CollectPayment, order, how="elsewhere", amount=TOTAL)
    assert shop.view(order).order.holds
    shop.execute(c.CollectPayment, order, how="elsewhere", amount=CUP)
    assert not shop.view(order).order.holds


def test_goods_that_are_added_to_a_paid_invoice_do_not_count_as_paid(shop, platform):
    order = invoice(shop, platform)
    shop.execute(c.CollectPayment, order, how="elsewhere", amount=TOTAL)
    shop.fake.set_quantity(order, "CUP", 3)
    assert received_and_awaited(shop, order) == (TOTAL, 0)
    assert shop.view(order).order.holds


@only_woocommerce
def test_staff_decide_if_added_goods_come_with_a_discount_on_the_others(shop, platform):
    order = invoice(shop, platform)
    shop.fake.set_quantity(order, "CUP", 3)
    shop.fake.apply_coupon(order, 10)
    assert received_and_awaited(shop, order) == (0, TOTAL)
    assert shop.view(order).order.holds


@pytest.mark.parametrize(("platform", "methods"), [("woocommerce", PAY_LATER), ("shopify", PAY_LATER), ("shopify", [])])
@pytest.mark.parametrize("is_paid", [True, False])
def test_a_debt_prevents_erasure_until_it_is_paid_or_written_off(connect_in_memory, platform, methods, is_paid):
    shop = connect_in_memory(settings=STAFF, pay_later_methods=methods, include_unpaid=True)
    order = invoice(shop, platform)
    deliver(shop, order)
    [reason] = obligations(shop.view(order))
    assert ("in the shop" in reason) == (not methods)
    if not is_paid:
        shop.execute(c.RefundOrder, order, amount=TOTAL, outside_gateway=True, reason="other")
    elif methods:
        shop.execute(c.CollectPayment, order, how="elsewhere", amount=TOTAL)
    else:
        shop.fake.pay(order)
    shop.settle()
    assert not list(obligations(shop.view(order)))


@only_woocommerce
def test_a_dearer_product_in_place_of_the_only_one_raises_the_open_amount(shop):
    order = shop.order({"TEA": 1}, method="cod")
    _, before = received_and_awaited(shop, order)
    shop.fake.change_variant(order, "TEA", "CUP")
    assert (received_and_awaited(shop, order), shop.items()) == ((0, before + CUP - TEA), [])


@only_woocommerce
@pytest.mark.parametrize("outcome", ["delivered", "lost"])
def test_cash_in_transit_prevents_erasure_until_staff_record_the_outcome(shop, outcome):
    order = shop.order(method="cod")
    shop.ship(order, tracking="1Z999")
    shop.settle()
    shop.advance(90 * 86400)
    assert not shop.view(order).order.closed
    shop.execute(c.RecordDelivery, order, parcel=1, outcome=outcome)
    shop.settle()
    assert shop.view(order).order.closed
    assert not list(obligations(shop.view(order)))


@only_woocommerce
@pytest.mark.parametrize(("emails", "amounts"), [("shop", [None, None]), ("orderwright", [TOTAL, TOTAL, TOTAL - CUP])])
def test_emails_about_an_open_return_state_the_amount_only_if_an_update_follows(connect_in_memory, emails, amounts):
    def stated():
        requests = shop.memory.world.requests(NotifyCustomer)
        return [email.details.still_to_pay and email.details.still_to_pay.amount for email, _ in requests]

    shop = connect_in_memory(settings=STAFF, pay_later_methods=PAY_LATER, emails=emails)
    order = invoice(shop, "woocommerce")
    deliver(shop, order)
    before = stated()
    shop.execute(c.CreateReturn, order, lines={1: 1})
    shop.settle()
    shop.execute(c.ReceiveReturn, order, number=1, restock=True)
    shop.settle()
    shop.execute(c.SettleReturn, order, number=1, resolution="refund")
    assert received_and_awaited(shop, order) == (0, TOTAL - CUP)
    assert stated() == before + amounts
