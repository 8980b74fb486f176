"""Create, confirm, capture and cancel payments (PaymentIntents) in the fake Stripe server."""

from orderwright.infrastructure.simulator.stripe import line_items, radar, request_bodies, reversals
from orderwright.infrastructure.simulator.stripe.cards import Card
from orderwright.infrastructure.simulator.stripe.customers import get_card, option_for, resolve_payment_method
from orderwright.infrastructure.simulator.stripe.errors import ApiError, invalid_request
from orderwright.infrastructure.simulator.stripe.store import ObjectStore, StripeObject

MAX_CAPTURES = 50  # /payments/multicapture
MAX_METADATA_KEYS = 50  # /metadata
CANCELLABLE_STATUSES = {"requires_payment_method", "requires_confirmation", "requires_action", "requires_capture"}


def create(store: ObjectStore, body: request_bodies.CreateIntent) -> StripeObject:
    if body.customer is not None:
        store.get("customer", body.customer)
    if body.payment_method:
        _check_method(get_card(store, body.payment_method), body.amount, body.allowed_payment_method_types)
    amount_details = line_items.validate({}, body.amount_details, body.amount)
    intent = store.add(
        "pi",
        "payment_intent",
        allowed_payment_method_types=body.allowed_payment_method_types or None,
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
        review=None,
        setup_future_usage=body.setup_future_usage,
        status="requires_confirmation" if body.payment_method else "requires_payment_method",
    )
    store.amount_details[intent["id"]] = amount_details
    intent["client_secret"] = f"{intent['id']}_secret_of_nobody"
    store.emit_event("payment_intent.created", intent)
    if body.confirm:
        _confirm(store, intent, off_session=body.off_session or body.error_on_requires_action)
    return intent


def update(store: ObjectStore, object_id: str, body: request_bodies.UpdateIntent) -> StripeObject:
    intent = store.get("payment_intent", object_id)
    intent["metadata"] = _merged_metadata(intent, body.metadata)
    return intent


def confirm(store: ObjectStore, object_id: str, body: request_bodies.ConfirmIntent) -> StripeObject:
    intent = store.get("payment_intent", object_id)
    _require_status(intent, {"requires_payment_method", "requires_confirmation", "requires_action"}, "confirmed")
    card = get_card(store, body.payment_method or intent["payment_method"])
    _check_method(card, intent["amount"], intent["allowed_payment_method_types"])
    intent.update(next_action=None, last_payment_error=None)
    intent["payment_method"] = body.payment_method or intent["payment_method"]
    _confirm(store, intent, off_session=False)
    return intent


def authenticate(store: ObjectStore, object_id: str) -> StripeObject:
    """Complete 3D Secure authentication as the customer."""
    intent = store.get("payment_intent", object_id)
    _require_status(intent, {"requires_action"}, "authenticated")
    intent["next_action"] = None
    _charge(store, intent, get_card(store, intent["payment_method"]))
    return intent


def capture(store: ObjectStore, object_id: str, body: request_bodies.CaptureIntent) -> StripeObject:
    intent = store.get("payment_intent", object_id)
    _require_status(intent, {"requires_capture"}, "captured")
    charge = store.get("charge", intent["latest_charge"])
    amount = intent["amount_capturable"] if body.amount_to_capture is None else body.amount_to_capture
    if amount == 0 and not (intent["amount_received"] and body.final_capture):
        raise invalid_request("A capture of 0 can only finalize a multicapture", param="amount_to_capture")
    if amount > intent["amount_capturable"]:
        raise invalid_request(
            "The amount exceeds the capturable amount", code="amount_too_large", param="amount_to_capture"
        )
    multicapture = charge["payment_method_details"].get("card", {}).get("multicapture", {})
    if not body.final_capture and multicapture.get("status") != "available":
        raise invalid_request(
            "final_capture=false needs multicapture, which this payment does not have", param="final_capture"
        )
    if amount and store.captures[object_id] >= MAX_CAPTURES:  # Stripe does not document this error
        raise invalid_request(f"A PaymentIntent can be captured at most {MAX_CAPTURES} times")
    metadata = _merged_metadata(intent, body.metadata)
    if amount:
        line_items.capture(store, intent, body, amount)
    intent["metadata"] = metadata
    store.captures[object_id] += 1
    charge["amount_captured"] += amount
    intent["amount_received"] += amount
    if body.final_capture or amount == intent["amount_capturable"]:
        finish(store, intent, charge)
        if store.behavior.refund_releases:
            reversals.refund_uncaptured(store, charge)
    else:
        intent["amount_capturable"] -= amount
        store.emit_event("charge.updated", charge)
        store.emit_event("payment_intent.amount_capturable_updated", intent)
    return intent


