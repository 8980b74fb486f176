"""Apply time-based changes (expiry and settlement) to the fake Stripe objects before each request."""

from orderwright.infrastructure.simulator.stripe import checkout, intents, refunds
from orderwright.infrastructure.simulator.stripe.behavior import Behavior
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def catch_up(store: ObjectStore, behavior: Behavior) -> None:
    now = store.now()
    store.request = {"id": None, "idempotency_key": None}
    for intent in store.all("payment_intent"):
        if intent["status"] == "processing" and now >= intent["created"] + behavior.bank_s:
            intents.succeed(store, intent)
        if intent["status"] == "requires_capture":
            _expire(store, intent)
    for refund in store.all("refund"):
        if now >= refund["created"] + behavior.bank_s:
            refunds.settle(store, refund)
    for session in store.all("checkout.session"):
        checkout.expire(store, session)


def _expire(store: ObjectStore, intent: StripeObject) -> None:
    charge = store.get("charge", intent["latest_charge"])
    if store.now() >= charge["payment_method_details"]["card"]["capture_before"]:
        store.emit_event("charge.expired", charge)
        intents.mark_cancelled(store, intent, "expired")
