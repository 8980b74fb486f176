"""Stripe adapter error handling: malformed responses, error classification and secret key redaction."""

import json
import logging
import traceback
from contextlib import closing

import pytest

from orderwright.domain.errors import Misconfigured, OrderwrightError, OutcomeUnknown, Poison, Transient, Unavailable
from orderwright.domain.outside import PaymentDeclined, Refused
from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway, stripe_gateway
from tests.integration.infrastructure.gateways.broken_responses import MAY_HAVE_ACTED
from tests.kit.servers.scripted_server import ScriptedServer, http_response, respond_with, scripted_server
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount
from tests.kit.stripe_builders import authorization, capture, refund, void

INTENT = {
    "id": "pi_1",
    "object": "payment_intent",
    "status": "succeeded",
    "created": 1_790_000_000,
    "currency": "eur",
    "amount": 1000,
    "amount_received": 1000,
}
FINAL_CAPTURE = capture("pi_1", last=True)


def gateway_for(server: ScriptedServer, secret_key: str = SECRET_KEY) -> StripeGateway:
    return stripe_gateway(secret_key, base_url=server.url, threads=1, deadline_s=20)


def error_response(status: str, more: str = "", **error: str) -> bytes:
    body = json.dumps({"error": {"type": "invalid_request_error", **error}}).encode()
    return http_response(body, status=status, more=more)


@pytest.mark.parametrize("how", MAY_HAVE_ACTED)
def test_the_outcome_of_a_capture_is_unknown_when_stripe(how: str) -> None:
    with (
        scripted_server(MAY_HAVE_ACTED[how]) as server,
        closing(gateway_for(server)) as gateway,
        pytest.raises(OutcomeUnknown),
    ):
        gateway.capture(FINAL_CAPTURE)


@pytest.mark.parametrize("how", MAY_HAVE_ACTED)
def test_status_lookup_failure_is_transient_when_stripe(how: str) -> None:
    with (
        scripted_server(MAY_HAVE_ACTED[how]) as server,
        closing(gateway_for(server)) as gateway,
        pytest.raises(Transient) as caught,
    ):
        gateway.inquire(FINAL_CAPTURE)
    assert type(caught.value) is Transient


@pytest.mark.parametrize(
    "changes",
    [
        {"id": ""},
        {"id": "4242 4242 4242 4242"},
        {"status": "asleep"},
        {"amount_received": "1000"},
        {"amount_received": -1},
        {"currency": None},
        {"latest_charge": "ch_1"},
        {"latest_charge": {"id": "ch_1"}},
    ],
)
def test_invalid_object_is_an_unknown_outcome(changes: dict[str, object]) -> None:
    script = respond_with(http_response(json.dumps({**INTENT, **changes}).encode()))
    with scripted_server(script) as server, closing(gateway_for(server)) as gateway, pytest.raises(OutcomeUnknown):
        gateway.capture(FINAL_CAPTURE)


@pytest.mark.parametrize(
    ("payload", "error"),
    [
        (error_response("400 Bad Request"), Poison),
        (error_response("400 Bad Request", "Stripe-Should-Retry: true\r\n"), Transient),
        (error_response("401 Unauthorized"), Transient),
        (error_response("403 Forbidden"), Transient),
        (error_response("409 Conflict", code="idempotency_key_in_use"), OutcomeUnknown),
        (error_response("424 Failed Dependency"), OutcomeUnknown),
        (http_response(b"{}", status="400 Bad Request"), OutcomeUnknown),
        (http_response(b"<html>", status="404 Not Found", kind="text/html"), OutcomeUnknown),
    ],
)
def test_errors_are_classified(payload: bytes, error: type[OrderwrightError]) -> None:
    for operation in ("capture", "void", "refund"):
        request = {"capture": FINAL_CAPTURE, "void": void("pi_1"), "refund": refund("pi_1")}[operation]
        expected = Transient if (operation, error) == ("void", OutcomeUnknown) else error  # a void reads first
        with scripted_server(respond_with(payload)) as server, closing(gateway_for(server)) as gateway:
            with pytest.raises(expected) as caught:
                getattr(gateway, operation)(request)
            assert isinstance(caught.value, OutcomeUnknown) == (expected is OutcomeUnknown)


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        ("charge_already_refunded", "charge_already_refunded"),
        ("charge_disputed", "charge_disputed"),
        ("charge_not_refundable", "charge_not_refundable"),
        ("refund_disputed_payment", "charge_disputed"),
    ],
)
def test_a_refund_that_stripe_declines_is_refused(code, reason):
    script = respond_with(error_response("400 Bad Request", code=code))
    with scripted_server(script) as server, closing(gateway_for(server)) as gateway:
        assert gateway.refund(refund("pi_1")) == Refused(code=reason)