def cancel(store: ObjectStore, object_id: str, body: request_bodies.CancelIntent) -> StripeObject:
    intent = store.get("payment_intent", object_id)
    _require_status(intent, CANCELLABLE_STATUSES, "canceled")
    if intent["amount_received"]:  # Stripe's response is undocumented, so callers must not rely on success
        raise invalid_request(
            "Release the remainder with a final capture of 0.", code="payment_intent_unexpected_state"
        )
    if intent["status"] != "requires_capture" and store.session_of(intent):
        raise invalid_request("This PaymentIntent was created by Checkout. Expire the session instead.")
    mark_cancelled(store, intent, body.cancellation_reason)
    return intent


def mark_cancelled(store: ObjectStore, intent: StripeObject, reason: str | None) -> None:
    """Cancel the intent and release the uncaptured amount."""
    intent.update(status="canceled", canceled_at=store.now(), cancellation_reason=reason, amount_capturable=0)
    store.emit_event("payment_intent.canceled", intent)
    radar.close_review(store, intent, "canceled")


def succeed(store: ObjectStore, intent: StripeObject) -> None:
    """Capture the full amount, for automatic capture or a settled bank debit."""
    charge = store.get("charge", intent["latest_charge"])
    charge["amount_captured"] = intent["amount_received"] = intent["amount"]
    finish(store, intent, charge)


def check_card_features(store: ObjectStore, options: StripeObject) -> None:
    """Reject `payment_method_options` that request a feature for which the account is not eligible."""
    if _requests_multicapture(options) and store.behavior.standard_pricing and not store.behavior.multicapture:
        raise invalid_request(
            "This account is not eligible for the requested card features.", code="payment_intent_invalid_parameter"
        )


def _merged_metadata(intent: StripeObject, changes: dict[str, str]) -> dict[str, str]:
    merged = {**intent["metadata"], **changes}
    if len(merged) > MAX_METADATA_KEYS:
        raise invalid_request(f"An object can have at most {MAX_METADATA_KEYS} metadata keys", param="metadata")
    return merged


def _requests_multicapture(options: StripeObject) -> bool:
    return bool(options.get("card", {}).get("request_multicapture") == "if_available")


def _check_method(card: Card, amount: int, allowed_types: list[str] | None) -> None:
    if allowed_types and card.type not in allowed_types:
        raise invalid_request(f"The PaymentMethod provided ({card.type}) is not allowed for this PaymentIntent.")
    if amount >= 10**card.max_digits:
        raise invalid_request(
            f"Amount must have at most {card.max_digits} digits.", code="amount_too_large", param="amount"
        )


def _confirm(store: ObjectStore, intent: StripeObject, *, off_session: bool) -> None:
    """Confirm the intent. With `off_session`, the customer is not available to authenticate."""
    card = get_card(store, intent["payment_method"])
    if card.type == "card":
        check_card_features(store, intent["payment_method_options"])
    intent["payment_method"] = resolve_payment_method(store, intent["payment_method"], intent)
    if card.requires_authentication and off_session:
        raise _decline(store, intent, code="authentication_required", decline="authentication_required", advice=None)
    if card.requires_authentication:
        intent.update(status="requires_action", next_action={"type": "use_stripe_sdk", "use_stripe_sdk": {}})
        store.emit_event("payment_intent.requires_action", intent)
        return
    _charge(store, intent, card)


