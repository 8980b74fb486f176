"""Check that a payment gateway integration authorizes, captures, voids and refunds payments correctly."""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, datetime
from typing import Protocol

from msgspec.structs import replace

from orderwright.application.back_office.conformance.check import (
    Check,
    CheckFailed,
    CheckRunner,
    CheckSkipped,
    describe,
)
from orderwright.domain import outside
from orderwright.domain.errors import Transient, Unavailable

CONCURRENT_REQUESTS = 8


class PaymentSandbox(Protocol):
    """The test mode of a built-in payment provider."""

    def test_token(self) -> str:
        """Create a payment token that can be authorized repeatedly. Raise `Misconfigured` if the key does not allow it."""

    def checks(self) -> Sequence[Check]:
        """Return the checks of what the account supports."""


def _new_order(runner: CheckRunner, amount: int, token: str) -> outside.AuthorizePayment:
    order = runner.new_order_id()
    return outside.AuthorizePayment(key=f"{order}:auth:1", order_id=order, amount=runner.money(amount), token=token)


def _checkout_request(runner: CheckRunner, amount: int, *, captured: bool) -> outside.AuthorizePayment:
    """Return the request of a new order, with a payment of its own if the provider has a test checkout."""
    token = runner.test_payment(runner.money(amount), captured) if runner.test_payment else runner.token
    if not token:
        raise CheckSkipped(f"the provider's checkout has no {'captured' if captured else 'uncaptured'} payments")
    return _new_order(runner, amount, token)


def _authorize_request(runner: CheckRunner) -> outside.AuthorizePayment:
    """Return a request for an authorization, or for a captured payment if the checkout always captures."""
    with suppress(CheckSkipped):
        return _checkout_request(runner, 1000, captured=False)
    try:
        return _checkout_request(runner, 1000, captured=True)
    except CheckSkipped:
        raise CheckFailed("the token of a test payment", "no token") from None


def _authorize(runner: CheckRunner, amount: int = 1000) -> outside.PaymentAuthorized:
    return runner.expect(_checkout_request(runner, amount, captured=False), outside.PaymentAuthorized)


def _check_acceptance(runner: CheckRunner) -> None:
    """Pay for two orders, so that the token of a single payment fails only this check."""
    advice = "" if runner.test_payment else "; if a token names one checkout payment, pass --token-command instead"
    for _ in range(2):
        response = runner.send(_authorize_request(runner))
        is_prepaid = runner.test_payment and isinstance(response, outside.PaymentCaptured)
        if not (is_prepaid or isinstance(response, outside.PaymentAuthorized)):
            raise CheckFailed(f"authorized{advice}", response)


def _capture_request(
    runner: CheckRunner, authorization: outside.PaymentAuthorized, amount: int
) -> outside.CapturePayment:
    return outside.CapturePayment(
        key=f"{runner.new_order_id()}+1:capture:1", authorization=authorization.reference, amount=runner.money(amount)
    )


def _void_request(runner: CheckRunner, authorization: outside.PaymentAuthorized) -> outside.VoidPayment:
    return outside.VoidPayment(key=f"{runner.new_order_id()}:void:1", authorization=authorization.reference)


def _is_single_capture(runner: CheckRunner, authorization: outside.PaymentAuthorized) -> bool:
    """Return whether the first capture releases the rest of the authorization."""
    return runner.one_capture or authorization.one_capture


def _authorize_and_capture(runner: CheckRunner) -> tuple[str, str]:
    """Authorize and capture a payment, and return both references."""
    authorization = runner.send(_authorize_request(runner))
    if isinstance(authorization, outside.PaymentCaptured):
        return authorization.reference, authorization.reference
    if not isinstance(authorization, outside.PaymentAuthorized):
        raise CheckFailed("authorized", authorization)
    captured = runner.expect(_capture_request(runner, authorization, 1000), outside.PaymentCaptured)
    return authorization.reference, captured.reference


def _refund_request(runner: CheckRunner, captured: tuple[str, str], amount: int) -> outside.RefundPayment:
    authorization, capture = captured
    return outside.RefundPayment(
        key=f"{runner.new_order_id()}+1:refund:1:1",
        authorization=authorization,
        capture=capture,
        amount=runner.money(amount),
    )


def _check_amount_and_expiry(runner: CheckRunner) -> None:
    authorization = _authorize(runner, 1234)
    if authorization.amount != runner.money(1234):
        raise CheckFailed(f"the requested amount, 1234 {runner.currency} (minor units)", authorization)
    if authorization.expires_at <= datetime.now(UTC):
        raise CheckFailed("an authorization that expires in the future", authorization)


