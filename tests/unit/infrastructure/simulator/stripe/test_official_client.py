"""Test the fake Stripe server with Stripe's official Python client."""

from collections.abc import Iterator
from typing import Any
from urllib.error import HTTPError

import pytest
import stripe

from tests.kit.servers.stripe import SECRET_KEY, StripeAccount

CARD = {"currency": "eur", "capture_method": "manual", "confirm": True, "payment_method": "pm_card_visa"}
MULTICAPTURE = {"card": {"request_multicapture": "if_available"}}
LINE_ITEMS = {"line_items": [{"product_name": "Cup", "unit_cost": 500, "quantity": 2}]}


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
    done = client.v1.payment_intents.capture(intent.id, {"amount_to_capture": 0, "final_capture": True})
    assert (done.status, done.amount_capturable, done.amount_received) == ("succeeded", 0, 600)


def test_line_items_must_add_up_unless_the_request_opts_out(client):
    with pytest.raises(stripe.InvalidRequestError, match="add up to 1000"):
        authorize(client, amount=999, amount_details=LINE_ITEMS)
    intent = authorize(client, amount_details=LINE_ITEMS)
    with pytest.raises(stripe.InvalidRequestError, match="add up to 1000"):
        client.v1.payment_intents.capture(intent.id, {"amount_to_capture": 600})
    params = {"amount_to_capture": 600, "amount_details": {"enforce_arithmetic_validation": False}}
    assert client.v1.payment_intents.capture(intent.id, params).amount_received == 600


def test_only_the_first_multicapture_decides_whether_there_are_line_items(client, stripe_account):
    stripe_account.behave(multicapture=True)
    intent = authorize(client, amount_details=LINE_ITEMS, payment_method_options=MULTICAPTURE)

    def capture(**details):
        params = {"amount_to_capture": 300, "final_capture": False, "amount_details": details}
        return client.v1.payment_intents.capture(intent.id, params).amount_received

    with pytest.raises(stripe.InvalidRequestError, match="pass or unset"):
        capture(enforce_arithmetic_validation=False)
    assert capture(line_items="") == 300
    with pytest.raises(stripe.InvalidRequestError, match="cannot add"):
        capture(**LINE_ITEMS)
    assert capture() == 600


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
    stripe_account.advance_clock(hours=24)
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
    stripe_account.complete_customer_action(session.id)
    session = client.v1.checkout.sessions.retrieve(session.id, {"expand": ["payment_intent"]})
    assert (session.status, session.payment_status) == ("complete", "unpaid")
    assert (session.payment_intent.status, session.payment_intent.amount) == ("requires_capture", 1000)


def test_a_refund_may_fail_after_it_has_succeeded(client: stripe.StripeClient, stripe_account: StripeAccount) -> None:
    intent = authorize(client, payment_method="pm_card_refundFail", capture_method="automatic")
    refund = client.v1.refunds.create({"payment_intent": intent.id})
    assert refund.status == "succeeded"
    stripe_account.advance_clock(days=4)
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


def test_failed_attempt_can_be_confirmed_again(client):
    with pytest.raises(stripe.CardError) as caught:
        authorize(client, payment_method="pm_card_chargeDeclinedIncorrectCvc")
    error = caught.value.error
    assert (error.code, error.advice_code) == ("incorrect_cvc", "confirm_card_data")
    intent = client.v1.payment_intents.confirm(error.payment_intent.id, {"payment_method": "pm_card_visa"})
    assert (intent.status, intent.last_payment_error) == ("requires_capture", None)
    assert [item.status for item in client.v1.charges.list({"payment_intent": intent.id})] == ["succeeded", "failed"]


def test_disputed_charge_is_refundable_only_after_a_win(client, stripe_account):
    payment = authorize(client, capture_method="automatic").id
    dispute = stripe_account.dispute(payment)
    for status in ("lost", "won"):
        with pytest.raises(stripe.InvalidRequestError) as caught:
            client.v1.refunds.create({"payment_intent": payment})
        assert caught.value.code == "charge_disputed"
        stripe_account.set_status(dispute, status)
    client.v1.refunds.create({"payment_intent": payment})
    (found,) = client.v1.disputes.list({"expand": ["data.charge", "data.charge.refunds"]})
    assert (found.charge.disputed, found.charge.refunded, found.charge.refunds.data[0].amount) == (True, True, 1000)


def test_refund_is_pending_while_the_balance_is_low(client, stripe_account):
    stripe_account.behave(low_balance=True)
    refund = client.v1.refunds.create({"payment_intent": authorize(client, capture_method="automatic").id})
    stripe_account.advance_clock(days=9)
    assert client.v1.refunds.retrieve(refund.id).pending_reason == "insufficient_funds"
    stripe_account.behave(low_balance=False)
    assert client.v1.refunds.retrieve(refund.id).status == "succeeded"
    stripe_account.set_status(refund.id, "failed")
    assert client.v1.charges.retrieve(refund.charge).amount_refunded == 0


def test_unpaid_checkout_is_cancelled_by_expiring_its_session(client, stripe_account):
    item = {"price_data": {"currency": "eur", "unit_amount": 500}}
    session = client.v1.checkout.sessions.create({"mode": "payment", "line_items": [item]})
    with pytest.raises(HTTPError, match="402") as rejected:
        stripe_account.complete_customer_action(session.id, "pm_card_visa_chargeDeclined")
    rejected.value.close()
    payment = client.v1.checkout.sessions.retrieve(session.id).payment_intent
    with pytest.raises(stripe.InvalidRequestError, match="Expire the session"):
        client.v1.payment_intents.cancel(payment)
    assert client.v1.checkout.sessions.expire(session.id).status == "expired"
    assert client.v1.payment_intents.retrieve(payment).status == "canceled"


def test_events_are_filtered_paged_and_kept_for_30_days(client, stripe_account):
    payments = [authorize(client).id for _ in range(4)]
    filters = {"types": ["payment_intent.created"], "limit": 2}
    *_, oldest = client.v1.events.list(filters).auto_paging_iter()
    newer = client.v1.events.list({**filters, "ending_before": oldest.id}).auto_paging_iter()
    assert [event.data.object.id for event in newer] == payments[1:]
    assert not client.v1.events.list({"created": {"lt": oldest.created}}).data
    stripe_account.advance_clock(days=31)
    assert not client.v1.events.list(filters).data


def test_payment_method_limits_the_amount_and_must_be_allowed(client):
    assert authorize(client, amount=10**9).status == "requires_capture"
    with pytest.raises(stripe.InvalidRequestError, match="9 digits"):
        authorize(client, amount=10**9, payment_method="pm_card_amex")
    with pytest.raises(stripe.InvalidRequestError, match="not allowed"):
        authorize(client, payment_method="pm_link", allowed_payment_method_types=["card"])
