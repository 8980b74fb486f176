"""Stripe authorizations from checkout payments and saved payment methods."""

from datetime import UTC, datetime, timedelta
from urllib.error import HTTPError

import pytest

from orderwright.domain.errors import OutcomeUnknown, Poison, Transient
from orderwright.domain.outside import MUST_ACT, PaymentAuthorized, PaymentCaptured, PaymentDeclined, Pending
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway
from tests.kit.servers.stripe import StripeAccount
from tests.kit.stripe_builders import authorization, capture, eur, void

LINE_ITEMS = {"line_items[0][price_data][currency]": "eur", "line_items[0][price_data][unit_amount]": 1000}
MANUAL_CAPTURE = {"mode": "payment", "payment_intent_data[capture_method]": "manual"}


def intent(account: StripeAccount, intent_id: str) -> dict[str, object]:
    return account.get(f"payment_intents/{intent_id}")


def soft_decline(code: str) -> PaymentDeclined:
    return PaymentDeclined(code=code, hard=False)


def test_authorized_payment_is_accepted_and_tagged(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid(1200)
    response = gateway.authorize(authorization(payment, order="%231001"))
    charge = stripe_account.all("charge")[0]
    expires_at = datetime.fromtimestamp(charge["payment_method_details"]["card"]["capture_before"], UTC)
    assert response == PaymentAuthorized(
        reference=payment, amount=eur(1000), expires_at=expires_at, one_capture=True, one_use=True
    )
    metadata = {"orderwright_order": "#1001", "orderwright_key": "%231001:auth:1"}
    assert intent(stripe_account, payment)["metadata"] == metadata


def test_accepting_a_payment_is_idempotent(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    request = authorization(stripe_account.paid())
    first = gateway.authorize(request)
    assert isinstance(first, PaymentAuthorized)
    assert gateway.authorize(request) == gateway.inquire(request) == first


def test_tagging_error_is_not_replayed_on_retry(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    request = authorization(stripe_account.paid())
    stripe_account.behave(fault="error_before")
    with pytest.raises(Transient) as caught:
        gateway.authorize(request)
    assert type(caught.value) is Transient
    stripe_account.behave(fault="none")
    assert isinstance(gateway.authorize(request), PaymentAuthorized)


def test_multicapture_support_is_read_from_the_payment(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    stripe_account.behave(multicapture=True)
    response = gateway.authorize(authorization(stripe_account.paid()))
    assert isinstance(response, PaymentAuthorized)
    assert not response.one_capture


def test_automatic_capture_is_reported_as_captured(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid(capture_method="automatic")
    assert gateway.authorize(authorization(payment)) == PaymentCaptured(reference=payment, amount=eur(1000))


def test_bank_debit_is_pending_until_it_settles(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid(card="pm_usBankAccount_success", capture_method="automatic")
    request = authorization(payment)
    assert gateway.authorize(request) == Pending(reference=payment, after=timedelta(hours=1))
    stripe_account.advance_clock(days=4)
    assert gateway.inquire(request) == PaymentCaptured(reference=payment, amount=eur(1000))


def test_customer_has_an_hour_to_authenticate(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid(card="pm_card_authenticationRequired")
    assert gateway.authorize(authorization(payment)) == Pending(reference=payment, after=timedelta(minutes=1))
    stripe_account.advance_clock(hours=1)
    assert gateway.authorize(authorization(payment)) == soft_decline(MUST_ACT)
    stripe_account.complete_customer_action(payment)
    assert isinstance(gateway.authorize(authorization(payment, ordinal=2)), PaymentAuthorized)


def test_unconfirmed_payment_is_pending_until_the_checkout_timeout(
    gateway: StripeGateway, stripe_account: StripeAccount
) -> None:
    payment = stripe_account.post("payment_intents", {"amount": 1000, "currency": "eur"})["id"]
    assert isinstance(gateway.authorize(authorization(payment)), Pending)
    stripe_account.advance_clock(hours=2)
    assert gateway.authorize(authorization(payment)) == soft_decline(MUST_ACT)


def test_checkout_decline_is_never_final(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    with pytest.raises(HTTPError) as caught:
        stripe_account.paid(card="pm_card_visa_chargeDeclinedLostCard")
    caught.value.close()
    payment = stripe_account.all("payment_intent")[0]["id"]
    assert isinstance(gateway.authorize(authorization(payment)), Pending)
    stripe_account.advance_clock(hours=2)
    assert gateway.authorize(authorization(payment)) == soft_decline("lost_card")


def test_cancelled_or_expired_payment_is_declined(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    cancelled, expired = stripe_account.paid(), stripe_account.paid()
    stripe_account.post(f"payment_intents/{cancelled}/cancel")
    stripe_account.advance_clock(days=8)
    assert gateway.authorize(authorization(cancelled)) == soft_decline("authorization_voided")
    assert gateway.authorize(authorization(expired)) == soft_decline("authorization_expired")


def test_a_payment_must_cover_the_order_in_its_currency(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    assert gateway.authorize(authorization(stripe_account.paid(999))) == PaymentDeclined(
        code="less_held_than_ordered", hard=False, available=Money(amount=999, currency="EUR")
    )
    assert gateway.authorize(authorization(stripe_account.paid(currency="usd"))) == PaymentDeclined(
        code="currency_mismatch", hard=False, available=Money(amount=1000, currency="USD")
    )


def test_payment_cannot_be_used_for_a_second_order(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid()
    gateway.authorize(authorization(payment))
    assert gateway.authorize(authorization(payment, order="A-2")) == soft_decline("payment_of_another_order")


# checkout sessions


def test_the_payment_of_a_checkout_session_is_found(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    session = stripe_account.post("checkout/sessions", {**LINE_ITEMS, **MANUAL_CAPTURE})["id"]
    assert isinstance(gateway.authorize(authorization(session)), Pending)
    payment = stripe_account.complete_customer_action(session)["payment_intent"]
    response = gateway.authorize(authorization(session))
    assert isinstance(response, PaymentAuthorized)
    assert response.reference == payment


def test_unpaid_checkout_session_expires(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    session = stripe_account.post("checkout/sessions", {**LINE_ITEMS, **MANUAL_CAPTURE})["id"]
    stripe_account.advance_clock(hours=2)
    assert gateway.authorize(authorization(session)) == soft_decline(MUST_ACT)
    stripe_account.advance_clock(hours=24)
    assert gateway.authorize(authorization(session)) == soft_decline("checkout_expired")


# saved payment methods


@pytest.fixture
def customer(stripe_account: StripeAccount) -> str:
    return stripe_account.customer()


def test_a_stored_card_is_charged_once(gateway: StripeGateway, stripe_account: StripeAccount, customer: str) -> None:
    request = authorization(f"{customer}/pm_card_visa")
    assert gateway.inquire(request) is None
    first = gateway.authorize(request)
    assert isinstance(first, PaymentAuthorized)
    assert gateway.authorize(request) == gateway.inquire(request) == first
    assert len(stripe_account.all("payment_intent")) == 1


@pytest.mark.parametrize(
    ("card", "response"),
    [
        ("pm_card_visa_chargeDeclinedInsufficientFunds", soft_decline("insufficient_funds")),
        ("pm_card_visa_chargeDeclinedStolenCard", PaymentDeclined(code="stolen_card", hard=True)),
        ("pm_card_authenticationRequired", soft_decline(MUST_ACT)),
        ("pm_gone", soft_decline("resource_missing")),
    ],
)
def test_a_stored_card_may_be_declined(
    gateway: StripeGateway, customer: str, card: str, response: PaymentDeclined
) -> None:
    assert gateway.authorize(authorization(f"{customer}/{card}")) == response


def test_status_lookup_finds_a_decline_after_a_lost_response(
    gateway: StripeGateway, stripe_account: StripeAccount, customer: str
) -> None:
    request = authorization(f"{customer}/pm_card_visa_chargeDeclinedStolenCard")
    stripe_account.behave(fault="lose_answer")
    with pytest.raises(OutcomeUnknown):
        gateway.authorize(request)
    assert gateway.inquire(request) == PaymentDeclined(code="stolen_card", hard=True)


def test_status_lookup_follows_pagination(gateway: StripeGateway, stripe_account: StripeAccount, customer: str) -> None:
    request = authorization(f"{customer}/pm_card_visa")
    first = gateway.authorize(request)
    for _ in range(101):
        stripe_account.paid(customer=customer)
    assert gateway.inquire(request) == first


@pytest.mark.parametrize("ends", ["captured", "voided", "expired"])
def test_reauthorization_uses_the_card_saved_at_checkout(
    gateway: StripeGateway, stripe_account: StripeAccount, customer: str, ends: str
) -> None:
    payment = stripe_account.paid(customer=customer, setup_future_usage="off_session")
    gateway.authorize(authorization(payment))
    if ends == "captured":
        gateway.capture(capture(payment, 400))
    elif ends == "voided":
        gateway.void(void(payment))
    else:
        stripe_account.advance_clock(days=8)
    request = authorization(payment, amount=600, ordinal=2)
    assert gateway.inquire(request) is None
    second = gateway.authorize(request)
    assert isinstance(second, PaymentAuthorized)
    assert second.reference != payment
    assert second.amount == eur(600)
    assert gateway.authorize(request) == gateway.inquire(request) == second


def test_reauthorization_requires_a_saved_card(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid()
    gateway.authorize(authorization(payment))
    gateway.capture(capture(payment, 400))
    response = gateway.authorize(authorization(payment, amount=600, ordinal=2))
    assert response == soft_decline("no_stored_payment_method")


@pytest.mark.parametrize("token", ["tok_visa", "pi_1_secret_2", "cus_1", "pi_1/../x", "cus_1/pm_1?x=1"])
def test_invalid_token_raises_poison_without_leaking_it(gateway: StripeGateway, token: str) -> None:
    with pytest.raises(Poison) as caught:
        gateway.authorize(authorization(token))
    assert token not in str(caught.value)


def test_payment_of_another_account_raises_poison(gateway: StripeGateway) -> None:
    with pytest.raises(Poison, match="resource_missing"):
        gateway.authorize(authorization("pi_elsewhere"))
