"""Payment intents: made, confirmed, captured once or several times, cancelled."""

from orderwright.infrastructure.simulator.stripe import disputes
from orderwright.infrastructure.simulator.stripe.behaviour import Behaviour
from orderwright.infrastructure.simulator.stripe.cards import Card
from orderwright.infrastructure.simulator.stripe.customers import card_of, saved
from orderwright.infrastructure.simulator.stripe.errors import Refusal, invalid
from orderwright.infrastructure.simulator.stripe.request_bodies import (
    CancelIntent,
    CaptureIntent,
    ConfirmIntent,
    CreateIntent,
    UpdateIntent,
)
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, Thing

OPEN = {"requires_payment_method", "requires_confirmation", "requires_action", "requires_capture"}


def create(books: ObjectStore, behaviour: Behaviour, body: CreateIntent) -> Thing:
    if body.customer is not None:
        books.get("customer", body.customer)
    intent = books.add(
        "pi",
        "payment_intent",
        amount=body.amount,
        amount_capturable=0,
        amount_received=0,
        canceled_at=None,
        cancellation_reason=None,
        capture_method=body.capture_method,
        currency=body.currency,
        customer=body.customer,
        description=body.description,
        last_payment_error=None,
        latest_charge=None,
        metadata=dict(body.metadata),
        next_action=None,
        payment_method=body.payment_method,
        payment_method_options=body.payment_method_options,
        setup_future_usage=body.setup_future_usage,
        status="requires_confirmation" if body.payment_method else "requires_payment_method",
    )
    intent["client_secret"] = f"{intent['id']}_secret_of_nobody"
    books.tell("payment_intent.created", intent)
    if body.confirm:
        _confirm(books, behaviour, intent, alone=body.off_session or body.error_on_requires_action)
    return intent


def update(books: ObjectStore, identity: str, body: UpdateIntent) -> Thing:
    intent = books.get("payment_intent", identity)
    intent["metadata"].update(body.metadata)
    return intent


def confirm(books: ObjectStore, behaviour: Behaviour, identity: str, body: ConfirmIntent) -> Thing:
    intent = books.get("payment_intent", identity)
    _insist(intent, {"requires_payment_method", "requires_confirmation"}, "confirmed")
    intent["payment_method"] = body.payment_method or intent["payment_method"]
    _confirm(books, behaviour, intent, alone=False)
    return intent


def authenticate(books: ObjectStore, behaviour: Behaviour, identity: str) -> Thing:
    """The customer has shown his bank that it is he."""
    intent = books.get("payment_intent", identity)
    _insist(intent, {"requires_action"}, "authenticated")
    intent["next_action"] = None
    _charge(books, behaviour, intent, card_of(books, intent["payment_method"]))
    return intent


def capture(books: ObjectStore, identity: str, body: CaptureIntent) -> Thing:
    intent = books.get("payment_intent", identity)
    _insist(intent, {"requires_capture"}, "captured")
    charge = books.get("charge", intent["latest_charge"])
    amount = body.amount_to_capture or intent["amount_capturable"]
    if amount > intent["amount_capturable"]:
        raise invalid("More than can be captured", code="amount_too_large", param="amount_to_capture")
    if not body.final_capture and not _has_multicapture(charge):
        raise invalid("final_capture=false needs multicapture, which this payment does not have", param="final_capture")
    intent["metadata"].update(body.metadata)
    charge["amount_captured"] += amount
    intent["amount_received"] += amount
    if body.final_capture or amount == intent["amount_capturable"]:
        _finish(books, intent, charge)
    else:
        intent["amount_capturable"] -= amount
        books.tell("charge.updated", charge)
    return intent


def cancel(books: ObjectStore, identity: str, body: CancelIntent) -> Thing:
    intent = books.get("payment_intent", identity)
    _insist(intent, OPEN, "canceled")
    end(books, intent, body.cancellation_reason)
    return intent


def end(books: ObjectStore, intent: Thing, reason: str | None) -> None:
    """What was held and not captured is free."""
    intent.update(status="canceled", canceled_at=books.now(), cancellation_reason=reason, amount_capturable=0)
    books.tell("payment_intent.canceled", intent)


