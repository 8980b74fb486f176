"""Authorize a Stripe payment with a customer's saved card while the customer is not present.

See docs.stripe.com/payments/save-and-reuse.
"""

from collections.abc import Callable
from datetime import datetime, timedelta

from orderwright.domain.outside import AuthorizePayment
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import to_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, Fields, intent_path, require_success
from orderwright.infrastructure.gateways.stripe.intent_status import Authorization, to_authorization, to_decline
from orderwright.infrastructure.gateways.stripe.objects import Intent, IntentSummary, Page, Problem
from orderwright.infrastructure.gateways.stripe.payment_token import SavedMethod

LOOK_BACK = timedelta(days=30)
"""How far back a status lookup searches. No authorization stays unresolved for longer."""
_AMOUNT_ERROR_CODES = frozenset({"amount_too_small", "amount_too_large"})


class SavedPaymentMethods:
    def __init__(self, client: Client, now: Callable[[], datetime]) -> None:
        self._client = client
        self._now = now

    def charge(self, request: AuthorizePayment, payment_method: SavedMethod) -> Authorization:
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
            "payment_method_options[card][request_multicapture]": "if_available",
            **metadata.authorization_fields(request.order_id, request.key),
            **WITH_CHARGE,
        }
        intent = self._client.send("payment_intents", metadata.to_stripe_key(request.key), fields, Intent)
        if isinstance(intent, Problem) and _is_decline(intent):
            return to_decline(intent)
        return to_authorization(require_success(intent), request, self._now())

    def find(self, request: AuthorizePayment, payment_method: SavedMethod) -> Authorization | None:
        """Return the outcome of the authorization, or None if Stripe has no record of it."""
        since = int((self._now() - LOOK_BACK).timestamp())
        filters: Fields = {"customer": payment_method.customer, "created[gte]": since}
        for summary in self._client.list("payment_intents", Page[IntentSummary], filters):
            if self._client.installation.created(summary.metadata, metadata.to_stripe_key(request.key)):
                intent = self._client.find(intent_path(summary.id), Intent, WITH_CHARGE)
                return to_authorization(intent, request, self._now())
        return None


def _is_decline(problem: Problem) -> bool:
    """Return whether another payment method could help: a card error, an amount out of range or a removed method."""
    return problem.type == "card_error" or problem.code in _AMOUNT_ERROR_CODES or problem.param == "payment_method"
