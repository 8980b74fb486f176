"""Recognize when Stripe rejects a capture or refund for a business reason, such as a disputed charge.

If Stripe gives a reason that this module does not recognize, the module reports the request as invalid. See
docs.stripe.com/error-codes.
"""

from orderwright.domain.outside import Refused
from orderwright.infrastructure.gateways.stripe.client import require_success
from orderwright.infrastructure.gateways.stripe.objects import Problem

WRONG_STATE = frozenset({"payment_intent_unexpected_state", "charge_already_captured"})
"""Codes which mean that the payment has already changed state, possibly through an earlier attempt."""
_BUSINESS_CODES = WRONG_STATE | {
    "amount_too_small",
    "balance_insufficient",
    "charge_already_refunded",
    "charge_disputed",
}
_TRANSLATED_CODES = {
    "refund_disputed_payment": "charge_disputed",
    "amount_too_large": "amount_exceeds_authorized",
    "capture_charge_authorization_expired": "authorization_expired",
    "charge_expired_for_capture": "authorization_expired",
}


def to_rejection(problem: Problem) -> Refused:
    """Convert a business error to `Refused`. Raise `Poison` for any other error."""
    if problem.code in _TRANSLATED_CODES:
        return Refused(code=_TRANSLATED_CODES[problem.code])
    if problem.type == "card_error" or problem.code in _BUSINESS_CODES:
        return Refused(code=problem.reason)
    if problem.param == "amount":  # Stripe has no error code for a refund that exceeds the balance
        return Refused(code="amount_exceeds_captured")
    return require_success(problem)
