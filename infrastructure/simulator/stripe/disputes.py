"""Fake Stripe disputes (chargebacks). The evidence text determines the outcome (docs.stripe.com/testing)."""

from orderwright.infrastructure.simulator.stripe.request_bodies import UpdateDispute
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def create(store: ObjectStore, charge: StripeObject) -> None:
    dispute = store.add(
        "dp",
        "dispute",
        amount=charge["amount_captured"],
        charge=charge["id"],
        currency=charge["currency"],
        metadata={},
        payment_intent=charge["payment_intent"],
        reason="fraudulent",
        status="needs_response",
    )
    store.emit_event("charge.dispute.created", dispute)


def submit_evidence(store: ObjectStore, object_id: str, body: UpdateDispute) -> StripeObject:
    dispute = store.get("dispute", object_id)
    verdict = {"winning_evidence": "won", "losing_evidence": "lost"}.get(body.evidence.uncategorized_text)
    if verdict and dispute["status"] == "needs_response":
        dispute["status"] = verdict
        store.emit_event("charge.dispute.closed", dispute)
    return dispute
