"""Test orders whose Checkout Session started a subscription, so that an invoice holds the payment."""

from contextlib import closing

import pytest

from orderwright.application.back_office.orders.commands import CancelOrder, ReleaseOrder
from orderwright.application.back_office.payments.commands import SyncPayment
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.infrastructure.simulator.stripe import request_bodies, routes
from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from tests.kit.shop.stripe_order import TOTAL, OneOrder


@pytest.fixture
def shop(stripe_account):
    with closing(OneOrder(stripe_account, "rk_test_restricted")) as shop:
        yield shop


def subscribe(shop, card="pm_card_visa", trial_days=0):
    price = {"line_items[0][price_data][currency]": "eur", "line_items[0][price_data][unit_amount]": TOTAL}
    fields = {"mode": "subscription", "subscription_data[trial_period_days]": trial_days, **price}
    session = shop.account.post("checkout/sessions", fields)["id"]
    assert shop.account.complete_customer_action(session, card)["payment_intent"] is None
    return shop.submit(session)


def problems(shop):
    return " ".join(item.problem for item in order_items(shop.view("o1")))


@pytest.mark.parametrize("accepts_metadata", [True, False])
@pytest.mark.parametrize("ships", [True, False])
def test_the_first_invoice_pays_for_the_order_and_is_refunded_if_it_is_cancelled(
    shop, monkeypatch, ships, accepts_metadata
):
    def refuse(*_):
        raise invalid_request("This PaymentIntent was created by an invoice.")

    if not accepts_metadata:
        monkeypatch.setitem(routes._POST_ROUTES, "payment_intents/*", routes.Route(request_bodies.UpdateIntent, refuse))
    subscribe(shop)
    if ships:
        shop.ship()
    else:
        shop.do(CancelOrder)
    assert (shop.kept(), problems(shop)) == (TOTAL if ships else 0, "")


def test_an_order_waits_for_a_bank_debit_of_the_invoice(shop):
    subscribe(shop, "pm_usBankAccount_success")
    assert not shop.picking()
    shop.wait(days=4)
    assert shop.picking()


def test_a_free_trial_is_held_without_a_deadline(shop):
    subscribe(shop, trial_days=14)
    shop.wait(days=10)
    assert "checkout without payment" in problems(shop)
    shop.do(CancelOrder)
    assert (shop.closed("o1"), problems(shop)) == (True, "")


def test_an_order_is_held_without_a_deadline_until_the_key_can_read_invoices(shop):
    shop.account.behave(denied=["invoice_read"])
    subscribe(shop)
    shop.wait(days=10)
    assert "may have paid, but the payment cannot be verified (invoice not readable)" in problems(shop)
    shop.account.behave(denied=[])
    shop.do(ReleaseOrder)
    shop.ship()
    assert (shop.kept(), problems(shop)) == (TOTAL, "")


def test_a_cancelled_order_with_an_unreadable_invoice_is_listed_until_it_can_be_refunded(shop):
    shop.account.behave(denied=["invoice_read"])
    subscribe(shop)
    shop.do(CancelOrder)
    assert "was not refunded" in problems(shop)
    shop.account.behave(denied=[])
    shop.do(SyncPayment)
    assert (shop.kept(), problems(shop)) == (0, "")
