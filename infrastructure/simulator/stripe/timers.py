"""Apply time-based status changes as the fake Stripe server's clock advances.

Payment authorizations and Checkout Sessions expire. Pending payments and pending refunds complete.
"""

from orderwright.infrastructure.simulator.stripe import checkout, intents, refunds
from orderwright.infrastructure.simulator.stripe.settings import Behavior
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def catch_up(store: ObjectStore, behavior: Behavior) -> None:
    now = store.now()
    store.request = {"id": None, "idempotency_key": None}
    for intent in store.all("payment_intent"):
        if intent["status"] == "processing" and now >= intent["created"] + behavior.bank_s:
            intents.succeed(store, intent)
        if intent["status"] == "requires_capture":
            _expire(store, behavior, intent)
    for refund in store.all("refund"):
        refunds.settle(store, behavior, refund)
    for session in store.all("checkout.session"):
        if session["status"] == "open" and now >= session["expires_at"]:
            checkout.expire(store, session["id"])


def _expire(store: ObjectStore, behavior: Behavior, intent: StripeObject) -> None:
    charge = store.get("charge", intent["latest_charge"])
    card = charge["payment_method_details"].get("card", {})
    if store.now() < card.get("capture_before", charge["created"] + behavior.hold_s):
        return
    if intent["amount_received"]:
        intents.finish(store, intent, charge)
    else:
        store.emit_event("charge.expired", charge)
        intents.mark_cancelled(store, intent, "expired")
