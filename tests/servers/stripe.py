"""The stand-in of Stripe in a thread of the test, and a shop whose checkout uses it.

def test_something(stripe_account):
    payment = stripe_account.paid(1000)               # a customer has paid in the checkout: pi_...
    stripe_account.behave(fault="lose_answer")
    stripe_account.later(days=8)
"""

import json
import time
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from threading import Thread
from typing import Any
from urllib.parse import urlencode
from urllib.request import Request, urlopen

import pytest
import stripe

from orderwright.infrastructure.simulator.stripe.idempotency import Reply
from orderwright.infrastructure.simulator.stripe.server import StripeServer

SECRET_KEY = "sk_test_of_nobody"
WEBHOOK_SECRET = "whsec_of_nobody"
MULTICAPTURE = {"payment_method_options[card][request_multicapture]": "if_available"}


def signed(body: bytes, secret: str = WEBHOOK_SECRET, at: float | None = None) -> str:
    """The header of an event, as Stripe's own library makes it."""
    seconds = int(time.time() if at is None else at)
    signature = stripe.WebhookSignature._compute_signature(f"{seconds}.{body.decode()}", secret)
    return f"t={seconds},v1={signature}"


class StripeAccount:
    """`said`: how often it has answered with each status."""

    def __init__(self) -> None:
        self._server = StripeServer()
        self.said = Counter[int]()
        self._server.site.answer = self._counted(self._server.site.answer)  # type: ignore[method-assign]
        self.url = self._server.url
        self._thread = Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()
        self._thread.join(10)

    def _counted(self, answer: Callable[[Any], Reply]) -> Callable[[Any], Reply]:
        def counted(request: Any) -> Reply:
            reply = answer(request)
            self.said[reply.status] += 1
            return reply

        return counted

    def behave(self, **changes: Any) -> dict[str, Any]:
        return self._ask("/control", "PUT", json.dumps(changes))

    def later(self, **passed: float) -> None:
        """The stand-in's clock goes on."""
        ahead_s = self._ask("/control", "GET")["ahead_s"]
        self.behave(ahead_s=ahead_s + timedelta(**passed).total_seconds())

    def now(self) -> datetime:
        """By the stand-in's clock."""
        return datetime.fromtimestamp(self._server.site._store.clock(), UTC)

    def get(self, path: str, **fields: Any) -> dict[str, Any]:
        return self._ask(f"/v1/{path}?{urlencode(fields)}", "GET")

    def post(self, path: str, fields: dict[str, Any] | None = None) -> dict[str, Any]:
        """As the shop does it."""
        return self._ask(f"/v1/{path}", "POST", urlencode(fields or {}))

    def paid(self, amount: int = 1000, card: str = "pm_card_visa", **more: Any) -> str:
        """The customer has paid in the shop's checkout, which lets the money be held; `more` changes what the checkout sends."""
        fields = {
            "amount": amount,
            "currency": "eur",
            "payment_method": card,
            "confirm": "true",
            "capture_method": "manual",
            **MULTICAPTURE,
            **more,
        }
        return str(self.post("payment_intents", fields)["id"])

    def customer(self) -> str:
        return str(self.post("customers")["id"])

    def acts(self, identity: str, card: str = "pm_card_visa") -> dict[str, Any]:
        """The customer pays in a checkout session, or shows his bank that it is he."""
        return self._ask(f"/customers/{identity}", "POST", json.dumps({"payment_method": card}))

    def all(self, kind: str) -> list[dict[str, Any]]:
        """All objects of a kind as they are now, the oldest first."""
        return self._server.site.all(kind)

    def _ask(self, path: str, method: str, body: str | None = None) -> dict[str, Any]:
        data = None if body is None else body.encode()
        request = Request(self.url + path, data, {"authorization": f"Bearer {SECRET_KEY}"}, method=method)
        with urlopen(request, timeout=10) as answer:
            answered: dict[str, Any] = json.load(answer)
            return answered


@pytest.fixture
def stripe_account() -> Iterator[StripeAccount]:
    """A new account for one test."""
    account = StripeAccount()
    try:
        yield account
    finally:
        account.close()
