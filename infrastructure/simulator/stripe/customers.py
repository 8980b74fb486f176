"""Customers, and the means of payment that were stored for them."""

from orderwright.infrastructure.simulator.stripe.cards import CARDS, Card
from orderwright.infrastructure.simulator.stripe.errors import invalid, missing
from orderwright.infrastructure.simulator.stripe.request_bodies import Attach, CreateCustomer
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, Thing


def create(books: ObjectStore, body: CreateCustomer) -> Thing:
    return books.add("cus", "customer", email=body.email, name=body.name, metadata=dict(body.metadata))


def attach(books: ObjectStore, method: str, body: Attach) -> Thing:
    """Of a test payment method the customer gets a copy of his own."""
    books.get("customer", body.customer)
    if method in CARDS:
        return _copy(books, method, body.customer)
    stored = books.get("payment_method", method)
    stored["customer"] = body.customer
    return stored


def saved(books: ObjectStore, method: str, intent: Thing) -> str:
    """The id under which the intent knows its means of payment; kept for the customer if the shop has asked for that."""
    if method in CARDS:
        return str(_copy(books, method, intent["customer"] if intent["setup_future_usage"] else None)["id"])
    if books.get("payment_method", method)["customer"] != intent["customer"]:
        raise invalid("The payment method does not belong to the customer.", param="payment_method")
    return method


def card_of(books: ObjectStore, method: str | None) -> Card:
    card = CARDS.get(method or "") or books.cards.get(method or "")
    if card is None:
        raise missing("payment_method", method or "")
    return card


def _copy(books: ObjectStore, method: str, customer: str | None) -> Thing:
    copy = books.add("pm", "payment_method", type="card", customer=customer, metadata={})
    books.cards[copy["id"]] = CARDS[method]
    return copy
