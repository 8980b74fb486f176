"""Fake Stripe customers and their saved payment methods."""

from orderwright.infrastructure.simulator.stripe.cards import CARDS, Card
from orderwright.infrastructure.simulator.stripe.errors import invalid_request, not_found
from orderwright.infrastructure.simulator.stripe.request_bodies import Attach, CreateCustomer
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def create(store: ObjectStore, body: CreateCustomer) -> StripeObject:
    return store.add("cus", "customer", email=body.email, name=body.name, metadata=dict(body.metadata))


def attach(store: ObjectStore, method: str, body: Attach) -> StripeObject:
    """Attach a payment method to a customer. A test payment method is copied first."""
    store.get("customer", body.customer)
    if method in CARDS:
        return _copy(store, method, body.customer)
    stored = store.get("payment_method", method)
    stored["customer"] = body.customer
    return stored


def resolve_payment_method(store: ObjectStore, method: str, intent: StripeObject) -> str:
    """Return the payment method ID for an intent, saving it for the customer if `setup_future_usage` is set."""
    if method in CARDS:
        is_saved = option_for(intent, CARDS[method], "setup_future_usage") in {"off_session", "on_session"}
        return str(_copy(store, method, intent["customer"] if is_saved else None)["id"])
    if store.get("payment_method", method)["customer"] != intent["customer"]:
        raise invalid_request("The payment method does not belong to the customer.", param="payment_method")
    return method


def option_for(intent: StripeObject, card: Card, name: str) -> str | None:
    """Return a parameter of the intent. Its value in `payment_method_options` overrides the top-level one."""
    value: str | None = intent["payment_method_options"].get(card.type, {}).get(name, intent[name])
    return value


def get_card(store: ObjectStore, method: str | None) -> Card:
    card = CARDS.get(method or "") or store.cards.get(method or "")
    if card is None:
        raise not_found("payment_method", method or "")
    return card


def _copy(store: ObjectStore, method: str, customer: str | None) -> StripeObject:
    copy = store.add("pm", "payment_method", type=CARDS[method].type, customer=customer, metadata={})
    store.cards[copy["id"]] = CARDS[method]
    return copy
