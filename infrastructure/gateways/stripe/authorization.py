"""Authorize a Stripe payment, with the customer's payment at checkout or with a saved card.

Orderwright verifies a payment that the customer made at checkout, and writes the order ID to the payment's metadata.
It charges a saved card while the customer is not present (/payments/save-and-reuse).

The card authorization from the checkout may expire, or may not cover the order total. In either case, Orderwright needs
a new authorization. It can request one only if the checkout saved the customer's payment method.

An account without multicapture may reject a request for it, even `if_available`. Orderwright then repeats the charge
without it, under a second idempotency key. The rejected PaymentIntent stays at Stripe with the same metadata as the
second one, so every lookup must skip it (`was_rejected`).
"""

from collections.abc import Callable, Mapping
from contextlib import nullcontext, suppress
from datetime import datetime, timedelta
from typing import TypeVar

from msgspec.structs import replace

from orderwright.domain import id_encoding, outside
from orderwright.domain.errors import Incident, OrderwrightError, Poison
from orderwright.domain.outside import ANOTHER_ORDER, AuthorizePayment, PaymentDeclined, Pending
from orderwright.domain.payment.surcharge import ALREADY_USED, edit_of
from orderwright.infrastructure.gateways.stripe import intent_status
from orderwright.infrastructure.gateways.stripe import metadata as tags
from orderwright.infrastructure.gateways.stripe.amounts import to_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, Fields, intent_path, require_success
from orderwright.infrastructure.gateways.stripe.metadata import to_stripe_key
from orderwright.infrastructure.gateways.stripe.objects import Intent, IntentSummary, Page, Problem, Resource, Session
from orderwright.infrastructure.gateways.stripe.payment_state import intent_of, warnings_of
from orderwright.infrastructure.gateways.stripe.payment_token import SavedMethod, parse_token

A = TypeVar("A")

LOOK_BACK = timedelta(days=30)
"""How far back a status lookup searches. No authorization stays unresolved for longer."""
MULTICAPTURE: Fields = {"payment_method_options[card][request_multicapture]": "if_available"}
_AMOUNT_ERROR_CODES = frozenset({"amount_too_small", "amount_too_large"})


