"""Payments that a customer denies before his bank. It decides by the words that the shop sends as its evidence (docs.stripe.com/testing)."""

from orderwright.infrastructure.simulator.stripe.request_bodies import Answer
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, Thing


def create(books: ObjectStore, charge: Thing) -> None:
    dispute = books.add(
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
    books.tell("charge.dispute.created", dispute)


def answer(books: ObjectStore, identity: str, body: Answer) -> Thing:
    dispute = books.get("dispute", identity)
    verdict = {"winning_evidence": "won", "losing_evidence": "lost"}.get(body.evidence.uncategorized_text)
    if verdict and dispute["status"] == "needs_response":
        dispute["status"] = verdict
        books.tell("charge.dispute.closed", dispute)
    return dispute
