"""Fake Stripe refunds, including delayed refunds and refunds that fail after succeeding."""

from orderwright.infrastructure.simulator.stripe.customers import get_card
from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from orderwright.infrastructure.simulator.stripe.request_bodies import CreateRefund
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def create(store: ObjectStore, body: CreateRefund) -> StripeObject:
    charge = store.get("charge", body.charge or store.get("payment_intent", body.payment_intent)["latest_charge"])
    refundable = charge["amount_captured"] - charge["amount_refunded"]
    if refundable == 0 and charge["amount_captured"]:
        raise invalid_request(f"Charge {charge['id']} has already been refunded.", code="charge_already_refunded")
    amount = body.amount or refundable
    if amount > refundable:
        raise invalid_request("Refund amount is greater than unrefunded amount on charge", param="amount")
    charge["amount_refunded"] += amount
    slow = get_card(store, charge["payment_method"]).refund == "takes_time"
    refund = store.add(
        "re",
        "refund",
        amount=amount,
        charge=charge["id"],
        currency=charge["currency"],
        failure_reason=None,
        metadata=dict(body.metadata),
        payment_intent=charge["payment_intent"],
        reason=body.reason,
        status="pending" if slow else "succeeded",
    )
    store.emit_event("refund.created", refund)
    return refund


def settle(store: ObjectStore, refund: StripeObject) -> None:
    """Apply the final outcome of a refund once the bank's processing time has passed."""
    charge = store.get("charge", refund["charge"])
    outcome = get_card(store, charge["payment_method"]).refund
    if outcome == "takes_time" and refund["status"] == "pending":
        refund["status"] = "succeeded"
        store.emit_event("refund.updated", refund)
    elif outcome == "fails_later" and refund["status"] == "succeeded":
        refund.update(status="failed", failure_reason="expired_or_canceled_card")
        charge["amount_refunded"] -= refund["amount"]
        store.emit_event("refund.failed", refund)
