"""Checkout sessions: a page of Stripe's on which the customer pays."""

from orderwright.infrastructure.simulator.stripe import intents
from orderwright.infrastructure.simulator.stripe.behaviour import DAY_S, Behaviour
from orderwright.infrastructure.simulator.stripe.errors import invalid
from orderwright.infrastructure.simulator.stripe.request_bodies import CreateIntent, CreateSession, UpdateSession
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, Thing


def create(books: ObjectStore, body: CreateSession) -> Thing:
    """The intent is made when the customer pays, not before."""
    return books.add(
        "cs_test",
        "checkout.session",
        amount_total=sum(item.price_data.unit_amount * item.quantity for item in body.line_items),
        client_reference_id=body.client_reference_id,
        currency=body.line_items[0].price_data.currency,
        customer=body.customer,
        expires_at=books.now() + int(DAY_S),
        metadata=dict(body.metadata),
        mode=body.mode,
        payment_intent=None,
        payment_intent_data=body.payment_intent_data.model_dump(),
        payment_method_options=body.payment_method_options,
        payment_status="unpaid",
        status="open",
        url=None,
    )


def update(books: ObjectStore, identity: str, body: UpdateSession) -> Thing:
    session = books.get("checkout.session", identity)
    session["metadata"].update(body.metadata)
    return session


def pay(books: ObjectStore, behaviour: Behaviour, identity: str, method: str) -> Thing:
    """The customer pays. With manual capture the session stays `unpaid`, although the money is held."""
    session = books.get("checkout.session", identity)
    if session["status"] != "open":
        raise invalid(f"This session is {session['status']}.")
    body = CreateIntent(
        amount=session["amount_total"],
        currency=session["currency"],
        customer=session["customer"],
        payment_method=method,
        payment_method_options=session["payment_method_options"],
        **session["payment_intent_data"],
    )
    intent = intents.create(books, behaviour, body.model_copy(update={"confirm": True}))
    paid = "paid" if intent["status"] == "succeeded" else "unpaid"
    session.update(status="complete", payment_intent=intent["id"], payment_status=paid)
    books.tell("checkout.session.completed", session)
    return session


def expire(books: ObjectStore, session: Thing) -> None:
    """If nobody has paid in time."""
    if session["status"] == "open" and books.now() >= session["expires_at"]:
        session["status"] = "expired"
        books.tell("checkout.session.expired", session)
