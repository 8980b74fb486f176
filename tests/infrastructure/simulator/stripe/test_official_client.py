"""Stripe's own client takes the stand-in for Stripe."""

from collections.abc import Iterator
from typing import Any

import pytest
import stripe

from tests.servers.stripe import SECRET_KEY, StripeAccount

CARD = {"currency": "eur", "capture_method": "manual", "confirm": True, "payment_method": "pm_card_visa"}
SEVERAL = {"card": {"request_multicapture": "if_available"}}


@pytest.fixture
def client(stripe_account: StripeAccount) -> Iterator[stripe.StripeClient]:
    http = stripe.RequestsClient(timeout=10)
    yield stripe.StripeClient(
        SECRET_KEY, http_client=http, base_addresses={"api": stripe_account.url}, max_network_retries=0
    )
    http.close()


def held(client: stripe.StripeClient, **more: Any) -> stripe.PaymentIntent:
    return client.v1.payment_intents.create({"amount": 1000, **CARD, "expand": ["latest_charge"], **more})


def test_a_payment_is_held_captured_and_refunded(client: stripe.StripeClient) -> None:
    intent = held(client, metadata={"order": "7"})
    assert (intent.status, intent.amount_capturable, intent.metadata["order"]) == ("requires_capture", 1000, "7")
    assert intent.latest_charge.payment_method_details.card.capture_before > intent.created
    intent = client.v1.payment_intents.capture(intent.id, {"amount_to_capture": 600})
    assert (intent.status, intent.amount_received) == ("succeeded", 600)
    refund = client.v1.refunds.create({"payment_intent": intent.id, "amount": 100, "reason": "requested_by_customer"})
    assert refund.status == "succeeded"
    assert [one.id for one in client.v1.refunds.list({"payment_intent": intent.id})] == [refund.id]


def test_several_captures_need_the_account_and_the_checkout(
    client: stripe.StripeClient, stripe_account: StripeAccount
) -> None:
    stripe_account.behave(multicapture=True)
    with pytest.raises(stripe.InvalidRequestError, match="multicapture"):
        client.v1.payment_intents.capture(held(client).id, {"amount_to_capture": 1, "final_capture": False})
    intent = held(client, payment_method_options=SEVERAL)
    part = client.v1.payment_intents.capture(intent.id, {"amount_to_capture": 600, "final_capture": False})
    assert (part.status, part.amount_capturable, part.amount_received) == ("requires_capture", 400, 600)
    assert client.v1.payment_intents.cancel(intent.id).status == "canceled"


def test_a_declined_card_is_a_card_error_with_its_intent(client: stripe.StripeClient) -> None:
    with pytest.raises(stripe.CardError) as caught:
        held(client, payment_method="pm_card_visa_chargeDeclinedLostCard")
    assert caught.value.code == "card_declined"
    assert caught.value.error.decline_code == "lost_card"
    assert caught.value.error.payment_intent.status == "requires_payment_method"


def test_a_key_is_remembered_with_its_answer_for_a_day(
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


def test_an_error_is_remembered_too(client: stripe.StripeClient, stripe_account: StripeAccount) -> None:
    stripe_account.behave(fault="error_after")
    for fault in ("none", "none"):
        with pytest.raises(stripe.APIError) as caught:
            client.v1.payment_intents.create({**CARD, "amount": 1000}, {"idempotency_key": "once"})
        stripe_account.behave(fault=fault)
    assert caught.value.headers["Idempotent-Replayed"] == "true"
    assert len(client.v1.payment_intents.list().data) == 1


def test_events_keep_the_key_of_their_request(client: stripe.StripeClient) -> None:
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
    intent = held(client, payment_method="pm_card_refundFail", capture_method="automatic")
    refund = client.v1.refunds.create({"payment_intent": intent.id})
    assert refund.status == "succeeded"
    stripe_account.later(days=4)
    refund = client.v1.refunds.retrieve(refund.id)
    assert (refund.status, refund.failure_reason) == ("failed", "expired_or_canceled_card")


def test_lists_are_read_page_by_page(client: stripe.StripeClient) -> None:
    made = [held(client).id for _ in range(5)]
    found = client.v1.payment_intents.list({"limit": 2})
    assert [one.id for one in found.auto_paging_iter()] == made[::-1]


@pytest.mark.parametrize(
    ("more", "code"),
    [
        ({"payment_method_types": ["card"]}, "payment_method_types_no_longer_supported"),
        ({"colour": "red"}, "parameter_unknown"),
        ({"payment_method": "pm_nobody"}, "resource_missing"),
    ],
)
def test_what_stripe_does_not_take_is_refused(client: stripe.StripeClient, more: dict[str, Any], code: str) -> None:
    with pytest.raises(stripe.InvalidRequestError) as caught:
        held(client, **more)
    assert caught.value.code == code


def test_only_test_keys_are_taken(stripe_account: StripeAccount) -> None:
    http = stripe.RequestsClient(timeout=10)
    stranger = stripe.StripeClient("sk_live_x", http_client=http, base_addresses={"api": stripe_account.url})
    with pytest.raises(stripe.AuthenticationError):
        stranger.v1.payment_intents.list()
    http.close()