def test_a_refund_that_may_have_been_paid_is_not_refused():
    script = respond_with(error_response("400 Bad Request", code="return_intent_already_processed"))
    with scripted_server(script) as server, closing(gateway_for(server)) as gateway, pytest.raises(Poison):
        gateway.refund(refund("pi_1"))


def test_error_includes_the_request_id(stripe_account: StripeAccount) -> None:
    script = respond_with(error_response("500 Internal Server Error", "Request-Id: req_123\r\n"))
    with (
        scripted_server(script) as server,
        closing(gateway_for(server)) as gateway,
        pytest.raises(OutcomeUnknown, match="req_123"),
    ):
        gateway.capture(FINAL_CAPTURE)


# the secret key


@pytest.mark.parametrize("status", ["400 Bad Request", "401 Unauthorized", "402 Payment Required", "500 Oops"])
@pytest.mark.parametrize("key", [SECRET_KEY, "rkcs_test_sandbox"])
def test_secret_key_never_appears_in_errors_logs_or_results(
    key: str, status: str, caplog: pytest.LogCaptureFixture
) -> None:
    """The server echoes the key in every field."""
    caplog.set_level(logging.DEBUG)
    fields = dict.fromkeys(("type", "code", "decline_code", "param", "message"), f"Invalid API Key: {key}")
    script = respond_with(error_response(status, f"Request-Id: {key}\r\n", **fields))
    with scripted_server(script) as server, closing(gateway_for(server, key)) as gateway:
        with pytest.raises(OrderwrightError) as caught:
            gateway.capture(FINAL_CAPTURE)
        output = "".join(traceback.format_exception(caught.value)) + repr(caught.value) + repr(vars(gateway))
    assert key not in output + caplog.text
    declined = error_response("402 Payment Required", type="card_error", decline_code=key)
    with scripted_server(respond_with(declined)) as server, closing(gateway_for(server, key)) as gateway:
        result = gateway.authorize(authorization("cus_1/pm_1"))
    assert isinstance(result, PaymentDeclined)
    assert key not in repr(result)


def test_the_key_of_a_sandbox_without_an_account_is_a_test_key(stripe_account: StripeAccount) -> None:
    assert stripe_account.gateway("rkcs_test_sandbox").mode() == "test"


@pytest.mark.parametrize("key", ["", "pk_live_public", "rkcs_live_1", "sk_live_a\r\nx: y", " sk_test_1", "sk_test_ü"])
def test_malformed_secret_key_is_rejected_at_startup_without_leaking_it(key: str) -> None:
    with pytest.raises(Misconfigured) as caught:
        stripe_gateway(key, threads=1, deadline_s=1)
    assert not key or key not in str(caught.value)


def test_check_verifies_the_secret_key(stripe_account: StripeAccount, gateway: StripeGateway) -> None:
    assert gateway.mode() == "test"
    unauthorized = stripe_gateway("sk_live_x", base_url=stripe_account.url, threads=1, deadline_s=10)
    with closing(unauthorized), pytest.raises(Misconfigured, match="Invalid API Key"):
        unauthorized.mode()
    stripe_account.close()
    with pytest.raises(Unavailable):
        stripe_gateway(SECRET_KEY, base_url=stripe_account.url, threads=1, deadline_s=10).mode()


def test_request_has_authentication_version_and_idempotency_headers() -> None:
    received: list[bytes] = []
    script = respond_with(http_response(json.dumps(INTENT).encode()))

    def listen(peer: object) -> None:
        read = peer._read  # type: ignore[attr-defined]
        peer._read = lambda: received.append(read()) or received[-1]  # type: ignore[attr-defined]
        script(peer)  # type: ignore[arg-type]

    with scripted_server(listen) as server, closing(gateway_for(server)) as gateway:
        gateway.capture(FINAL_CAPTURE)
    head, _, body = b"".join(received).partition(b"\r\n\r\n")
    assert f"\r\nauthorization: Bearer {SECRET_KEY}\r\n".encode() in head
    assert b"\r\nstripe-version: 2026-11-18.endive\r\n" in head
    assert b"\r\ncontent-type: application/x-www-form-urlencoded\r\n" in head
    assert b"\r\nidempotency-key: A-1+1:capture:1\r\n" in head
    assert body.startswith(b"amount_to_capture=1000&metadata%5Borderwright_capture%5D=")
