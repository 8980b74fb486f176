"""Simulate a shop's checkout for the demo. The checkout saves or charges customers' cards in an in-process Stripe fake."""

import json
from collections import Counter
from collections.abc import Mapping
from typing import Any, Self
from urllib.parse import urlencode

from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.entrypoints.bootstrap.simulator import Request, StripeServer

SECRET_KEY = "sk_test_demonstration"  # noqa: S105 - the fake accepts any key


class Checkout:
    """A context manager that runs the fake Stripe server."""

    def __init__(self) -> None:
        self._server = StripeServer()

    def __enter__(self) -> Self:
        OwnThread(target=self._server.serve_forever, name="stripe", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def settings(self) -> Mapping[str, str]:
        """Return the environment variables that point workers at the fake."""
        return {
            "ORDERWRIGHT_PAYMENT_SERVICE": "stripe",
            "ORDERWRIGHT_STRIPE_SECRET_KEY": SECRET_KEY,
            "ORDERWRIGHT_STRIPE_URL": self._server.url,
        }

    def with_saved_card(self, order: Mapping[str, Any]) -> dict[str, Any]:
        """Create a customer with a saved card, and return the order with its payment token."""
        customer = self._post("customers", {"name": order["ship_to"]["name"]})["id"]
        card = self._post("payment_methods/pm_card_visa/attach", {"customer": customer})["id"]
        return {**order, "payment": {"token": f"{customer}/{card}"}}

    def prepaid(self, order: Mapping[str, Any]) -> dict[str, Any]:
        """Charge a card, and return the order with its payment token."""
        fields = {"amount": str(order["total"]), "currency": order["currency"].lower(), "confirm": "true"}
        intent = self._post("payment_intents", fields | {"payment_method": "pm_card_visa"})
        return {**order, "payment": {"token": intent["id"]}}

    def sums(self) -> dict[str, dict[str, int]]:
        """Return the authorized, captured, voided and refunded totals per currency, in minor units."""
        sums = {kind: Counter[str]() for kind in ("authorized", "captured", "voided", "refunded")}
        for intent in self._server.handler.all("payment_intent"):
            currency = intent["currency"].upper()
            if intent["status"] in {"requires_capture", "succeeded", "canceled"}:
                sums["authorized"][currency] += intent["amount"]
                sums["captured"][currency] += intent["amount_received"]
                sums["voided"][currency] += intent["amount"] if intent["status"] == "canceled" else 0
        for refund in self._server.handler.all("refund"):
            sums["refunded"][refund["currency"].upper()] += refund["amount"] if refund["status"] == "succeeded" else 0
        return {
            kind: {currency: amount for currency, amount in totals.items() if amount} for kind, totals in sums.items()
        }

    def charges(self) -> list[str]:
        """Return the ID of each payment that collected money."""
        return [intent["id"] for intent in self._server.handler.all("payment_intent") if intent["amount_received"]]

    def _post(self, path: str, fields: Mapping[str, str]) -> dict[str, Any]:
        headers = {"authorization": f"Bearer {SECRET_KEY}"}
        request = Request(method="POST", path=f"/v1/{path}", form=urlencode(fields), headers=headers)
        response: dict[str, Any] = json.loads(self._server.handler.handle(request).body)
        return response
