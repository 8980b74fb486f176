"""Fake Checkout Sessions (Stripe's hosted payment page)."""

from orderwright.infrastructure.simulator.stripe import intents, request_bodies
from orderwright.infrastructure.simulator.stripe.errors import invalid_request
from orderwright.infrastructure.simulator.stripe.settings import DAY_S
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject


def create(store: ObjectStore, body: request_bodies.CreateSession) -> StripeObject:
    """Create a session. Its PaymentIntent is not created until the customer pays."""
    intents.check_card_features(store, body.payment_method_options)
    return store.add(
        "cs_test",
        "checkout.session",
        amount_total=sum(item.price_data.unit_amount * item.quantity for item in body.line_items),
        client_reference_id=body.client_reference_id,
        currency=body.line_items[0].price_data.currency,
        customer=body.customer,
        expires_at=store.now() + int(DAY_S),
        invoice=None,
        metadata=dict(body.metadata) or (None if store.behavior.null_metadata else {}),
        mode=body.mode,
        payment_intent=None,
        payment_intent_data=body.payment_intent_data.model_dump(),
        payment_method_options=body.payment_method_options,
        payment_status="unpaid",
        status="open",
        subscription_data=body.subscription_data.model_dump(),
        url=None,
    )


def update(store: ObjectStore, object_id: str, body: request_bodies.UpdateSession) -> StripeObject:
    session = store.get("checkout.session", object_id)
    session["metadata"] = {**(session["metadata"] or {}), **body.metadata}
    return session


def pay(store: ObjectStore, object_id: str, method: str) -> StripeObject:
    """Pay as the customer. With manual capture, the session stays `unpaid` although the funds are authorized."""
    session = _get_open(store, object_id)
    if session["mode"] == "subscription":
        return _subscribe(store, session, method)
    item = request_bodies.LineItem(product_name="Checkout", unit_cost=session["amount_total"], quantity=1)
    body = request_bodies.CreateIntent(
        amount=session["amount_total"],
        amount_details=request_bodies.AmountDetails(line_items=[item]),  # Stripe does not say when Checkout omits them
        currency=session["currency"],
        customer=session["customer"],
        payment_method=method,
        payment_method_options=session["payment_method_options"],
        **session["payment_intent_data"],
    )
    session["payment_intent"] = session["payment_intent"] or intents.create(store, body)["id"]
    confirmation = request_bodies.ConfirmIntent(payment_method=method)
    intent = intents.confirm(store, session["payment_intent"], confirmation)
    complete(store, intent)
    return session


def _subscribe(store: ObjectStore, session: StripeObject, method: str) -> StripeObject:
    """Pay the first invoice. The session refers only to that invoice, which has no payment during a trial."""
    invoice, is_trial = store.add("in", "invoice")["id"], session["subscription_data"]["trial_period_days"] > 0
    status = "no_payment_required"
    if not is_trial:
        body = request_bodies.CreateIntent(
            amount=session["amount_total"], currency=session["currency"], payment_method=method, confirm=True
        )
        intent = intents.create(store, body)
        status = "paid" if intent["status"] == "succeeded" else "unpaid"
        payment = {"type": "payment_intent", "payment_intent": intent["id"]}
        store.add(
            "inpay", "invoice_payment", invoice=invoice, payment=payment, status="paid" if status == "paid" else "open"
        )
    session.update(status="complete", payment_status=status, invoice=invoice)
    store.emit_event("checkout.session.completed", session)
    return session


def complete(store: ObjectStore, intent: StripeObject) -> None:
    """Complete the intent's session, if it has one and the customer has paid."""
    session = store.session_of(intent)
    if session and intent["status"] in {"succeeded", "requires_capture", "processing"}:
        session.update(status="complete", payment_status="paid" if intent["status"] == "succeeded" else "unpaid")
        store.emit_event("checkout.session.completed", session)


def expire(store: ObjectStore, object_id: str) -> StripeObject:
    """Expire an open session and cancel its PaymentIntent."""
    session = _get_open(store, object_id)
    session["status"] = "expired"
    if session["payment_intent"]:
        intents.mark_cancelled(store, store.get("payment_intent", session["payment_intent"]), "automatic")
    store.emit_event("checkout.session.expired", session)
    return session


def _get_open(store: ObjectStore, object_id: str) -> StripeObject:
    session = store.get("checkout.session", object_id)
    if session["status"] != "open":
        raise invalid_request(f"This session is {session['status']}.")
    return session
