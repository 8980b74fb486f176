"""Charge saved cards on accounts that have multicapture, that reject a request for it, or that ignore the request."""

from contextlib import closing
from dataclasses import replace
from datetime import timedelta

import pytest

from orderwright.domain.errors import Incident, OutcomeUnknown
from orderwright.domain.outside import PaymentCaptured, PaymentDeclined, Refused
from tests.kit.shop.stripe_order import TOTAL, OneOrder
from tests.kit.stripe_builders import authorization, capture

ACCOUNTS = {"rejects": {}, "ignores": {"standard_pricing": False}, "has it": {"multicapture": True}}


@pytest.fixture(params=ACCOUNTS)
def account(stripe_account, request):
    stripe_account.behave(**ACCOUNTS[request.param])
    return stripe_account


@pytest.mark.parametrize("setting", [False, True])
@pytest.mark.parametrize(("saved", "days"), [("earlier", 0), ("at checkout", 0), ("at checkout", 8)])
def test_an_order_in_two_parcels_is_paid_once(account, setting, saved, days):
    with closing(OneOrder(account, multicapture=setting)) as shop:
        shop.submit(account.saved_card() if saved == "earlier" else shop.paid(), stock=())
        shop.wait(days=days)
        for sku in ("cup", "pot"):
            shop.receive(sku)
            shop.wait(hours=1)
            shop.ship()
            shop.notify()
        assert shop.kept() == TOTAL
        assert not shop.holds()
    intents = account.all("payment_intent")
    uses_multicapture = account.checkout_options() and (setting or saved == "at checkout")
    assert sum(intent["amount_received"] > 0 for intent in intents) == (1 if uses_multicapture else 2)
    assert setting or all(intent["latest_charge"] for intent in intents), "Stripe rejected a request"


@pytest.mark.parametrize("before", [False, True])
@pytest.mark.parametrize("after", [False, True])
def test_a_retry_authorizes_once_even_if_the_setting_has_changed(account, before, after):
    request = authorization(account.saved_card())
    first = account.gateway(multicapture=before).authorize(request)
    restarted = account.gateway(multicapture=after)
    assert restarted.authorize(request) == restarted.inquire(request) == first
    with pytest.raises(Incident):
        restarted.authorize(authorization(request.token, amount=999))
    assert len(account.all("charge")) == 1


@pytest.mark.parametrize("lost_status", [400, 200])
def test_a_lost_response_to_either_request_leads_to_one_authorization(stripe_account, monkeypatch, lost_status):
    request = authorization(stripe_account.saved_card())
    gateway = stripe_account.gateway(multicapture=True)
    handle = stripe_account.handler.handle

    def lose_response(call):
        reply = handle(call)
        return replace(reply, lost=reply.status == lost_status)

    with monkeypatch.context() as patch:
        patch.setattr(stripe_account.handler, "handle", lose_response)
        with pytest.raises(OutcomeUnknown):
            gateway.authorize(request)
    result = gateway.inquire(request) or gateway.authorize(request)
    assert [charge["payment_intent"] for charge in stripe_account.all("charge")] == [result.reference]


@pytest.mark.parametrize(
    "shape",
    [
        {},
        {"status": "canceled"},
        {"status": "requires_payment_method", "last_payment_error": {"type": "invalid_request_error", "message": None}},
    ],
)
def test_a_rejected_request_is_neither_a_result_nor_a_call_to_recover(stripe_account, shape):
    request = authorization(stripe_account.saved_card())
    gateway = stripe_account.gateway(multicapture=True)
    stripe_account.behave(fault="lose_answer")
    with pytest.raises(OutcomeUnknown):
        gateway.authorize(request)
    [rejected] = stripe_account.handler._store.all("payment_intent")
    rejected.update(shape)  # Stripe does not document the state of this PaymentIntent
    assert gateway.inquire(request) is None
    assert not list(gateway.list_calls(stripe_account.now() - timedelta(hours=1)))


@pytest.mark.parametrize("card", ["pm_card_chargeCustomerFail", "pm_card_authenticationRequired"])
def test_a_decline_is_found_again_and_the_bank_is_asked_once(account, card):
    request = authorization(account.saved_card(card))
    gateway = account.gateway(multicapture=True)
    declined = gateway.authorize(request)
    assert isinstance(declined, PaymentDeclined)
    assert gateway.inquire(request) == declined
    assert sum(bool(intent["last_payment_error"]) for intent in account.all("payment_intent")) == 1


@pytest.fixture
def open_payment(stripe_account):
    """A gateway, and a payment of 1,000.00 that allows several captures."""
    stripe_account.behave(multicapture=True)
    gateway = stripe_account.gateway(multicapture=True)
    return gateway, gateway.authorize(authorization(stripe_account.saved_card(), amount=100_000)).reference


@pytest.mark.parametrize("is_from_earlier_release", [False, True])
def test_an_earlier_capture_is_recognized_after_its_key_has_expired(
    stripe_account, open_payment, is_from_earlier_release
):
    gateway, payment = open_payment
    first = capture(payment)
    if is_from_earlier_release:
        fields = {"amount_to_capture": 1000, "final_capture": "false"}
        tag = {"metadata[orderwright_capture]": f"{first.key} 1000 EUR"}
        stripe_account.post(f"payment_intents/{payment}/capture", fields | tag)
    else:
        gateway.capture(first)
    gateway.capture(capture(payment, parcel=2))
    stripe_account.advance_clock(hours=25)
    assert isinstance(gateway.inquire(first), PaymentCaptured)
    assert isinstance(gateway.capture(first), PaymentCaptured)
    assert [intent["amount_received"] for intent in stripe_account.all("payment_intent")] == [2000]


@pytest.mark.parametrize("last", [False, True])
def test_fifty_captures_are_recognized_and_the_next_is_refused(stripe_account, open_payment, last):
    gateway, payment = open_payment
    requests = [capture(payment, parcel=parcel) for parcel in range(1, 51)]
    results = [gateway.capture(request) for request in requests]
    assert gateway.capture(capture(payment, parcel=51, last=last)) == Refused(code="too_many_captures")
    assert [gateway.inquire(request) for request in requests] == results
    assert [intent["amount_received"] for intent in stripe_account.all("payment_intent")] == [50_000]
