"""Stripe captures, voids and refunds, including lost and replayed responses."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from msgspec.structs import replace

from orderwright.domain.errors import Incident, OutcomeUnknown, Poison, RateLimited, Transient
from orderwright.domain.outside import (
    PaymentAnswer,
    PaymentCaptured,
    PaymentRefunded,
    PaymentVoided,
    Pending,
    Refused,
)
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway
from tests.kit.servers.stripe import StripeAccount
from tests.kit.stripe_builders import authorization, capture, eur, refund, void
from tests.kit.waiting import await_that

# captures


def test_single_capture_releases_the_remainder(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid()
    response = gateway.capture(capture(payment, 400))
    assert response == PaymentCaptured(reference=stripe_account.all("charge")[0]["id"], amount=eur(400))
    assert gateway.capture(capture(payment, 600, parcel=2)) == Refused(code="authorization_voided")
    assert gateway.void(void(payment)) == PaymentVoided(reference=payment)


def test_final_multicapture_releases_the_remainder(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    stripe_account.behave(multicapture=True)
    payment = stripe_account.paid()
    requests = [capture(payment, 400), capture(payment, 300, parcel=2), capture(payment, 200, parcel=3, last=True)]
    responses = [gateway.capture(request) for request in requests]
    assert [response.amount for response in responses if isinstance(response, PaymentCaptured)] == [
        eur(400),
        eur(300),
        eur(200),
    ]
    (intent,) = stripe_account.all("payment_intent")
    assert (intent["status"], intent["amount_received"], intent["amount_capturable"]) == ("succeeded", 900, 0)
    assert gateway.capture(requests[-1]) == gateway.inquire(requests[-1]) == responses[-1]


@pytest.mark.parametrize("last", [False, True])
@pytest.mark.parametrize("multicapture", [False, True])
def test_capture_is_not_duplicated_after_a_lost_response(
    gateway: StripeGateway, stripe_account: StripeAccount, multicapture: bool, last: bool
) -> None:
    stripe_account.behave(multicapture=multicapture)
    request = capture(stripe_account.paid(), 400, last=last)
    assert gateway.inquire(request) is None
    stripe_account.behave(fault="lose_answer")
    with pytest.raises(OutcomeUnknown):
        gateway.capture(request)
    stripe_account.behave(fault="none")
    result = gateway.inquire(request)
    assert isinstance(result, PaymentCaptured)
    assert result.amount == eur(400)
    assert gateway.capture(request) == result
    stripe_account.advance_clock(hours=25)  # the idempotency key expires, but the capture can still be found
    assert gateway.inquire(request) == gateway.capture(request) == result
    assert stripe_account.all("payment_intent")[0]["amount_received"] == 400


def test_capture_after_expiry_is_rejected(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid()
    stripe_account.advance_clock(days=8)
    for last in (False, True):
        assert gateway.capture(capture(payment, last=last)) == Refused(code="authorization_expired")
    assert gateway.inquire(capture(payment)) == Refused(code="authorization_expired")


def test_capture_in_the_stripe_dashboard_is_reported_as_captured_elsewhere(
    gateway: StripeGateway, stripe_account: StripeAccount
) -> None:
    payment = stripe_account.paid()
    stripe_account.post(f"payment_intents/{payment}/capture")
    for last in (False, True):
        assert gateway.capture(capture(payment, last=last)) == Refused(code="captured_elsewhere")


def test_capture_cannot_exceed_the_authorization(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    request = capture(stripe_account.paid(), 1001)
    assert gateway.capture(request) == Refused(code="amount_exceeds_authorized")
    assert gateway.inquire(request) is None


# voids


def test_void_succeeds_even_if_already_voided_or_expired(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment, expired = stripe_account.paid(), stripe_account.paid()
    assert gateway.inquire(void(payment)) is None
    voided = PaymentVoided(reference=payment)
    assert gateway.void(void(payment)) == gateway.void(void(payment, key="another")) == voided
    assert gateway.inquire(void(payment)) == voided
    stripe_account.advance_clock(days=8)
    assert gateway.void(void(expired, key="late")) == PaymentVoided(reference=expired)


def test_fully_captured_payment_cannot_be_voided(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid(capture_method="automatic")
    assert gateway.void(void(payment)) == gateway.inquire(void(payment)) == Refused(code="nothing_to_void")


# refunds


def captured_payment(account: StripeAccount, card: str = "pm_card_visa") -> str:
    return account.paid(card=card, capture_method="automatic")


def test_refunds_are_idempotent_and_limited_to_the_captured_amount(
    gateway: StripeGateway, stripe_account: StripeAccount
) -> None:
    payment = captured_payment(stripe_account)
    assert gateway.inquire(refund(payment, 300)) is None
    first = gateway.refund(refund(payment, 300))
    assert isinstance(first, PaymentRefunded)
    assert gateway.refund(refund(payment, 300)) == gateway.inquire(refund(payment, 300)) == first
    stripe_account.post("refunds", {"payment_intent": payment, "amount": 200})  # a manual refund
    assert gateway.refund(refund(payment, 501, number=2)) == Refused(code="amount_exceeds_captured")
    assert isinstance(gateway.refund(refund(payment, 500, number=3)), PaymentRefunded)
    assert gateway.refund(refund(payment, 1, number=4)) == Refused(code="charge_already_refunded")


def test_refund_is_pending_until_it_settles(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    request = refund(captured_payment(stripe_account, "pm_card_pendingRefund"))
    pending = gateway.refund(request)
    assert isinstance(pending, Pending)
    assert pending == gateway.inquire(request)
    stripe_account.advance_clock(days=4)
    assert gateway.inquire(request) == PaymentRefunded(reference=pending.reference, amount=eur(1000))


def test_status_lookup_reports_a_refund_that_failed_after_success(
    gateway: StripeGateway, stripe_account: StripeAccount
) -> None:
    request = refund(captured_payment(stripe_account, "pm_card_refundFail"))
    assert isinstance(gateway.refund(request), PaymentRefunded)
    stripe_account.advance_clock(days=4)
    assert gateway.inquire(request) == Refused(code="expired_or_canceled_card")


# idempotency and errors


def test_server_error_is_replayed_and_status_lookup_finds_the_outcome(
    gateway: StripeGateway, stripe_account: StripeAccount
) -> None:
    for fault, found in (("error_before", False), ("error_after", True)):
        request = capture(stripe_account.paid(), last=True)
        request = replace(request, key=fault)
        stripe_account.behave(fault=fault)
        with pytest.raises(OutcomeUnknown, match="status 500"):
            gateway.capture(request)
        stripe_account.behave(fault="none")
        with pytest.raises(OutcomeUnknown, match="replayed from the first request") as replayed:
            gateway.capture(request)
        assert replayed.value.remembered
        assert (gateway.inquire(request) is not None) == found


def test_concurrent_duplicate_has_an_unknown_outcome_until_the_first_finishes(
    gateway: StripeGateway, stripe_account: StripeAccount
) -> None:
    request = capture(stripe_account.paid(), last=True)
    stripe_account.behave(slow_s=1)
    with ThreadPoolExecutor(1) as pool:
        first = pool.submit(gateway.capture, request)
        await_that(lambda: request.key in stripe_account._server.handler._idempotency._entries)
        with pytest.raises(OutcomeUnknown, match="idempotency_key_in_use"):
            gateway.capture(request)
        assert isinstance(first.result(), PaymentCaptured)
    assert gateway.capture(request) == first.result()


def test_idempotency_key_reuse_raises_incident(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid()
    gateway.capture(capture(payment, 400, last=True))
    with pytest.raises(Incident, match=r"A-1\+1:capture:1"):
        gateway.capture(capture(payment, 401, last=True))


@pytest.mark.parametrize(("fault", "error"), [("too_many", RateLimited), ("lock_timeout", Transient)])
def test_throttled_request_has_no_effect(
    gateway: StripeGateway, stripe_account: StripeAccount, fault: str, error: type[Exception]
) -> None:
    request = capture(stripe_account.paid(), last=True)
    stripe_account.behave(fault=fault)
    with pytest.raises(Transient) as caught:
        gateway.capture(request)
    assert type(caught.value) is error
    stripe_account.behave(fault="none")
    assert isinstance(gateway.capture(request), PaymentCaptured)


def test_a_key_that_is_too_long_is_sent_as_its_hash(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    request = replace(capture(stripe_account.paid()), key="%E6%B3%A8" * 64 + "+1:capture:1")
    first = gateway.capture(request)
    assert isinstance(first, PaymentCaptured)
    assert gateway.capture(request) == gateway.inquire(request) == first


GatewayCall = Callable[[StripeGateway], PaymentAnswer]


@pytest.mark.parametrize(
    "act",
    [
        lambda gateway: gateway.capture(capture("pi_elsewhere")),
        lambda gateway: gateway.capture(capture("pi_elsewhere", last=True)),
        lambda gateway: gateway.void(void("pi_elsewhere")),
        lambda gateway: gateway.refund(refund("pi_elsewhere")),
        lambda gateway: gateway.void(void("pi_1/../../refunds")),
    ],
)
def test_unknown_payment_raises_poison(gateway: StripeGateway, act: GatewayCall) -> None:
    with pytest.raises(Poison):
        act(gateway)


def test_zero_decimal_currency_round_trips(gateway: StripeGateway, stripe_account: StripeAccount) -> None:
    payment = stripe_account.paid(500_00, currency="isk")
    request = replace(authorization(payment), amount=Money(amount=500, currency="ISK"))
    response = gateway.authorize(request)
    assert getattr(response, "amount", None) == request.amount
    captured = gateway.capture(replace(capture(payment), amount=request.amount))
    assert isinstance(captured, PaymentCaptured)
    assert captured.amount == request.amount
    assert stripe_account.all("payment_intent")[0]["amount_received"] == 500_00