def _check_decline(runner: CheckRunner) -> None:
    if not runner.declined:
        raise CheckSkipped("pass --declined TOKEN with a payment token that the gateway declines")
    request = _new_order(runner, 1000, runner.declined)
    runner.expect_same(request, runner.expect(request, outside.PaymentDeclined))


def _check_idempotent_capture(runner: CheckRunner) -> None:
    """Repeat a capture of over half the authorization, so that a duplicate cannot succeed unnoticed."""
    request = _capture_request(runner, _authorize(runner, 1000), 600)
    captured = runner.expect(request, outside.PaymentCaptured)
    if captured.amount != request.amount:
        raise CheckFailed(f"the requested amount, 600 {runner.currency} (minor units)", captured)
    for _ in range(2):
        runner.expect_same(request, captured)


def _check_concurrent_captures(runner: CheckRunner) -> None:
    """Send one capture concurrently. Transient errors are allowed: some gateways ask duplicates to retry later."""
    request = _capture_request(runner, _authorize(runner, 1000), 600)

    def send(_: int) -> outside.Answer | None:
        try:
            return runner.service.call(request, inquire_first=False)
        except Unavailable:
            raise
        except Transient:
            return None

    with ThreadPoolExecutor(CONCURRENT_REQUESTS) as pool:
        responses = list(pool.map(send, range(CONCURRENT_REQUESTS)))
    captured = runner.expect(request, outside.PaymentCaptured)
    for response in responses:
        if response is not None and not isinstance(response, outside.Pending) and response != captured:
            raise CheckFailed(f"the same response to every request, {describe(captured)}", response)


def _check_partial_captures(runner: CheckRunner) -> None:
    authorization = _authorize(runner, 1000)
    runner.expect(_capture_request(runner, authorization, 600), outside.PaymentCaptured)
    runner.expect_refused(_capture_request(runner, authorization, 401), "the amount exceeds the uncaptured balance")
    remainder = _capture_request(runner, authorization, 400)
    if _is_single_capture(runner, authorization):
        runner.expect_refused(remainder, "the first capture releases the remainder (one_capture)")
    else:
        runner.expect(remainder, outside.PaymentCaptured)


def _check_void(runner: CheckRunner) -> None:
    authorization = _authorize(runner, 1000)
    if not _is_single_capture(runner, authorization):
        runner.expect(_capture_request(runner, authorization, 300), outside.PaymentCaptured)
    request = _void_request(runner, authorization)
    runner.expect_same(request, runner.expect(request, outside.PaymentVoided))
    runner.expect_refused(_capture_request(runner, authorization, 100), "the authorization was voided")


def _check_void_after_full_capture(runner: CheckRunner) -> None:
    authorization = _authorize(runner, 1000)
    runner.expect(_capture_request(runner, authorization, 1000), outside.PaymentCaptured)
    runner.expect_refused(_void_request(runner, authorization), "the authorization was fully captured")


def _check_idempotent_refund(runner: CheckRunner) -> None:
    request = _refund_request(runner, _authorize_and_capture(runner), 600)
    refunded = runner.expect(request, outside.PaymentRefunded)
    if refunded.amount != request.amount:
        raise CheckFailed(f"the requested amount, 600 {runner.currency} (minor units)", refunded)
    for _ in range(2):
        runner.expect_same(request, refunded)
    runner.expect_next_key_unknown(request)


def _check_refund_limit(runner: CheckRunner) -> None:
    captured = _authorize_and_capture(runner)
    runner.expect(_refund_request(runner, captured, 600), outside.PaymentRefunded)
    runner.expect_refused(_refund_request(runner, captured, 401), "the amount exceeds the unrefunded balance")
    runner.expect(_refund_request(runner, captured, 400), outside.PaymentRefunded)


def _check_key_reuse(runner: CheckRunner) -> None:
    """Reuse a key with an amount that the balance covers; a rejection for lack of funds would hide the conflict."""
    refund = _refund_request(runner, _authorize_and_capture(runner), 500)
    runner.expect(refund, outside.PaymentRefunded)
    runner.expect_key_conflict(replace(refund, amount=runner.money(400)))
    try:
        authorization = _authorize(runner)
    except CheckSkipped:
        return
    if not _is_single_capture(runner, authorization):
        capture = _capture_request(runner, authorization, 500)
        runner.expect(capture, outside.PaymentCaptured)
        runner.expect_key_conflict(replace(capture, amount=runner.money(400)))


def _check_status_lookups(runner: CheckRunner) -> None:
    authorization = _authorize(runner)
    captured = _authorize_and_capture(runner)
    for request in (
        _capture_request(runner, authorization, 1000),
        _refund_request(runner, captured, 500),
        _void_request(runner, _authorize(runner)),
    ):
        runner.expect_known(request, runner.send(request))


