"""Fake Checkout Sessions (Stripe's hosted payment page)."""

from orderwright.infrastructure.simulator.stripe import intents
from orderwright.infrastructure.simulator.stripe.behavior import DAY_S, Behavior
from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from orderwright.infrastructure.simulator.stripe.request_bodies import CreateIntent, CreateSession, UpdateSession
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def create(store: ObjectStore, body: CreateSession) -> StripeObject:
    """Create a session. Its PaymentIntent is not created until the customer pays."""
    return store.add(
        "cs_test",
        "checkout.session",
        amount_total=sum(item.price_data.unit_amount * item.quantity for item in body.line_items),
        client_reference_id=body.client_reference_id,
        currency=body.line_items[0].price_data.currency,
        customer=body.customer,
        expires_at=store.now() + int(DAY_S),
        metadata=dict(body.metadata),
        mode=body.mode,
        payment_intent=None,
        payment_intent_data=body.payment_intent_data.model_dump(),
        payment_method_options=body.payment_method_options,
        payment_status="unpaid",
        status="open",
        url=None,
    )


def update(store: ObjectStore, object_id: str, body: UpdateSession) -> StripeObject:
    session = store.get("checkout.session", object_id)
    session["metadata"].update(body.metadata)
    return session


def pay(store: ObjectStore, behavior: Behavior, object_id: str, method: str) -> StripeObject:
    """Pay as the customer. With manual capture, the session stays `unpaid` although the funds are authorized."""
    session = store.get("checkout.session", object_id)
    if session["status"] != "open":
        raise invalid_request(f"This session is {session['status']}.")
    body = CreateIntent(
        amount=session["amount_total"],
        currency=session["currency"],
        customer=session["customer"],
        payment_method=method,
        payment_method_options=session["payment_method_options"],
        **session["payment_intent_data"],
    )
    intent = intents.create(store, behavior, body.model_copy(update={"confirm": True}))
    paid = "paid" if intent["status"] == "succeeded" else "unpaid"
    session.update(status="complete", payment_intent=intent["id"], payment_status=paid)
    store.emit_event("checkout.session.completed", session)
    return session


def expire(store: ObjectStore, session: StripeObject) -> None:
    """Expire the session if it is still open at its deadline."""
    if session["status"] == "open" and store.now() >= session["expires_at"]:
        session["status"] = "expired"
        store.emit_event("checkout.session.expired", session)
