"""Fake Stripe disputes (chargebacks).

The shop wins a dispute by submitting the text `winning_evidence` as evidence, and loses by submitting
`losing_evidence`. Stripe's test mode works the same way (docs.stripe.com/testing).
"""

from orderwright.infrastructure.simulator.stripe import radar
from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from orderwright.infrastructure.simulator.stripe.request_bodies import UpdateDispute
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject

_TRANSITIONS = {
    "warning_needs_response": {"warning_closed", "needs_response"},
    "needs_response": {"under_review", "won", "lost"},
    "under_review": {"won", "lost"},
    "lost": {"won", "appeal_needs_response"},
    "won": {"appeal_needs_response"},
    "appeal_needs_response": {"appeal_under_review", "won", "lost"},
    "appeal_under_review": {"won", "lost"},
}


def create(
    store: ObjectStore,
    charge: StripeObject,
    amount: int | None = None,
    status: str = "needs_response",
    case_type: str | None = None,
) -> StripeObject:
    """Open a chargeback, an inquiry (`warning_needs_response`), which withdraws no funds, or a `prevented` dispute.

    The `case_type` of a prevented dispute is `block`, or `resolution` if the customer got the money back.
    """
    if not charge["amount_captured"]:
        raise invalid_request(f"Charge {charge['id']} cannot be disputed, because nothing was captured.")
    if status not in {"needs_response", "warning_needs_response", "prevented"}:
        raise invalid_request(f"A dispute cannot open as {status}.", param="status")
    charge["disputed"] = True
    case_type = case_type or {"needs_response": "chargeback", "warning_needs_response": "inquiry"}.get(status)
    dispute = store.add(
        "dp",
        "dispute",
        amount=amount or charge["amount_captured"],
        charge=charge["id"],
        currency=charge["currency"],
        metadata={},
        payment_intent=charge["payment_intent"],
        payment_method_details={"type": "card", "card": {"case_type": case_type}} if case_type else None,
        reason="fraudulent",
        status=status,
        is_charge_refundable=status != "needs_response" and case_type != "resolution",
    )
    store.emit_event("charge.dispute.created", dispute)
    radar.after_reversal(store, charge, "disputed")
    if status == "needs_response":
        store.emit_event("charge.dispute.funds_withdrawn", dispute)
    return dispute


def set_status(store: ObjectStore, dispute: StripeObject, status: str) -> StripeObject:
    if status not in _TRANSITIONS.get(dispute["status"], ()):
        raise invalid_request(f"A dispute cannot change from {dispute['status']} to {status}.", param="status")
    dispute.update(status=status, is_charge_refundable=status in {"won", "warning_closed"})
    closed = status in {"won", "lost", "warning_closed"}
    store.emit_event("charge.dispute.closed" if closed else "charge.dispute.updated", dispute)
    if movement := {"needs_response": "funds_withdrawn", "won": "funds_reinstated"}.get(status):
        store.emit_event(f"charge.dispute.{movement}", dispute)
    return dispute


def submit_evidence(store: ObjectStore, object_id: str, body: UpdateDispute) -> StripeObject:
    dispute = store.get("dispute", object_id)
    verdict = {"winning_evidence": "won", "losing_evidence": "lost"}.get(body.evidence.uncategorized_text)
    if verdict and dispute["status"] == "needs_response":
        set_status(store, dispute, verdict)
    return dispute
