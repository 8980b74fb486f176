"""A pytest fixture that runs the fake Stripe API in a thread, with helpers that simulate a shop's checkout.

def test_something(stripe_account):
    payment = stripe_account.paid(1000)  # ID of an authorized PaymentIntent
    stripe_account.behave(fault="lose_answer")
    stripe_account.advance_clock(days=8)
"""

import json
import time
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from email.message import Message
from threading import Thread
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode

import pytest
import stripe

from orderwright.application.pipeline.ports.payment_bindings import PaymentBindings
from orderwright.domain.errors import OutcomeUnknown
from orderwright.infrastructure.gateways.connection import HttpResponse
from orderwright.infrastructure.gateways.stripe.client import Client
from orderwright.infrastructure.gateways.stripe.gateway import StripeGateway
from orderwright.infrastructure.simulator.stripe.request_handler import Reply, Request, RequestHandler
from orderwright.infrastructure.simulator.stripe.server import StripeServer

SECRET_KEY = "sk_test_of_nobody"
WEBHOOK_SECRET = "whsec_of_nobody"
MULTICAPTURE = {"payment_method_options[card][request_multicapture]": "if_available"}


def line_item_fields(total: int) -> dict[str, Any]:
    """Return the fields with which a checkout describes its total as a product, tax, shipping and a discount."""
    return {
        "amount_details[line_items][0][product_name]": "Cup",
        "amount_details[line_items][0][unit_cost]": total - 100,
        "amount_details[line_items][0][quantity]": 1,
        "amount_details[tax][total_tax_amount]": 70,
        "amount_details[shipping][amount]": 50,
        "amount_details[discount_amount]": 20,
    }


def signed(body: bytes, secret: str = WEBHOOK_SECRET, at: float | None = None) -> str:
    """Build a webhook signature header with Stripe's own library."""
    seconds = int(time.time() if at is None else at)
    signature = stripe.WebhookSignature._compute_signature(f"{seconds}.{body.decode()}", secret)
    return f"t={seconds},v1={signature}"


class _InProcessPool:
    """Replaces the client's connection pool with direct calls to the fake."""

    def __init__(self, handler: RequestHandler, secret_key: str) -> None:
        self._handler, self._secret_key = handler, secret_key

    def get(self, path: str) -> HttpResponse:
        return self.request("GET", path)

    def post(self, path: str, *, key: str, body: bytes) -> HttpResponse:
        return self.request("POST", path, body.decode(), key)

    def request(self, method: str, target: str, body: str = "", key: str = "") -> HttpResponse:
        path, _, query = target.partition("?")
        headers = {"authorization": f"Bearer {self._secret_key}", "idempotency-key": key}
        reply = self._handler.handle(Request(method=method, path=path, form=body or query, headers=headers))
        if reply.lost:
            raise OutcomeUnknown("the response was lost")
        headers = {"content-type": "application/json", **{name.lower(): value for name, value in reply.headers}}
        return HttpResponse(status=reply.status, headers=headers, body=reply.body)

    def close(self) -> None:
        """There are no connections to close."""