def _check_invalid_references(runner: CheckRunner) -> None:
    request = _capture_request(runner, _authorize(runner), 500)
    runner.expect_failure(replace(request, authorization="nobody"), "the authorization does not exist")
    (_, captured), other_authorization = _authorize_and_capture(runner), _authorize(runner).reference
    runner.expect_failure(
        _refund_request(runner, (other_authorization, captured), 500), "the capture belongs to another authorization"
    )


def _check_prepayment(runner: CheckRunner) -> None:
    request = _checkout_request(runner, 1234, captured=True)
    captured = runner.expect(request, outside.PaymentCaptured)
    if captured.amount != request.amount:
        raise CheckFailed(f"the paid amount, 1234 {runner.currency} (minor units)", captured)
    runner.expect_same(request, captured)
    if runner.reads_checkouts:
        state = _read(runner, request)
        if state is None or state.reference != captured.reference:
            raise CheckFailed(f"a state with the same reference, {captured.reference}", state or "no state")
    refund = _refund_request(runner, (captured.reference, captured.reference), 600)
    runner.expect_known(refund, runner.expect(refund, outside.PaymentRefunded))


def _check_single_use(runner: CheckRunner) -> None:
    first = _authorize_request(runner)
    runner.send(first)
    second = _new_order(runner, 1000, first.token)
    runner.expect(second, outside.PaymentDeclined)
    if runner.reads_checkouts and (state := _read(runner, second)):
        raise CheckFailed("no state, because the payment belongs to another order", state)


def _read(runner: CheckRunner, order: outside.AuthorizePayment) -> outside.PaymentState | None:
    if not runner.reads_checkouts:
        raise CheckSkipped("the provider declares no `checkout_prefixes`")
    request = outside.ReadPayments(order_id=order.order_id, references=(), tokens=(order.token,))
    return runner.expect(request, outside.PaymentStates).states.get(order.token)


def _check_refund_without_authorization(runner: CheckRunner) -> None:
    order = _checkout_request(runner, 1000, captured=True)
    state = _read(runner, order)
    if state is None or state.captured != order.amount:
        raise CheckFailed("the state of a payment with 1000 captured (minor units)", state or "no state")
    refund = runner.expect(_refund_request(runner, (state.reference, state.reference), 1000), outside.PaymentRefunded)
    state = _read(runner, order)
    if state is None or [(each.reference, each.ours) for each in state.refunds] != [(refund.reference, True)]:
        raise CheckFailed(f"a state that lists the refund {refund.reference} as `ours`", state or "no state")


def _check_void_without_authorization(runner: CheckRunner) -> None:
    order = _checkout_request(runner, 1000, captured=False)
    state = _read(runner, order)
    if state is None or state.capturable != order.amount.amount:
        raise CheckFailed("the state of a payment with 1000 capturable (minor units)", state or "no state")
    runner.expect(outside.VoidPayment(key=f"{order.order_id}:void:1", authorization=order.token), outside.PaymentVoided)


PAYMENT = (
    Check("A payment can be authorized", _check_acceptance),
    Check("An authorization covers the requested amount and expires in the future", _check_amount_and_expiry),
    Check.idempotency("Authorizations are idempotent", _authorize_request),
    Check("A declined payment is a regular response and is returned again on retry", _check_decline),
    Check("Captures are idempotent", _check_idempotent_capture),
    Check("Concurrent requests with one idempotency key get the same response", _check_concurrent_captures),
    Check("Partial captures cannot exceed the authorized amount", _check_partial_captures),
    Check("A voided authorization cannot be captured", _check_void),
    Check("A fully captured authorization cannot be voided", _check_void_after_full_capture),
    Check("Refunds are idempotent", _check_idempotent_refund),
    Check("Refunds cannot exceed the captured amount", _check_refund_limit),
    Check("Reusing an idempotency key with a different amount is an error", _check_key_reuse),
    Check("Captures and refunds with an unknown or mismatched authorization are rejected", _check_invalid_references),
    Check.status_lookup(_authorize_request),
    Check("Status lookups work for captures, refunds and voids", _check_status_lookups),
    Check.authentication(_authorize_request),
)
CHECKOUT = (
    Check("A payment that the checkout captured is accepted and can be refunded", _check_prepayment),
    Check("A checkout payment pays for only one order", _check_single_use),
    Check("A cancelled order's captured payment can be read and refunded", _check_refund_without_authorization),
    Check("A cancelled order's uncaptured payment can be read and voided", _check_void_without_authorization),
)
"""The further checks of a runner that has `test_payment`."""
