"""Test the fake Stripe server with Stripe's official Python client."""

from collections.abc import Iterator
from typing import Any

import pytest
import stripe

from tests.servers.stripe import SECRET_KEY, StripeAccount

CARD = {"currency": "eur", "capture_method": "manual", "confirm": True, "payment_method": "pm_card_visa"}
MULTICAPTURE = {"card": {"request_multicapture": "if_available"}}


@pytest.fixture
def client(stripe_account: StripeAccount) -> Iterator[stripe.StripeClient]:
    http = stripe.RequestsClient(timeout=10)
    yield stripe.StripeClient(
        SECRET_KEY, http_client=http, base_addresses={"api": stripe_account.url}, max_network_retries=0
    )
    http.close()


def authorize(client: stripe.StripeClient, **params: Any) -> stripe.PaymentIntent:
    return client.v1.payment_intents.create({"amount": 1000, **CARD, "expand": ["latest_charge"], **params})


def test_payment_is_authorized_captured_and_refunded(client: stripe.StripeClient) -> None:
    intent = authorize(client, metadata={"order": "7"})
    assert (intent.status, intent.amount_capturable, intent.metadata["order"]) == ("requires_capture", 1000, "7")
    assert intent.latest_charge.payment_method_details.card.capture_before > intent.created
    intent = client.v1.payment_intents.capture(intent.id, {"amount_to_capture": 600})
    assert (intent.status, intent.amount_received) == ("succeeded", 600)
    refund = client.v1.refunds.create({"payment_intent": intent.id, "amount": 100, "reason": "requested_by_customer"})
    assert refund.status == "succeeded"
    assert [item.id for item in client.v1.refunds.list({"payment_intent": intent.id})] == [refund.id]


def test_multicapture_must_be_enabled_and_requested(client: stripe.StripeClient, stripe_account: StripeAccount) -> None:
    stripe_account.behave(multicapture=True)
    with pytest.raises(stripe.InvalidRequestError, match="multicapture"):
        client.v1.payment_intents.capture(authorize(client).id, {"amount_to_capture": 1, "final_capture": False})
    intent = authorize(client, payment_method_options=MULTICAPTURE)
    part = client.v1.payment_intents.capture(intent.id, {"amount_to_capture": 600, "final_capture": False})
    assert (part.status, part.amount_capturable, part.amount_received) == ("requires_capture", 400, 600)
    assert client.v1.payment_intents.cancel(intent.id).status == "canceled"


def test_a_declined_card_is_a_card_error_with_its_intent(client: stripe.StripeClient) -> None:
    with pytest.raises(stripe.CardError) as caught:
        authorize(client, payment_method="pm_card_visa_chargeDeclinedLostCard")
    assert caught.value.code == "card_declined"
    assert caught.value.error.decline_code == "lost_card"
    assert caught.value.error.payment_intent.status == "requires_payment_method"


def test_idempotent_response_is_replayed_for_24_hours(
    client: stripe.StripeClient, stripe_account: StripeAccount
) -> None:
    def create(amount: int) -> str:
        return client.v1.payment_intents.create({**CARD, "amount": amount}, {"idempotency_key": "once"}).id

    first = create(1000)
    assert create(1000) == first
    with pytest.raises(stripe.IdempotencyError):
        create(1001)
    stripe_account.later(hours=24)
    assert create(1000) != first


def test_server_error_is_replayed(client: stripe.StripeClient, stripe_account: StripeAccount) -> None:
    stripe_account.behave(fault="error_after")
    for fault in ("none", "none"):
        with pytest.raises(stripe.APIError) as caught:
            client.v1.payment_intents.create({**CARD, "amount": 1000}, {"idempotency_key": "once"})
        stripe_account.behave(fault=fault)
    assert caught.value.headers["Idempotent-Replayed"] == "true"
    assert len(client.v1.payment_intents.list().data) == 1


def test_events_include_the_idempotency_key(client: stripe.StripeClient) -> None:
    client.v1.payment_intents.create({**CARD, "amount": 1000}, {"idempotency_key": "once"})
    (event,) = client.v1.events.list({"type": "payment_intent.amount_capturable_updated"})
    assert event.request.idempotency_key == "once"
    assert event.data.object.amount_capturable == 1000


def test_a_customer_pays_in_a_checkout_session(client: stripe.StripeClient, stripe_account: StripeAccount) -> None:
    item = {"price_data": {"currency": "eur", "unit_amount": 500, "product_data": {"name": "Cup"}}, "quantity": 2}
    session = client.v1.checkout.sessions.create(
        {"mode": "payment", "line_items": [item], "payment_intent_data": {"capture_method": "manual"}}
    )
    assert (session.status, session.payment_intent) == ("open", None)
    session = client.v1.checkout.sessions.update(session.id, {"metadata": {"order": "o1"}})
    assert session.metadata["order"] == "o1"
    stripe_account.acts(session.id)
    session = client.v1.checkout.sessions.retrieve(session.id, {"expand": ["payment_intent"]})
    assert (session.status, session.payment_status) == ("complete", "unpaid")
    assert (session.payment_intent.status, session.payment_intent.amount) == ("requires_capture", 1000)


def test_a_refund_may_fail_after_it_has_succeeded(client: stripe.StripeClient, stripe_account: StripeAccount) -> None:
    intent = authorize(client, payment_method="pm_card_refundFail", capture_method="automatic")
    refund = client.v1.refunds.create({"payment_intent": intent.id})
    assert refund.status == "succeeded"
    stripe_account.later(days=4)
    refund = client.v1.refunds.retrieve(refund.id)
    assert (refund.status, refund.failure_reason) == ("failed", "expired_or_canceled_card")


def test_lists_are_paginated(client: stripe.StripeClient) -> None:
    created = [authorize(client).id for _ in range(5)]
    page = client.v1.payment_intents.list({"limit": 2})
    assert [item.id for item in page.auto_paging_iter()] == created[::-1]


@pytest.mark.parametrize(
    ("params", "code"),
    [
        ({"payment_method_types": ["card"]}, "payment_method_types_no_longer_supported"),
        ({"colour": "red"}, "parameter_unknown"),
        ({"payment_method": "pm_nobody"}, "resource_missing"),
    ],
)
def test_invalid_parameters_are_rejected(client: stripe.StripeClient, params: dict[str, Any], code: str) -> None:
    with pytest.raises(stripe.InvalidRequestError) as caught:
        authorize(client, **params)
    assert caught.value.code == code


def test_only_test_mode_keys_are_accepted(stripe_account: StripeAccount) -> None:
    http = stripe.RequestsClient(timeout=10)
    live_client = stripe.StripeClient("sk_live_x", http_client=http, base_addresses={"api": stripe_account.url})
    with pytest.raises(stripe.AuthenticationError):
        live_client.v1.payment_intents.list()
    http.close()
