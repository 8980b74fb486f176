"""Convert the status of a Stripe payment (a PaymentIntent) to a result: authorized, captured, declined or pending.

See docs.stripe.com/payments/paymentintents/lifecycle.
"""

from datetime import UTC, datetime, timedelta

from orderwright.domain import outside
from orderwright.domain.errors import Poison
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe, to_stripe
from orderwright.infrastructure.gateways.stripe.objects import Charge, Intent, Problem

Authorization = outside.PaymentAuthorized | outside.PaymentCaptured | outside.PaymentDeclined | outside.Pending

AWAITING_CUSTOMER = frozenset({"requires_payment_method", "requires_confirmation", "requires_action"})
CHECKOUT_TIMEOUT = timedelta(hours=1)
"""How long a customer has to complete a payment started at checkout."""
_CHECKOUT_POLL_INTERVAL, _PROCESSING_POLL_INTERVAL = timedelta(minutes=1), timedelta(hours=1)
_LIFETIME_DAYS = {"affirm": (30,), "afterpay_clearpay": (13,), "cashapp": (7,), "klarna": (28,), "paypal": (10, 20)}
"""Only cards report their expiry. Stripe tries to extend PayPal's once (/payments/place-a-hold-on-a-payment-method)."""
_DEFAULT_LIFETIME_DAYS = (7,)
_IS_HARD_BY_ADVICE = {"do_not_try_again": True, "confirm_card_data": True, "try_again_later": False}
_HARD_DECLINE_CODES = frozenset(
    {
        "card_not_supported",
        "currency_not_supported",
        "expired_card",
        "fraudulent",
        "incorrect_number",
        "invalid_account",
        "lost_card",
        "merchant_blacklist",
        "pickup_card",
        "restricted_card",
        "revocation_of_all_authorizations",
        "revocation_of_authorization",
        "stolen_card",
    }
)


def to_authorization(intent: Intent, request: outside.AuthorizePayment, now: datetime) -> Authorization:
    match intent.status:
        case "requires_capture":
            return _verify_authorization(intent, request, now)
        case "succeeded":  # already captured; the domain handles an amount mismatch
            amount = from_stripe(intent.amount_received, intent.currency)
            charge = intent.latest_charge
            is_reversed = charge is not None and (charge.amount_refunded > 0 or charge.disputed)
            needs_sync = is_reversed or bool(intent.review)
            return outside.PaymentCaptured(reference=intent.id, amount=amount, needs_sync=needs_sync)
        case "processing":
            return outside.Pending(reference=intent.id, after=_PROCESSING_POLL_INTERVAL)
        case "canceled":
            return outside.PaymentDeclined(code=cancellation_code(intent), hard=False)
        case _ if intent.last_payment_error is not None and intent.status == "requires_payment_method":
            return to_decline(intent.last_payment_error)
        case _:
            return incomplete_payment_result(intent.id, intent.created, now)


def incomplete_payment_result(reference: str, created: int, now: datetime) -> outside.Pending | outside.PaymentDeclined:
    """Return the result for a customer who has not paid or authenticated yet: pending at first, then declined."""
    if now < datetime.fromtimestamp(created, UTC) + CHECKOUT_TIMEOUT:
        return outside.Pending(reference=reference, after=_CHECKOUT_POLL_INTERVAL)
    return outside.PaymentDeclined(code=outside.MUST_ACT, hard=False)


def cancellation_code(intent: Intent) -> str:
    """Return the code that explains why the authorization ended."""
    return "authorization_expired" if intent.cancellation_reason in {"expired", "automatic"} else "authorization_voided"


def has_expired(intent: Intent, now: datetime) -> bool:
    """Return whether the authorization timed out.

    A partly captured authorization that times out has the status `succeeded` (/payments/multicapture).
    """
    if intent.status == "canceled":
        return cancellation_code(intent) == "authorization_expired"
    charge = intent.latest_charge
    if charge is None or not charge.supports_multicapture or charge.card.capture_before is None:
        return False
    released = intent.status == "succeeded" and intent.amount_received < intent.amount
    return released and now.timestamp() >= charge.card.capture_before


def estimated_expiry(intent: Intent, now: datetime) -> datetime | None:
    """Return the expected end of an open authorization, or None if it has ended or Stripe reports its expiry."""
    charge = intent.latest_charge
    if intent.status != "requires_capture" or charge is None or charge.card.capture_before:
        return None
    return _expiry(charge, now)


def _expiry(charge: Charge, now: datetime) -> datetime:
    """Return the reported or estimated expiry of an authorization that is still open at `now`."""
    if charge.card.capture_before:
        return datetime.fromtimestamp(charge.card.capture_before, UTC)
    method = charge.payment_method_details.type if charge.payment_method_details else ""
    created_at = datetime.fromtimestamp(charge.created, UTC)
    ends = [created_at + timedelta(days=days) for days in _LIFETIME_DAYS.get(method, _DEFAULT_LIFETIME_DAYS)]
    return next((end for end in ends if end > now), ends[-1])


def _verify_authorization(
    intent: Intent, request: outside.AuthorizePayment, now: datetime
) -> outside.PaymentAuthorized | outside.PaymentDeclined:
    available = from_stripe(intent.amount_capturable, intent.currency)
    if intent.currency.upper() != request.amount.currency:
        return outside.PaymentDeclined(code="currency_mismatch", hard=False, available=available)
    # If an earlier attempt of this request made the authorization, staff may have captured part of it since. Declining
    # would lose the only reference to that money; the payment sync records the capture.
    is_retry = intent.metadata.get(metadata.KEY) == metadata.to_stripe_key(request.key)
    if intent.amount_capturable + (intent.amount_received if is_retry else 0) < to_stripe(request.amount):
        return outside.PaymentDeclined(code="less_held_than_ordered", hard=False, available=available)
    charge = intent.latest_charge
    if charge is None:
        raise Poison(f"Stripe reports {intent.id} as authorized, but it has no charge")
    return outside.PaymentAuthorized(
        reference=intent.id,
        amount=request.amount,
        expires_at=_expiry(charge, now),
        one_capture=not charge.supports_multicapture,
        needs_sync=bool(intent.review),
    )


def to_decline(problem: Problem) -> outside.PaymentDeclined:
    """Classify a card decline as hard (never retry) or soft (a retry may succeed).

    If the decline includes Stripe's retry recommendation (`advice_code`), the result follows it.
    Otherwise, only the codes in the list of hard declines are hard, and every other code is soft. See
    docs.stripe.com/declines/codes and docs.stripe.com/declines/card.
    """
    if "authentication_required" in {problem.code, problem.decline_code}:
        return outside.PaymentDeclined(code=outside.MUST_ACT, hard=False)
    hard = _IS_HARD_BY_ADVICE.get(problem.advice_code or "", problem.reason in _HARD_DECLINE_CODES)
    return outside.PaymentDeclined(code=problem.reason, hard=hard)
