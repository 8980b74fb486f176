"""Refunds in the fake Stripe server.

A refund can stay pending for a while. A refund can also report success at first and change to failed later.
"""

from orderwright.infrastructure.simulator.stripe import radar
from orderwright.infrastructure.simulator.stripe.customers import get_card
from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from orderwright.infrastructure.simulator.stripe.request_bodies import CreateRefund
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def create(store: ObjectStore, body: CreateRefund) -> StripeObject:
    charge = store.get("charge", body.charge or store.get("payment_intent", body.payment_intent)["latest_charge"])
    if not charge["amount_captured"]:
        raise invalid_request(f"Charge {charge['id']} has no captured amount to refund.", param="amount")
    if any(obj["charge"] == charge["id"] and not obj["is_charge_refundable"] for obj in store.all("dispute")):
        raise invalid_request(f"Charge {charge['id']} has been charged back.", code="charge_disputed")
    return issue(store, charge, body)


def issue(store: ObjectStore, charge: StripeObject, body: CreateRefund) -> StripeObject:
    """Refund a charge, even a disputed one."""
    refundable = charge["amount_captured"] - charge["amount_refunded"]
    if refundable == 0:
        raise invalid_request(f"Charge {charge['id']} has already been refunded.", code="charge_already_refunded")
    amount = body.amount or refundable
    if amount > refundable:
        raise invalid_request("Refund amount is greater than unrefunded amount on charge", param="amount")
    charge["amount_refunded"] += amount
    charge["refunded"] = charge["captured"] and amount == refundable
    slow = get_card(store, charge["payment_method"]).refund == "takes_time"
    pending_reason = "insufficient_funds" if store.behavior.low_balance else "processing" if slow else None
    refund = store.add(
        "re",
        "refund",
        amount=amount,
        charge=charge["id"],
        currency=charge["currency"],
        failure_reason=None,
        metadata=dict(body.metadata) or (None if store.behavior.null_metadata else {}),
        payment_intent=charge["payment_intent"],
        reason=body.reason,
        pending_reason=pending_reason,
        status="pending" if pending_reason else "succeeded",
    )
    store.emit_event("refund.created", refund)
    store.emit_event("charge.refunded", charge)
    radar.after_reversal(store, charge, "refunded_as_fraud" if body.reason == "fraudulent" else "refunded")
    return refund


def settle(store: ObjectStore, refund: StripeObject) -> None:
    """Advance a refund once the balance covers it or the bank's processing time has passed."""
    due = store.now() >= refund["created"] + store.behavior.bank_s
    if {"processing": due, "insufficient_funds": not store.behavior.low_balance}.get(refund["pending_reason"]):
        set_status(store, refund, "succeeded")
    card = get_card(store, store.get("charge", refund["charge"])["payment_method"])
    if due and card.refund == "fails_later" and refund["status"] == "succeeded":
        set_status(store, refund, "failed")


def set_status(store: ObjectStore, refund: StripeObject, status: str) -> StripeObject:
    if (refund["status"], status) not in {("pending", "succeeded"), ("pending", "failed"), ("succeeded", "failed")}:
        raise invalid_request(f"A refund cannot change from {refund['status']} to {status}.", param="status")
    refund.update(status=status, pending_reason=None)
    if status == "failed":
        charge = store.get("charge", refund["charge"])
        reason = "charge_for_pending_refund_disputed" if charge["disputed"] else "expired_or_canceled_card"
        refund["failure_reason"] = reason
        charge.update(amount_refunded=charge["amount_refunded"] - refund["amount"], refunded=False)
    store.emit_event("refund.failed" if status == "failed" else "refund.updated", refund)
    return refund
