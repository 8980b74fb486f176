"""Read a payment's Radar review and early fraud warnings (docs.stripe.com/radar/reviews/auth-and-capture).

A restricted key may lack the permissions for both. Orders then continue, and `doctor` warns.
"""

import structlog

from orderwright.domain.outside import FraudAlertState
from orderwright.infrastructure.gateways.stripe.client import Client, KeyRefused
from orderwright.infrastructure.gateways.stripe.objects import FraudWarning, Intent, Page, Review

log = structlog.get_logger()

WARNINGS_PATH = "radar/early_fraud_warnings"


def review_of(client: Client, intent: Intent) -> list[FraudAlertState]:
    """Return the review that the payment names, if any. One that the key cannot read counts as open."""
    if intent.review is None:
        return []
    try:
        review = client.find(f"reviews/{intent.review}", Review)
    except KeyRefused as error:
        log.warning("the Stripe key cannot read reviews, so the review counts as open", reason=error.reason)
        return [FraudAlertState(reference=intent.review, kind="review", reason="unknown")]
    outcome = "" if review.open else review.reason
    return [FraudAlertState(reference=review.id, kind="review", reason=review.opened_reason, outcome=outcome)]


def warnings_of(client: Client, intent: Intent) -> list[FraudAlertState]:
    """Return the payment's early fraud warnings. The payment itself does not show whether it has any."""
    if intent.latest_charge is None:
        return []
    try:
        warnings = list(client.list(WARNINGS_PATH, Page[FraudWarning], {"payment_intent": intent.id}))
    except KeyRefused as error:
        log.warning("the Stripe key cannot read early fraud warnings, so they stop no goods", reason=error.reason)
        return []
    return [
        FraudAlertState(
            reference=item.id, kind="warning", reason=item.fraud_type, outcome="" if item.actionable else "reversed"
        )
        for item in warnings
    ]
