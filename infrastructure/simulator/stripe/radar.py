"""Fake Radar reviews and early fraud warnings (docs.stripe.com/radar/reviews/auth-and-capture).

Neither changes the status of a payment, and Stripe allows a capture during a review.
"""

from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject

WARNING = "radar.early_fraud_warning"


def open_review(store: ObjectStore, intent: StripeObject, reason: str) -> StripeObject:
    if intent["status"] not in {"requires_capture", "succeeded"} or _open_reviews(store, intent):
        raise invalid_request(f"PaymentIntent {intent['id']} cannot be placed in review.")
    review = store.add(
        "prv",
        "review",
        charge=intent["latest_charge"],
        closed_reason=None,
        open=True,
        opened_reason=reason,
        payment_intent=intent["id"],
        reason=reason,
    )
    intent["review"] = review["id"]
    store.emit_event("review.opened", review)
    return review


def approve(store: ObjectStore, object_id: str) -> StripeObject:
    review = store.get("review", object_id)
    if not review["open"]:
        raise invalid_request(f"Review {object_id} is already closed.")
    close_review(store, store.get("payment_intent", review["payment_intent"]), "approved")
    return review


def close_review(store: ObjectStore, intent: StripeObject, reason: str) -> None:
    """Close the payment's open review, if it has one."""
    for review in _open_reviews(store, intent):
        review.update(open=False, closed_reason=reason, reason=reason)
        store.emit_event("review.closed", review)


def unlink_closed_reviews(store: ObjectStore) -> None:
    for intent in store.all("payment_intent"):
        if intent["review"] and not store.objects[intent["review"]]["open"]:
            intent["review"] = None


def warn(store: ObjectStore, intent: StripeObject) -> StripeObject:
    charge = store.get("charge", intent["latest_charge"])
    warning = store.add(
        "issfr",
        WARNING,
        actionable=not (charge["disputed"] or charge["refunded"]),
        charge=charge["id"],
        fraud_type="made_with_stolen_card",
        payment_intent=intent["id"],
    )
    store.emit_event(f"{WARNING}.created", warning)
    return warning


def after_reversal(store: ObjectStore, charge: StripeObject, reason: str) -> None:
    """Close the charge's review after a refund or dispute. Its warnings stay actionable after a partial refund."""
    close_review(store, store.get("payment_intent", charge["payment_intent"]), reason)
    for warning in store.all(WARNING) if charge["disputed"] or charge["refunded"] else ():
        if warning["charge"] == charge["id"] and warning["actionable"]:
            warning["actionable"] = False
            store.emit_event(f"{WARNING}.updated", warning)


def _open_reviews(store: ObjectStore, intent: StripeObject) -> list[StripeObject]:
    return [review for review in store.all("review") if review["payment_intent"] == intent["id"] and review["open"]]
