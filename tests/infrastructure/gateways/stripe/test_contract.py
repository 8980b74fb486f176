"""The port's contract, as far as Stripe can hold it, against the stand-in over HTTP.

Left out is what Stripe does otherwise, and `test_gateway.py` says how: it refuses the second of two calls at once, repeats an error for its key,
names no pause, and a void of what is free already is done.

Why not against `localstripe` (1.15.10), too: voids and refunds go well there, but nothing can be held or captured. Its payments do not say how much can be
captured, its captures take no metadata, and it knows only the `payment_method_types` that Stripe has given up.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any
from uuid import uuid4

import msgspec
import pytest

from orderwright.application.conformance import PROMISES, Check
from orderwright.domain.outside import AuthorizePayment
from orderwright.infrastructure.gateways.inprocess import InProcessWorld
from orderwright.infrastructure.gateways.stripe import StripeGateway, stripe_gateway
from tests.contracts.gateways import UNTRIED, GatewayContract, Harness, keep
from tests.servers.stripe import SECRET_KEY, StripeAccount


class _Cards(StripeGateway):
    """Pays with a stored card that behaves as the test wants, or with what the checkout has handed over."""

    customer = handed_over = ""
    behaviour: dict[str, Any]

    def authorize(self, request: AuthorizePayment) -> Any:
        token = self.handed_over or f"{self.customer}/{self._card(request)}"
        return super().authorize(msgspec.structs.replace(request, token=token))

    def _card(self, request: AuthorizePayment) -> str:
        if "hard_decline_share" in self.behaviour:
            return "pm_card_visa_chargeDeclinedStolenCard"
        soft = "soft_decline_share" in self.behaviour and request.key.endswith(":1")
        return "pm_card_visa_chargeDeclinedInsufficientFunds" if soft else "pm_card_visa"


class StripeHarness(Harness):
    def __init__(self, account: StripeAccount) -> None:
        self._account = account
        account.behave(multicapture=True)
        gateway = stripe_gateway(SECRET_KEY, base_url=account.url, threads=8, deadline_s=10)
        self._cards = _Cards(gateway._client)
        self._cards.customer, self._cards.behaviour = account.customer(), {}
        self.outside = replace(InProcessWorld().outside(), payments=self._cards, closing=(gateway.close,))

    @property
    def token(self) -> str:
        return f"{self._cards.customer}/pm_card_visa"

    def behave(self, **changes: Any) -> None:
        self._cards.behaviour.update(changes)
        if "lost_answer" in changes:
            self._account.behave(fault="lose_answer" if changes["lost_answer"] else "none")
        if "authorization_ttl_s" in changes:
            self._account.behave(hold_s=changes["authorization_ttl_s"])
        if "one_capture" in changes:
            self._account.behave(multicapture=not changes["one_capture"])
        if "one_use" in changes:
            self._cards.handed_over = self._account.paid(3000)

    def summary(self) -> dict[str, dict[str, int]]:
        intents, refunds = self._account.all("payment_intent"), self._account.all("refund")
        captures = [one for one in self._account.all("event") if one["type"] in {"charge.updated", "charge.captured"}]
        captured = sum(intent["amount_received"] for intent in intents)
        return {
            "authorized": {"EUR": sum(intent["amount"] for intent in intents)},
            "captured": {"EUR": captured},
            "voided": {"EUR": sum(one["amount"] - one["amount_received"] for one in intents if one["canceled_at"])},
            "refunded": {"EUR": sum(refund["amount"] for refund in refunds)},
            "counts": {"captures": len(captures), "refunds": len(refunds)},
        }


@pytest.fixture
def harness(stripe_account: StripeAccount) -> Iterator[StripeHarness]:
    harness = StripeHarness(stripe_account)
    yield harness
    harness.outside.close()


@pytest.fixture
def order() -> str:
    return f"order-{uuid4()}"


_HOLDS = (
    GatewayContract.test_a_hard_decline_is_an_answer_for_every_key,
    GatewayContract.test_a_soft_decline_may_pass_with_a_later_key,
    GatewayContract.test_a_lost_answer_is_found_again_by_inquiry,
    GatewayContract.test_a_gateway_may_free_the_rest_with_the_first_capture,
)


@pytest.mark.parametrize(
    "promise", [one for one in PROMISES["payment"] if one.words not in UNTRIED], ids=lambda promise: promise.words
)
def test_stripe_keeps_the_promise(promise: Check, harness: StripeHarness) -> None:
    keep(promise, harness, token=harness.token)


@pytest.mark.parametrize("promise", _HOLDS, ids=lambda promise: promise.__name__.removeprefix("test_"))
def test_stripe_promises_that(promise: Any, harness: StripeHarness, order: str) -> None:
    promise(GatewayContract(), harness, order)
