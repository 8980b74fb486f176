"""Recover a partial capture whose released rest Stripe lists as a refund, as it does before API version 2025-03-31."""

from orderwright.application.back_office.payments.commands import SyncPayment
from tests.kit.shop.restorable import STRIPE
from tests.kit.shop.stripe_order import TOTAL, refund


def test_only_the_real_refund_counts_after_a_restore(open_shop, restore):
    shop = open_shop(STRIPE)
    shop.stripe.behave(refund_releases=True)
    payment = shop.token("checkout", TOTAL + 500)
    backup = shop.back_up()
    shop.submit(payment_token=payment)
    refund(shop.stripe, payment, 500)
    restore(shop, backup)
    shop.submit(payment_token=payment)
    shop.do(SyncPayment("o1"))
    assert shop.at_stripe() == ([TOTAL], [500, 500])
    recorded = shop.view("o1").payment
    assert (recorded.captured_on(payment), recorded.refunded_on(payment)) == (TOTAL, 500)
