"""What happens at Stripe by itself while time passes. It is caught up with before each request."""

from orderwright.infrastructure.simulator.stripe import checkout, intents, refunds
from orderwright.infrastructure.simulator.stripe.behaviour import Behaviour
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, Thing


def catch_up(books: ObjectStore, behaviour: Behaviour) -> None:
    now = books.now()
    books.request = {"id": None, "idempotency_key": None}
    for intent in books.all("payment_intent"):
        if intent["status"] == "processing" and now >= intent["created"] + behaviour.bank_s:
            intents.succeed(books, intent)
        if intent["status"] == "requires_capture":
            _expire(books, intent)
    for refund in books.all("refund"):
        if now >= refund["created"] + behaviour.bank_s:
            refunds.ripen(books, refund)
    for session in books.all("checkout.session"):
        checkout.expire(books, session)


def _expire(books: ObjectStore, intent: Thing) -> None:
    charge = books.get("charge", intent["latest_charge"])
    if books.now() >= charge["payment_method_details"]["card"]["capture_before"]:
        books.tell("charge.expired", charge)
        intents.end(books, intent, "expired")
