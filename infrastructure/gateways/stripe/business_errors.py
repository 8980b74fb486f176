"""Problems that are answers of business to a capture or a refund (/error-codes). Whatever else Stripe says no to is a mistake of ours."""

from orderwright.domain.outside import Refused
from orderwright.infrastructure.gateways.stripe.client import insist
from orderwright.infrastructure.gateways.stripe.objects import Problem

WRONG_STATE = frozenset({"payment_intent_unexpected_state", "charge_already_captured"})
"""Something has happened to the payment before; by our own call, perhaps."""
_BUSINESS = WRONG_STATE | {"amount_too_small", "balance_insufficient", "charge_already_refunded", "charge_disputed"}
_IN_OUR_WORDS = {
    "amount_too_large": "amount_exceeds_authorized",
    "capture_charge_authorization_expired": "authorization_expired",
    "charge_expired_for_capture": "authorization_expired",
}


def refused(problem: Problem) -> Refused:
    """Raises `Poison` for what is none."""
    if problem.code in _IN_OUR_WORDS:
        return Refused(code=_IN_OUR_WORDS[problem.code])
    if problem.type == "card_error" or problem.code in _BUSINESS:
        return Refused(code=problem.reason)
    if problem.param == "amount":  # a refund of more than is left has no code
        return Refused(code="amount_exceeds_captured")
    return insist(problem)
