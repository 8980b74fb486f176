"""Create and look up Stripe refunds (docs.stripe.com/refunds).

Stripe may report a refund as successful and then, days later, change its status to failed. In that case, Stripe sends a
`refund.failed` webhook.
"""

from datetime import timedelta

from orderwright.domain.outside import PaymentRefunded, Pending, RefundPayment, Refused
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe, to_stripe
from orderwright.infrastructure.gateways.stripe.business_errors import to_rejection
from orderwright.infrastructure.gateways.stripe.client import Client, Fields
from orderwright.infrastructure.gateways.stripe.metadata import to_stripe_key
from orderwright.infrastructure.gateways.stripe.objects import Page, Problem, Refund

_POLL_INTERVAL = timedelta(hours=6)


def refund(client: Client, request: RefundPayment) -> PaymentRefunded | Refused | Pending:
    fields: Fields = {
        "payment_intent": request.authorization,
        "amount": to_stripe(request.amount),
        f"metadata[{metadata.KEY}]": to_stripe_key(request.key),
    }
    if request.request_digest:
        fields = {**fields, f"metadata[{metadata.REQUEST}]": request.request_digest}
    response = client.send("refunds", to_stripe_key(request.key), fields, Refund)
    return to_rejection(response) if isinstance(response, Problem) else _outcome(response)


def find(client: Client, request: RefundPayment) -> PaymentRefunded | Refused | Pending | None:
    """Find the refund by its metadata. Refunds made in the Stripe Dashboard have none and are ignored."""
    for stripe_refund in client.list("refunds", Page[Refund], {"payment_intent": request.authorization}):
        if stripe_refund.metadata.get(metadata.KEY) == to_stripe_key(request.key):
            return _outcome(stripe_refund)
    return None


def _outcome(stripe_refund: Refund) -> PaymentRefunded | Refused | Pending:
    match stripe_refund.status:
        case "succeeded":
            return PaymentRefunded(
                reference=stripe_refund.id, amount=from_stripe(stripe_refund.amount, stripe_refund.currency)
            )
        case "pending" | "requires_action":
            return Pending(reference=stripe_refund.id, after=_POLL_INTERVAL)
        case "failed" | "canceled":
            return Refused(code=stripe_refund.failure_reason or stripe_refund.status)
