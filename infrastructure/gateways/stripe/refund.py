"""Refunds. One that has succeeded may still fail days later, which Stripe tells as an event, `refund.failed` (/refunds)."""

from datetime import timedelta

from orderwright.domain.outside import PaymentRefunded, Pending, RefundPayment, Refused
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe, to_stripe
from orderwright.infrastructure.gateways.stripe.business_errors import refused
from orderwright.infrastructure.gateways.stripe.client import Client, Fields, key_of
from orderwright.infrastructure.gateways.stripe.objects import Page, Problem, Refund

_LATER = timedelta(hours=6)


def refund(client: Client, request: RefundPayment) -> PaymentRefunded | Refused | Pending:
    fields: Fields = {
        "payment_intent": request.authorization,
        "amount": to_stripe(request.amount),
        f"metadata[{metadata.KEY}]": key_of(request.key),
    }
    answer = client.send("refunds", key_of(request.key), fields, Refund)
    return refused(answer) if isinstance(answer, Problem) else _outcome(answer)


def find(client: Client, request: RefundPayment) -> PaymentRefunded | Refused | Pending | None:
    """Refunds that people made in the dashboard have no mark of ours."""
    for made in client.list("refunds", Page[Refund], {"payment_intent": request.authorization}):
        if made.metadata.get(metadata.KEY) == key_of(request.key):
            return _outcome(made)
    return None


def _outcome(made: Refund) -> PaymentRefunded | Refused | Pending:
    match made.status:
        case "succeeded":
            return PaymentRefunded(reference=made.id, amount=from_stripe(made.amount, made.currency))
        case "pending" | "requires_action":
            return Pending(reference=made.id, after=_LATER)
        case "failed" | "canceled":
            return Refused(code=made.failure_reason or made.status)
