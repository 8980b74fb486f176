"""Payments that the shop's checkout hands over: the money is held or taken already, so it is looked at and marked, never moved.

An authorization is good for one time only. Is there need of another one, for what the first did not cover or held no longer, the means of
payment behind it is charged again, if the checkout has stored it.
"""

from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import datetime
from typing import TypeVar

from msgspec.structs import replace

from orderwright.domain import keys
from orderwright.domain.errors import OrderwrightError
from orderwright.domain.outside import (
    MUST_ACT,
    AuthorizePayment,
    PaymentAuthorized,
    PaymentCaptured,
    PaymentDeclined,
    Pending,
)
from orderwright.infrastructure.gateways.stripe import metadata as marks
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path, key_of
from orderwright.infrastructure.gateways.stripe.intent_status import Authorization, judge, unfinished
from orderwright.infrastructure.gateways.stripe.objects import Intent, Named, Session
from orderwright.infrastructure.gateways.stripe.payment_token import Stored

A = TypeVar("A")


class CheckoutPayments:
    def __init__(self, client: Client, now: Callable[[], datetime]) -> None:
        self._client = client
        self._now = now

    def accept(
        self, request: AuthorizePayment, identity: str, again: Callable[[AuthorizePayment, Stored], A]
    ) -> Authorization | A:
        """Safe to repeat. `again` is given the stored means of payment if this payment has been used up."""
        intent = self._paid_in(identity, request) if identity.startswith("cs_") else self._intent(identity)
        if not isinstance(intent, Intent):
            return intent
        if intent.metadata.get(marks.ORDER, keys.decode_id(request.order_id)) != keys.decode_id(request.order_id):
            return PaymentDeclined(code="payment_of_another_order", hard=False)
        if intent.metadata.get(marks.KEY, key_of(request.key)) != key_of(request.key):
            stored = _stored(intent)
            return again(request, stored) if stored else PaymentDeclined(code="no_stored_payment_method", hard=False)
        answer = judge(intent, request, self._now())
        if isinstance(answer, PaymentAuthorized) and _stored(intent) is None:
            answer = replace(answer, one_use=True)
        if isinstance(answer, PaymentAuthorized | PaymentCaptured) and marks.KEY not in intent.metadata:
            self._mark(intent, request)
        elif _waits_for_customer(answer):
            self._expect(intent_path(intent.id), intent.metadata, request)
        return answer

    def _intent(self, identity: str) -> Intent:
        return self._client.find(intent_path(identity), Intent, WITH_CHARGE)

    def _paid_in(self, identity: str, request: AuthorizePayment) -> Intent | Pending | PaymentDeclined:
        """With manual capture a session stays `unpaid`, so that says nothing (/api/checkout/sessions/object)."""
        session = self._client.find(f"checkout/sessions/{identity}", Session)
        if session.payment_intent is not None:
            return self._intent(session.payment_intent)
        if session.status == "open":
            self._expect(f"checkout/sessions/{session.id}", session.metadata, request)
            return unfinished(session.id, session.created, self._now())
        return PaymentDeclined(code="checkout_expired", hard=False)

    def _mark(self, intent: Intent, request: AuthorizePayment) -> None:
        fields = {**marks.of_order(request.order_id, request.key), **WITH_CHARGE}
        self._client.note(intent_path(intent.id), fields, Intent)

    def _expect(self, path: str, metadata: Mapping[str, str], request: AuthorizePayment) -> None:
        """Let Stripe's events find the order. Without that it is asked from time to time, so a refusal matters little."""
        order = keys.decode_id(request.order_id)
        if metadata.get(marks.EXPECTED) != order:
            with suppress(OrderwrightError):
                self._client.note(path, {f"metadata[{marks.EXPECTED}]": order}, Named)


def _waits_for_customer(answer: Authorization) -> bool:
    return isinstance(answer, Pending) or (isinstance(answer, PaymentDeclined) and answer.code == MUST_ACT)


def _stored(intent: Intent) -> Stored | None:
    if intent.customer and intent.payment_method and intent.setup_future_usage == "off_session":
        return Stored(intent.customer, intent.payment_method)
    return None
