"""Classify Stripe card declines as hard (never retry) or soft (a retry may succeed).

If the decline includes Stripe's retry recommendation (`advice_code`), this module follows the recommendation.
Otherwise, it looks up the decline code in a list of hard declines and treats any unlisted code as soft. See
docs.stripe.com/declines/codes and docs.stripe.com/declines/card.
"""

from orderwright.domain.outside import MUST_ACT, PaymentDeclined
from orderwright.infrastructure.gateways.stripe.objects import Problem

_IS_HARD_BY_ADVICE = {"do_not_try_again": True, "confirm_card_data": True, "try_again_later": False}
_HARD_DECLINE_CODES = frozenset(
    {
        "card_not_supported",
        "currency_not_supported",
        "expired_card",
        "fraudulent",
        "incorrect_number",
        "invalid_account",
        "lost_card",
        "merchant_blacklist",
        "pickup_card",
        "restricted_card",
        "revocation_of_all_authorizations",
        "revocation_of_authorization",
        "stolen_card",
    }
)


def to_decline(problem: Problem) -> PaymentDeclined:
    if "authentication_required" in {problem.code, problem.decline_code}:
        return PaymentDeclined(code=MUST_ACT, hard=False)
    hard = _IS_HARD_BY_ADVICE.get(problem.advice_code or "", problem.reason in _HARD_DECLINE_CODES)
    return PaymentDeclined(code=problem.reason, hard=hard)
