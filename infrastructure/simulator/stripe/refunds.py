"""Refunds of what was captured. Some are decided later, and some fail after they had succeeded."""

from orderwright.infrastructure.simulator.stripe.customers import card_of
from orderwright.infrastructure.simulator.stripe.errors import invalid
from orderwright.infrastructure.simulator.stripe.request_bodies import CreateRefund
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, Thing


def create(books: ObjectStore, body: CreateRefund) -> Thing:
    charge = books.get("charge", body.charge or books.get("payment_intent", body.payment_intent)["latest_charge"])
    left = charge["amount_captured"] - charge["amount_refunded"]
    if left == 0 and charge["amount_captured"]:
        raise invalid(f"Charge {charge['id']} has already been refunded.", code="charge_already_refunded")
    amount = body.amount or left
    if amount > left:
        raise invalid("Refund amount is greater than unrefunded amount on charge", param="amount")
    charge["amount_refunded"] += amount
    slow = card_of(books, charge["payment_method"]).refund == "takes_time"
    refund = books.add(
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
    books.tell("refund.created", refund)
    return refund


def ripen(books: ObjectStore, refund: Thing) -> None:
    """What a refund has come to after some days."""
    charge = books.get("charge", refund["charge"])
    fate = card_of(books, charge["payment_method"]).refund
    if fate == "takes_time" and refund["status"] == "pending":
        refund["status"] = "succeeded"
        books.tell("refund.updated", refund)
    elif fate == "fails_later" and refund["status"] == "succeeded":
        refund.update(status="failed", failure_reason="expired_or_canceled_card")
        charge["amount_refunded"] -= refund["amount"]
        books.tell("refund.failed", refund)