class InProcessAccount:
    """A fake Stripe account without a server. It has standard pricing until a test calls `behave(multicapture=True)`."""

    url = "http://127.0.0.1"  # never connected to

    def __init__(self, handler: RequestHandler) -> None:
        self.handler = handler
        self.behave(standard_pricing=True)

    def behave(self, **changes: Any) -> dict[str, Any]:
        return self._request("/control", "PUT", json.dumps(changes))

    def advance_clock(self, **duration: float) -> None:
        """Advance the fake's clock. Takes `timedelta` arguments."""
        ahead_s = self._request("/control", "GET")["ahead_s"]
        self.behave(ahead_s=ahead_s + timedelta(**duration).total_seconds())

    def now(self) -> datetime:
        """Return the time on the fake's clock."""
        return datetime.fromtimestamp(self.handler._store.clock(), UTC)

    def get(self, path: str, **fields: Any) -> dict[str, Any]:
        return self._request(f"/v1/{path}?{urlencode(fields)}", "GET")

    def post(self, path: str, fields: dict[str, Any] | None = None, key: str = "") -> dict[str, Any]:
        """Send an API request as the shop would."""
        return self._request(f"/v1/{path}", "POST", urlencode(fields or {}), key)

    def checkout_options(self) -> dict[str, str]:
        """Return the fields with which a checkout requests multicapture, if the account has it."""
        return MULTICAPTURE if self.handler._store.behavior.multicapture else {}

    def paid(self, amount: int = 1000, card: str = "pm_card_visa", **overrides: Any) -> str:
        """Authorize a payment as a checkout would and return its ID. `overrides` replaces request fields."""
        fields = {
            "amount": amount,
            "currency": "eur",
            "payment_method": card,
            "confirm": "true",
            "capture_method": "manual",
            **self.checkout_options(),
            **overrides,
        }
        return str(self.post("payment_intents", fields)["id"])

    def customer(self) -> str:
        return str(self.post("customers")["id"])

    def saved_card(self, card: str = "pm_card_visa") -> str:
        """Save a card for a new customer, and return its payment token."""
        customer = self.customer()
        return f"{customer}/{self.post(f'payment_methods/{card}/attach', {'customer': customer})['id']}"

    def complete_customer_action(self, identity: str, card: str = "pm_card_visa") -> dict[str, Any]:
        """Complete a Checkout Session or 3D Secure authentication as the customer."""
        return self._request(f"/customers/{identity}", "POST", json.dumps({"payment_method": card}))

    def dispute(self, payment: str, **fields: Any) -> str:
        """Open a dispute on a captured PaymentIntent and return its ID. Accepts `amount`, `status` and `case_type`."""
        return str(self._request(f"/bank/{payment}", "POST", json.dumps(fields))["id"])

    def flag(self, payment: str, kind: str = "review") -> str:
        """Give a PaymentIntent a Radar `review` or a `fraud_warning`, and return its ID."""
        return str(self.set_status(payment, kind)["id"])

    def approve(self, review: str) -> None:
        self.post(f"reviews/{review}/approve")

    def set_status(self, object_id: str, status: str) -> dict[str, Any]:
        """Decide a dispute or refund as the bank."""
        return self._request(f"/bank/{object_id}", "POST", json.dumps({"status": status}))

    def gateway(
        self, secret_key: str = SECRET_KEY, bindings: PaymentBindings | None = None, **options: Any
    ) -> StripeGateway:
        """Return a real gateway that uses this account and its clock without sockets.

        By default it requests multicapture only if the account has it now.
        """
        options.setdefault("multicapture", bool(self.checkout_options()))
        client = Client(secret_key, base_url=self.url, threads=1, deadline_s=10, bindings=bindings)
        client.close()
        client._pool = _InProcessPool(self.handler, secret_key)  # type: ignore[assignment]
        return StripeGateway(client, now=self.now, **options)

    def all(self, kind: str) -> list[dict[str, Any]]:
        """Return all objects of a type, oldest first."""
        return self.handler.all(kind)

    def _request(self, path: str, method: str, body: str | None = None, key: str = "") -> dict[str, Any]:
        response = _InProcessPool(self.handler, SECRET_KEY).request(method, path, body or "", key)
        if response.status != 200:
            error = HTTPError(path, response.status, response.body.decode(), Message(), None)
            error.close()  # Python 3.14 warns about an unclosed one
            raise error
        return dict(json.loads(response.body))


class StripeAccount(InProcessAccount):
    """A fake Stripe account with an HTTP server. `status_counts` counts its responses by HTTP status."""

    def __init__(self) -> None:
        self._server = StripeServer()
        super().__init__(self._server.handler)
        self.status_counts = Counter[int]()
        self._server.handler.handle = self._counted(self._server.handler.handle)  # type: ignore[method-assign]
        self.url = self._server.url
        self._thread = Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()
        self._thread.join(10)

    def _counted(self, handle: Callable[[Any], Reply]) -> Callable[[Any], Reply]:
        def counted(request: Any) -> Reply:
            reply = handle(request)
            self.status_counts[reply.status] += 1
            return reply

        return counted


@pytest.fixture
def stripe_account() -> Iterator[StripeAccount]:
    """Create an account for one test."""
    account = StripeAccount()
    try:
        yield account
    finally:
        account.close()
