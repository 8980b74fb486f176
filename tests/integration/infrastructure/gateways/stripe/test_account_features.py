"""Test the Stripe adapter with non-card payment methods, multicapture, restricted keys and null metadata."""

import json

import pytest

from orderwright.domain.errors import Misconfigured, OutcomeUnknown
from orderwright.domain.outside import PaymentVoided, Pending, Refused
from orderwright.infrastructure.gateways.stripe.webhook_events import parse_webhook
from tests.kit.stripe_builders import authorization, capture, refund, void


def test_saved_non_card_method_is_not_renewable(stripe_account):
    payment = stripe_account.paid(card="pm_link", customer=stripe_account.customer(), setup_future_usage="off_session")
    gateway = stripe_account.gateway()
    assert gateway.authorize(authorization(payment)).one_use
    assert gateway.authorize(authorization(payment, ordinal=2)).code == "no_stored_payment_method"


@pytest.fixture
def partly_captured(gateway, stripe_account):
    stripe_account.behave(multicapture=True)
    payment = stripe_account.paid()
    gateway.capture(capture(payment, 400))
    return payment


def test_void_releases_the_remainder_of_a_multicapture(gateway, stripe_account, partly_captured):
    request = void(partly_captured)
    assert gateway.void(request) == gateway.void(request) == PaymentVoided(reference=partly_captured)
    (intent,) = stripe_account.all("payment_intent")
    assert (intent["status"], intent["amount_received"], intent["amount_capturable"]) == ("succeeded", 400, 0)


@pytest.mark.parametrize("last", [False, True])
def test_expired_multicapture_is_reported_as_expired(gateway, stripe_account, partly_captured, last):
    stripe_account.advance_clock(days=8)
    request = capture(partly_captured, 300, parcel=2, last=last)
    assert gateway.capture(request) == gateway.inquire(request) == Refused(code="authorization_expired")


@pytest.mark.parametrize("resource", ["charge", "refund", "dispute", "checkout_session"])
def test_missing_read_permission_is_reported(stripe_account, resource):
    gateway = stripe_account.gateway("rk_test_restricted")
    gateway.check_permissions()
    stripe_account.behave(denied=[f"{resource}_read"])
    assert gateway.mode() == "test"
    with pytest.raises(Misconfigured, match=f"cannot read {resource.replace('_', ' ')}s"):
        gateway.check_permissions()


def test_null_metadata_is_read_as_empty(gateway, stripe_account):
    stripe_account.behave(null_metadata=True)
    payment = stripe_account.paid(capture_method="automatic")
    stripe_account.set_status(stripe_account.post("refunds", {"payment_intent": payment})["id"], "failed")
    assert gateway.inquire(refund(payment)) is None
    assert parse_webhook(json.dumps(stripe_account.all("event")[-1]).encode()).payment == payment
    item = {"line_items[0][price_data][currency]": "eur", "line_items[0][price_data][unit_amount]": 1000}
    session = stripe_account.post("checkout/sessions", {"mode": "payment", **item})
    assert isinstance(gateway.authorize(authorization(session["id"])), Pending)


@pytest.mark.parametrize("captured", [False, True])
def test_status_lookup_recovers_a_lost_void_response(stripe_account, partly_captured, captured):
    gateway, payment = stripe_account.gateway(), partly_captured if captured else stripe_account.paid()
    stripe_account.behave(fault="lose_answer")
    with pytest.raises(OutcomeUnknown):
        gateway.void(void(payment))
    assert gateway.inquire(void(payment)) == PaymentVoided(reference=payment)
