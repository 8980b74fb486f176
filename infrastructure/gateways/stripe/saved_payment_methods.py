"""Authorizations from a stored means of payment, while the customer is not there (/payments/save-and-reuse)."""

from collections.abc import Callable
from datetime import datetime, timedelta

from orderwright.domain.outside import AuthorizePayment
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import to_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, Fields, insist, intent_path, key_of
from orderwright.infrastructure.gateways.stripe.declines import declined
from orderwright.infrastructure.gateways.stripe.intent_status import Authorization, judge
from orderwright.infrastructure.gateways.stripe.objects import Intent, Mention, Page, Problem
from orderwright.infrastructure.gateways.stripe.payment_token import Stored

LOOK_BACK = timedelta(days=30)
"""Nothing is left undecided for longer."""
_AMOUNTS = frozenset({"amount_too_small", "amount_too_large"})


class SavedPaymentMethods:
    def __init__(self, client: Client, now: Callable[[], datetime]) -> None:
        self._client = client
        self._now = now

    def charge(self, request: AuthorizePayment, means: Stored) -> Authorization:
        fields = {
            "amount": to_stripe(request.amount),
            "currency": request.amount.currency.lower(),
            "customer": means.customer,
            "payment_method": means.method,
            "allowed_payment_method_types[]": "card",
            "capture_method": "manual",
            "confirm": "true",
            "off_session": "true",
            "error_on_requires_action": "true",
            "payment_method_options[card][request_multicapture]": "if_available",
            **metadata.of_order(request.order_id, request.key),
            **WITH_CHARGE,
        }
        intent = self._client.send("payment_intents", key_of(request.key), fields, Intent)
        if isinstance(intent, Problem) and _is_answer(intent):
            return declined(intent)
        return judge(insist(intent), request, self._now())

    def find(self, request: AuthorizePayment, means: Stored) -> Authorization | None:
        """What became of it; None: nobody has asked for it."""
        since = int((self._now() - LOOK_BACK).timestamp())
        wanted: Fields = {"customer": means.customer, "created[gte]": since}
        for mention in self._client.list("payment_intents", Page[Mention], wanted):
            if mention.metadata.get(metadata.KEY) == key_of(request.key):
                intent = self._client.find(intent_path(mention.id), Intent, WITH_CHARGE)
                return judge(intent, request, self._now())
        return None


def _is_answer(problem: Problem) -> bool:
    """The bank says no, the amount is out of bounds, or the means of payment is there no more: the customer may name another one."""
    return problem.type == "card_error" or problem.code in _AMOUNTS or problem.param == "payment_method"