class Authorizer:
    """Authorizes a payment in the way that its token names."""

    def __init__(self, client: Client, now: Callable[[], datetime], *, multicapture: bool) -> None:
        self._client = client
        self._now = now
        self._multicapture = multicapture

    def authorize(self, request: AuthorizePayment) -> intent_status.Authorization:
        payment_method = parse_token(request.token)
        if isinstance(payment_method, SavedMethod):
            return self._charge(request, payment_method)
        return self._accept_checkout(request, payment_method, self._charge)

    def find(self, request: AuthorizePayment) -> intent_status.Authorization | None:
        """Look up an authorization. Verifying a checkout payment moves no money, so it is simply repeated."""
        payment_method = parse_token(request.token)
        if isinstance(payment_method, SavedMethod):
            return self._find_charge(request, payment_method)
        return self._accept_checkout(request, payment_method, self._find_charge)

    def _charge(self, request: AuthorizePayment, payment_method: SavedMethod) -> intent_status.Authorization:
        multicapture = self._multicapture or payment_method.had_multicapture
        try:
            intent = self._create_intent(request, payment_method, request.key, multicapture=multicapture)
        except Incident:
            # Stripe knows the key with other parameters. If the setting has changed since the first attempt, this is
            # the original request. For any other difference, it raises the same error.
            multicapture = not multicapture
            intent = self._create_intent(request, payment_method, request.key, multicapture=multicapture)
        if multicapture and isinstance(intent, Problem) and _is_invalid_request(intent):
            intent = self._create_intent(request, payment_method, f"{request.key}:single", multicapture=False)
        if isinstance(intent, Problem) and _is_decline(intent):
            return intent_status.to_decline(intent)
        return intent_status.to_authorization(require_success(intent), request, self._now())

    def _create_intent(
        self, request: AuthorizePayment, payment_method: SavedMethod, key: str, *, multicapture: bool
    ) -> Intent | Problem:
        fields = {
            "amount": to_stripe(request.amount),
            "currency": request.amount.currency.lower(),
            "customer": payment_method.customer,
            "payment_method": payment_method.method,
            "allowed_payment_method_types[]": "card",
            "capture_method": "manual",
            "confirm": "true",
            "off_session": "true",
            "error_on_requires_action": "true",
            **(MULTICAPTURE if multicapture else {}),
            **tags.authorization_fields(request.order_id, request.key),
            **WITH_CHARGE,
        }
        return self._client.send("payment_intents", to_stripe_key(key), fields, Intent)

    def _find_charge(
        self, request: AuthorizePayment, payment_method: SavedMethod
    ) -> intent_status.Authorization | None:
        """Return the outcome of the authorization, or None if Stripe has no record of it."""
        since = int((self._now() - LOOK_BACK).timestamp())
        filters: Fields = {"customer": payment_method.customer, "created[gte]": since}
        for summary in self._client.list("payment_intents", Page[IntentSummary], filters):
            if self._client.installation.created(summary.metadata, to_stripe_key(request.key)):
                intent = self._client.find(intent_path(summary.id), Intent, WITH_CHARGE)
                if not was_rejected(intent):
                    return intent_status.to_authorization(intent, request, self._now())
        return None

    def _accept_checkout(
        self, request: AuthorizePayment, object_id: str, reauthorize: Callable[[AuthorizePayment, SavedMethod], A]
    ) -> intent_status.Authorization | A:
        """Use a checkout payment as the order's authorization. Idempotent.

        If the payment was already used or has expired, call `reauthorize` with its saved payment method.
        """
        intent = (
            self._resolve_session(object_id, request) if object_id.startswith("cs_") else self._get_intent(object_id)
        )
        if not isinstance(intent, Intent):
            return intent
        if not self._client.installation.claim(intent.id, intent.metadata, request.order_id):
            return PaymentDeclined(code=ANOTHER_ORDER, hard=False)
        # For an edit, the customer has approved only this payment, so its saved card is never charged instead.
        saved_method = None if edit_of(request) else saved_method_of(intent)
        used = intent.metadata.get(tags.KEY, to_stripe_key(request.key)) != to_stripe_key(request.key)
        if used or (saved_method and _expired_uncaptured(intent, self._now())):
            code = ALREADY_USED if edit_of(request) else "no_stored_payment_method"
            return reauthorize(request, saved_method) if saved_method else PaymentDeclined(code=code, hard=False)
        response = intent_status.to_authorization(intent, request, self._now())
        if isinstance(response, PaymentDeclined) and intent.status in intent_status.AWAITING_CUSTOMER:
            # A failed attempt is never final: the customer can try again on the same PaymentIntent.
            waiting = intent_status.incomplete_payment_result(intent.id, intent.created, self._now())
            response = waiting if isinstance(waiting, Pending) else replace(response, hard=False)
        if isinstance(response, outside.PaymentAuthorized) and saved_method is None:
            response = replace(response, one_use=True)
        if isinstance(response, outside.PaymentAuthorized | outside.PaymentCaptured):
            # Stripe restricts edits of an invoice's payment. The binding already protects a captured payment.
            is_optional = object_id.startswith("cs_") and isinstance(response, outside.PaymentCaptured)
            with suppress(Poison) if is_optional else nullcontext():
                self._tag_authorization(intent, request)
            return replace(response, needs_sync=True) if warnings_of(self._client, intent) else response
        if isinstance(response, Pending) or intent.status in intent_status.AWAITING_CUSTOMER:
            self._tag_waiting_order(intent_path(intent.id), intent.metadata, request)
        return response

    def _get_intent(self, object_id: str) -> Intent:
        return self._client.find(intent_path(object_id), Intent, WITH_CHARGE)

    def _resolve_session(self, object_id: str, request: AuthorizePayment) -> Intent | Pending | PaymentDeclined:
        """Return the PaymentIntent of a Checkout Session, or the pending or declined result if it has none.

        `payment_status` does not show a payment, because it stays `unpaid` with manual capture (/api/checkout/sessions/object).
        """
        session = self._client.find(f"checkout/sessions/{object_id}", Session)
        if not self._client.installation.claim(session.id, session.metadata, request.order_id):
            return PaymentDeclined(code=ANOTHER_ORDER, hard=False)
        if (intent := intent_of(self._client, session)) is not None:
            if isinstance(intent, outside.Refused):
                return PaymentDeclined(code=intent.code, hard=False)
            return self._get_intent(intent)
        if session.status == "open":
            self._tag_waiting_order(f"checkout/sessions/{session.id}", session.metadata, request)
            return intent_status.incomplete_payment_result(session.id, session.created, self._now())
        return PaymentDeclined(code="checkout_expired", hard=False)

    def _tag_authorization(self, intent: Intent, request: AuthorizePayment) -> None:
        if tags.KEY not in intent.metadata:
            fields = {**tags.authorization_fields(request.order_id, request.key), **WITH_CHARGE}
            self._client.update(intent_path(intent.id), fields, Intent)

    def _tag_waiting_order(self, path: str, metadata: Mapping[str, str], request: AuthorizePayment) -> None:
        """Tag the object so that webhooks can be matched to the order. Ignore errors: polling is the fallback."""
        order = id_encoding.decode_id(request.order_id)
        if metadata.get(tags.EXPECTED) != order:
            with suppress(OrderwrightError):
                self._client.update(path, {f"metadata[{tags.EXPECTED}]": order}, Resource)


def saved_method_of(intent: Intent) -> SavedMethod | None:
    """Return the card that the checkout saved. Other methods, such as Link, are never authorized again."""
    details = intent.latest_charge.payment_method_details if intent.latest_charge else None
    if details is not None and details.type != "card":
        return None
    card_options = intent.payment_method_options and intent.payment_method_options.card
    usage = (card_options and card_options.setup_future_usage) or intent.setup_future_usage
    if intent.customer and intent.payment_method and usage == "off_session":
        return SavedMethod(intent.customer, intent.payment_method, intent.supports_multicapture)
    return None


def was_rejected(intent: Intent) -> bool:
    """Return whether Stripe created the PaymentIntent, but rejected its parameters instead of asking the bank."""
    if intent.status not in {"requires_payment_method", "requires_confirmation", "canceled"}:
        return False
    error = intent.last_payment_error
    return _is_invalid_request(error) if error else intent.latest_charge is None


def _expired_uncaptured(intent: Intent, now: datetime) -> bool:
    """Return whether the customer authorized the payment and it then timed out, unlike an abandoned checkout."""
    authorized = intent.latest_charge is not None and intent.last_payment_error is None
    return authorized and intent.status == "canceled" and intent_status.has_expired(intent, now)


def _is_invalid_request(problem: Problem) -> bool:
    """Return whether Stripe rejected the parameters. It documents no error code for a feature that an account lacks."""
    return problem.type == "invalid_request_error" and not _is_decline(problem)


def _is_decline(problem: Problem) -> bool:
    """Return whether another payment method could help: a card error, an amount out of range or a removed method."""
    return problem.type == "card_error" or problem.code in _AMOUNT_ERROR_CODES or problem.param == "payment_method"
