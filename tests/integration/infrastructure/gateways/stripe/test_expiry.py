"""Orders that wait until their authorization at Stripe nears its end."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright.application.back_office.attention.commands import DismissItem
from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder
from orderwright.application.back_office.shipping.commands import ShipParcel
from orderwright.domain.order import HoldReason, SettledElsewhere
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.context import Context, StepResult
from orderwright.domain.process.core.job_meanings import CheckAuthorization, job_key
from orderwright.domain.process.orders.cancel_and_close import begin_expire
from orderwright.infrastructure.gateways.stripe import intent_status
from tests.kit.shop.stripe_order import CUPS_AND_SHIPPING, TOTAL, OneOrder, capture


@pytest.fixture
def shop(stripe_account):
    with closing(OneOrder(stripe_account)) as shop:
        yield shop


def restock(shop, *skus):
    for sku in skus:
        shop.receive(sku)
    shop.wait(hours=1)


def warnings(shop):
    return [item for item in order_items(shop.view("o1")) if item.key.startswith("expiring-")]


@pytest.mark.parametrize(
    ("method", "days"),
    [("affirm", 30), ("klarna", 28), ("afterpay", 13), ("paypal", 10), ("cashapp", 7), ("card_visa", 7)],
)
def test_staff_are_warned_and_the_order_still_ships_on_the_last_day(shop, method, days):
    shop.submit(shop.account.paid(TOTAL, f"pm_{method}"), stock=())
    shop.wait(days=days - 3, hours=-1)
    assert not warnings(shop)
    shop.wait(hours=2)
    assert [item.amount.amount for item in warnings(shop)] == [TOTAL]
    shop.wait(days=2, hours=12)
    restock(shop, "cup", "pot")
    shop.ship()
    assert shop.kept() == TOTAL
    assert not warnings(shop)


@pytest.mark.parametrize("stock", [(), ("cup", "pot")], ids=["backordered", "on the pick list"])
def test_a_payment_that_outlives_its_estimate_is_used(shop, stock):
    shop.account.behave(hold_s=15 * 86_400)
    shop.submit(shop.account.paid(TOTAL, "pm_link"), stock=stock)
    shop.wait(days=12)
    restock(shop, "cup", "pot")
    shop.ship()
    assert shop.kept() == TOTAL


@pytest.mark.parametrize("stock", [(), ("cup",), ("cup", "pot")], ids=["backordered", "partly shipped", "picking"])
def test_the_seven_days_that_an_earlier_release_stored_are_corrected(shop, monkeypatch, stock):
    with monkeypatch.context() as patch:
        patch.setattr(intent_status, "_LIFETIME_DAYS", {})
        shop.submit(shop.account.paid(TOTAL, "pm_klarna"), stock=stock)
        if stock == ("cup",):
            shop.ship()
    shop.wait(days=12)
    assert not warnings(shop)
    restock(shop, "cup", "pot")
    shop.ship()
    assert shop.kept() == TOTAL


def test_a_payment_that_has_really_expired_ships_nothing(shop):
    shop.submit(shop.account.paid(TOTAL, "pm_paypal"))
    shop.wait(days=10, minutes=1)
    assert list(shop.holds()) == [HoldReason.AWAITING_PAYMENT]
    assert not shop.picking()
    assert not warnings(shop)


def test_a_card_is_not_used_in_the_last_hour_that_stripe_reports(shop):
    shop.submit(shop.account.paid(TOTAL), stock=())
    shop.wait(days=6, hours=22, minutes=30)
    restock(shop, "cup", "pot")
    assert list(shop.holds()) == [HoldReason.AWAITING_PAYMENT]


@pytest.mark.parametrize("dismiss", [False, True])
def test_an_extension_by_paypal_postpones_the_warning(shop, dismiss):
    shop.submit(shop.account.paid(TOTAL, "pm_paypal_extended"), stock=())
    shop.wait(days=8)
    [warning] = warnings(shop)
    if dismiss:
        shop.do(DismissItem, item=warning.key, note="told the customer")
    shop.wait(days=3)
    assert not warnings(shop)
    shop.wait(days=7)
    assert warnings(shop)


def test_shipped_goods_are_captured_a_day_before_the_expiry(shop):
    shop.submit(shop.account.paid(TOTAL), stock=("cup",))
    shop.ship()
    shop.wait(days=5, hours=23)
    assert not shop.view("o1").payment.captured
    assert [item.amount.amount for item in warnings(shop)] == [TOTAL - CUPS_AND_SHIPPING]
    shop.wait(hours=2)
    assert shop.kept() == CUPS_AND_SHIPPING


def test_a_timer_that_the_upgrade_made_due_moves_to_its_new_time(shop):
    shop.submit(shop.account.paid(TOTAL), stock=("cup",))
    shop.ship()
    view = shop.view("o1")
    context = Context(now=view.payment.expires_at - timedelta(days=5), policy=shop.policy)
    result = begin_expire(view, job_key("o1", CheckAuthorization(1)), context)
    assert result == StepResult(again_after=timedelta(days=4))


def test_parcels_that_leave_together_on_the_last_day_share_the_capture(shop):
    shop.submit(shop.account.paid(TOTAL), stock=("cup",))
    restock(shop, "pot")
    shop.wait(days=6, hours=6)
    shop.do(ShipParcel, parcel=1)
    shop.wait(minutes=20)
    shop.ship()
    assert shop.kept() == TOTAL


def test_a_parcel_that_a_gift_card_paid_for_does_not_end_the_authorization(shop):
    gift_card = SettledElsewhere(by="Gift card", amount=2000)
    shop.submit(shop.account.paid(TOTAL - 2000, "pm_paypal_extended"), stock=("cup",), settled=(gift_card,))
    shop.ship()
    shop.wait(days=9, hours=12)
    restock(shop, "pot")
    shop.ship()
    assert shop.kept() == TOTAL - 2000


def test_a_capture_at_stripe_ends_the_warning_and_pays_for_the_late_goods(shop):
    payment = shop.submit(shop.account.paid(TOTAL), stock=("cup",))
    shop.ship()
    shop.wait(days=5)
    capture(shop.account, payment)
    shop.notify()
    assert not warnings(shop)
    shop.wait(days=10)
    restock(shop, "pot")
    shop.ship()
    assert shop.kept() == TOTAL
    assert not order_items(shop.view("o1"))


def test_a_held_order_gets_the_warning_until_it_is_cancelled(shop):
    shop.submit(shop.account.paid(TOTAL))
    shop.do(HoldOrder)
    shop.wait(days=5)
    assert warnings(shop)
    shop.do(CancelOrder)
    assert not warnings(shop)


@pytest.mark.parametrize("method", ["pm_card_visa", "pm_klarna", "pm_usBankAccount_success"])
def test_a_checkout_with_the_options_of_the_manual_pays_for_late_goods(shop, method):
    options = {
        "payment_method_options[card][capture_method]": "manual",
        "payment_method_options[card][setup_future_usage]": "off_session",
        "payment_method_options[klarna][capture_method]": "manual",
    }
    customer = shop.account.customer()
    shop.submit(shop.account.paid(TOTAL, method, customer=customer, capture_method="automatic", **options), stock=())
    assert shop.account.all("payment_intent")[0]["amount_received"] == 0
    assert bool(shop.view("o1").order.plans) == ("Bank" not in method), "only a pending debit delays the allocation"
    for _ in range(2):
        shop.wait(days=6)
        assert not warnings(shop)
    restock(shop, "cup", "pot")
    shop.ship()
    assert shop.kept() == TOTAL