def _charge(store: ObjectStore, intent: StripeObject, card: Card) -> None:
    charge = store.add(
        "ch",
        "charge",
        amount=intent["amount"],
        amount_captured=0,
        amount_refunded=0,
        captured=False,
        disputed=False,
        refunded=False,
        paid=not (card.decline or card.debit),
        currency=intent["currency"],
        customer=intent["customer"],
        metadata=dict(intent["metadata"]),
        payment_intent=intent["id"],
        payment_method=intent["payment_method"],
        payment_method_details=_details(store, intent, card),
        status="pending" if card.debit else "succeeded",
    )
    intent.update(latest_charge=charge["id"], last_payment_error=None)
    if card.decline:
        charge.update(status="failed", failure_code=card.code)
        store.emit_event("charge.failed", charge)
        raise _decline(store, intent, code=card.code, decline=card.decline, advice=card.advice)
    if card.debit:
        store.emit_event("charge.pending", charge)
        intent["status"] = "processing"
        store.emit_event("payment_intent.processing", intent)
    elif option_for(intent, card, "capture_method") == "manual":
        store.emit_event("charge.succeeded", charge)
        intent.update(status="requires_capture", amount_capturable=intent["amount"])
        store.emit_event("payment_intent.amount_capturable_updated", intent)
    else:
        succeed(store, intent)
    if card.reviewed:
        radar.open_review(store, intent, "rule")
    if card.warned:
        radar.warn(store, intent)


def _details(store: ObjectStore, intent: StripeObject, card: Card) -> StripeObject:
    if card.type != "card":
        return {"type": card.type, card.type: {}}
    requested = _requests_multicapture(intent["payment_method_options"])
    details = {"brand": "visa", "last4": "4242"}
    if option_for(intent, card, "capture_method") != "manual" or card.decline:
        return {"type": "card", "card": details}
    multicapture = {"status": "available" if requested and store.behavior.multicapture else "unavailable"}
    expires_at = store.now() + int(store.behavior.hold_s)
    return {"type": "card", "card": {**details, "capture_before": expires_at, "multicapture": multicapture}}


def _decline(store: ObjectStore, intent: StripeObject, *, code: str, decline: str, advice: str | None) -> ApiError:
    codes: StripeObject = {"code": code, "decline_code": decline, **({"advice_code": advice} if advice else {})}
    message = "Your card was declined."
    error = {"type": "card_error", "message": message, **codes}
    intent.update(status="requires_payment_method", last_payment_error=error, payment_method=None)
    store.emit_event("payment_intent.payment_failed", intent)
    return ApiError(402, "card_error", message, **codes, payment_intent=dict(intent))


def finish(store: ObjectStore, intent: StripeObject, charge: StripeObject) -> None:
    """End the payment with the amount captured so far, and release the remainder."""
    charge["refunded"] = charge["amount_refunded"] == charge["amount_captured"]
    charge.update(captured=True, paid=True, status="succeeded")
    intent.update(status="succeeded", amount_capturable=0)
    card = get_card(store, intent["payment_method"])
    is_manual = option_for(intent, card, "capture_method") == "manual"
    store.emit_event("charge.captured" if is_manual else "charge.succeeded", charge)
    store.emit_event("payment_intent.succeeded", intent)
    if card.disputed:
        reversals.open_dispute(store, charge)


def _require_status(intent: StripeObject, states: set[str], action: str) -> None:
    if intent["status"] not in states:
        raise invalid_request(
            f"This PaymentIntent could not be {action} because it has a status of {intent['status']}.",
            code="payment_intent_unexpected_state",
            payment_intent=dict(intent),
        )