def succeed(books: ObjectStore, intent: Thing) -> None:
    """Money that a bank took its time for."""
    charge = books.get("charge", intent["latest_charge"])
    charge["amount_captured"] = intent["amount_received"] = intent["amount"]
    _finish(books, intent, charge)


def _confirm(books: ObjectStore, behaviour: Behaviour, intent: Thing, *, alone: bool) -> None:
    """`alone`: nobody is there who could answer his bank."""
    card = card_of(books, intent["payment_method"])
    intent["payment_method"] = saved(books, intent["payment_method"], intent)
    if card.asks and alone:
        raise _decline(books, intent, code="authentication_required", decline="authentication_required", advice=None)
    if card.asks:
        intent.update(status="requires_action", next_action={"type": "use_stripe_sdk", "use_stripe_sdk": {}})
        books.tell("payment_intent.requires_action", intent)
        return
    _charge(books, behaviour, intent, card)


def _charge(books: ObjectStore, behaviour: Behaviour, intent: Thing, card: Card) -> None:
    if card.decline:
        raise _decline(books, intent, code="card_declined", decline=card.decline, advice=card.advice)
    charge = books.add(
        "ch",
        "charge",
        amount=intent["amount"],
        amount_captured=0,
        amount_refunded=0,
        captured=False,
        currency=intent["currency"],
        customer=intent["customer"],
        metadata=dict(intent["metadata"]),
        payment_intent=intent["id"],
        payment_method=intent["payment_method"],
        payment_method_details=_details(books, behaviour, intent, card),
        status="pending" if card.debit else "succeeded",
    )
    intent.update(latest_charge=charge["id"], last_payment_error=None)
    if card.debit:
        intent["status"] = "processing"
        books.tell("payment_intent.processing", intent)
    elif intent["capture_method"] == "manual":
        intent.update(status="requires_capture", amount_capturable=intent["amount"])
        books.tell("payment_intent.amount_capturable_updated", intent)
    else:
        succeed(books, intent)


def _details(books: ObjectStore, behaviour: Behaviour, intent: Thing, card: Card) -> Thing:
    if card.debit:
        return {"type": "us_bank_account", "us_bank_account": {"last4": "6789"}}
    asked = intent["payment_method_options"].get("card", {}).get("request_multicapture") == "if_available"
    details = {"brand": "visa", "last4": "4242"}
    if intent["capture_method"] != "manual":
        return {"type": "card", "card": details}
    several = {"status": "available" if asked and behaviour.multicapture else "unavailable"}
    until = books.now() + int(behaviour.hold_s)
    return {"type": "card", "card": {**details, "capture_before": until, "multicapture": several}}


def _decline(books: ObjectStore, intent: Thing, *, code: str, decline: str, advice: str | None) -> Refusal:
    codes: Thing = {"code": code, "decline_code": decline, **({"advice_code": advice} if advice else {})}
    message = "Your card was declined."
    error = {"type": "card_error", "message": message, **codes}
    intent.update(status="requires_payment_method", last_payment_error=error)
    books.tell("payment_intent.payment_failed", intent)
    return Refusal(402, "card_error", message, **codes, payment_intent=dict(intent))


def _finish(books: ObjectStore, intent: Thing, charge: Thing) -> None:
    charge.update(captured=True, status="succeeded")
    intent.update(status="succeeded", amount_capturable=0)
    books.tell("charge.captured", charge)
    books.tell("payment_intent.succeeded", intent)
    if card_of(books, intent["payment_method"]).disputed:
        disputes.create(books, charge)


def _insist(intent: Thing, states: set[str], what: str) -> None:
    if intent["status"] not in states:
        raise invalid(
            f"This PaymentIntent could not be {what} because it has a status of {intent['status']}.",
            code="payment_intent_unexpected_state",
            payment_intent=dict(intent),
        )


def _has_multicapture(charge: Thing) -> bool:
    card = charge["payment_method_details"].get("card", {})
    return bool(card.get("multicapture", {}).get("status") == "available")
