"""Run the payment gateway contract against the Stripe adapter and the fake Stripe server.

Cases where Stripe differs are covered in `test_capture_void_refund.py`: it rejects a concurrent duplicate, replays
errors for an idempotency key, sends no Retry-After, and treats voiding a released payment as a success.

`localstripe` (1.15.10) is not used because only voids and refunds work there. It omits the capturable amount, accepts
no metadata on captures, and supports only the `payment_method_types` parameter that Stripe has removed.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any
from uuid import uuid4

import msgspec
import pytest

from orderwright.application.back_office.conformance import CHECKS, Check
from orderwright.domain.outside import AuthorizePayment
from orderwright.infrastructure.gateways.inprocess import InProcessServices
from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway, stripe_gateway
from tests.kit.contracts.gateways import EXCLUDED_CHECKS, GatewayContract, Harness, run_check
from tests.kit.servers.stripe import SECRET_KEY, StripeAccount


class _TestCardGateway(StripeGateway):
    """Stripe adapter that substitutes the saved test card or checkout payment that the test needs."""

    customer = checkout_payment = ""
    behavior: dict[str, Any]

    def authorize(self, request: AuthorizePayment) -> Any:
        token = self.checkout_payment or f"{self.customer}/{self._card(request)}"
        return super().authorize(msgspec.structs.replace(request, token=token))

    def _card(self, request: AuthorizePayment) -> str:
        if "hard_decline_share" in self.behavior:
            return "pm_card_visa_chargeDeclinedStolenCard"
        soft = "soft_decline_share" in self.behavior and request.key.endswith(":1")
        return "pm_card_visa_chargeDeclinedInsufficientFunds" if soft else "pm_card_visa"


class StripeHarness(Harness):
    def __init__(self, account: StripeAccount) -> None:
        self._account = account
        account.behave(multicapture=True)
        gateway = stripe_gateway(SECRET_KEY, base_url=account.url, threads=8, deadline_s=10)
        self._cards = _TestCardGateway(gateway._client)
        self._cards.customer, self._cards.behavior = account.customer(), {}
        self.outside = replace(InProcessServices().gateways(), payments=self._cards)
        self.close = gateway.close

    @property
    def token(self) -> str:
        return f"{self._cards.customer}/pm_card_visa"

    def behave(self, **changes: Any) -> None:
        self._cards.behavior.update(changes)
        if "lost_answer" in changes:
            self._account.behave(fault="lose_answer" if changes["lost_answer"] else "none")
        if "authorization_ttl_s" in changes:
            self._account.behave(hold_s=changes["authorization_ttl_s"])
        if "one_capture" in changes:
            self._account.behave(multicapture=not changes["one_capture"])
        if "one_use" in changes:
            self._cards.checkout_payment = self._account.paid(3000)

    def summary(self) -> dict[str, dict[str, int]]:
        intents, refunds = self._account.all("payment_intent"), self._account.all("refund")
        charges = [
            item["data"]["object"]
            for item in self._account.all("event")
            if item["type"] in {"charge.updated", "charge.captured"}
        ]
        captures = {(charge["id"], charge["amount_captured"]) for charge in charges}  # a capture of 0 adds none
        captured = sum(intent["amount_received"] for intent in intents)
        return {
            "authorized": {"EUR": sum(intent["amount"] for intent in intents)},
            "captured": {"EUR": captured},
            "voided": {
                "EUR": sum(
                    item["amount"] - item["amount_received"] for item in intents if not item["amount_capturable"]
                )
            },
            "refunded": {"EUR": sum(refund["amount"] for refund in refunds)},
            "counts": {"captures": len(captures), "refunds": len(refunds)},
        }


@pytest.fixture
def harness(stripe_account: StripeAccount) -> Iterator[StripeHarness]:
    harness = StripeHarness(stripe_account)
    yield harness
    harness.close()


@pytest.fixture
def order() -> str:
    return f"order-{uuid4()}"


_CONTRACT_CASES = (
    GatewayContract.test_hard_decline_applies_to_every_idempotency_key,
    GatewayContract.test_soft_decline_can_succeed_with_a_new_idempotency_key,
    GatewayContract.test_status_lookup_recovers_a_lost_capture_response,
    GatewayContract.test_single_capture_gateway_voids_the_remainder,
)


@pytest.mark.parametrize(
    "check",
    [check for check in CHECKS["payment"] if check.description not in EXCLUDED_CHECKS],
    ids=lambda check: check.description,
)
def test_stripe_passes_conformance_check(check: Check, harness: StripeHarness) -> None:
    run_check(check, harness, token=harness.token)


@pytest.mark.parametrize("case", _CONTRACT_CASES, ids=lambda case: case.__name__.removeprefix("test_"))
def test_stripe_passes_contract_case(case: Any, harness: StripeHarness, order: str) -> None:
    case(GatewayContract(), harness, order)
