"""What a payment intent means for an authorization that was asked for (/payments/paymentintents/lifecycle)."""

from datetime import UTC, datetime, timedelta

from orderwright.domain.errors import Poison
from orderwright.domain.outside import (
    MUST_ACT,
    AuthorizePayment,
    PaymentAuthorized,
    PaymentCaptured,
    PaymentDeclined,
    Pending,
)
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe, to_stripe
from orderwright.infrastructure.gateways.stripe.declines import declined
from orderwright.infrastructure.gateways.stripe.objects import Intent

Authorization = PaymentAuthorized | PaymentCaptured | PaymentDeclined | Pending

FRESH = timedelta(hours=1)
"""So long a customer is given to finish what he has begun in the checkout."""
_SOON, _LATER = timedelta(minutes=1), timedelta(hours=1)
OTHER_METHODS_HOLD = timedelta(days=7)
"""Only cards say until when the money is held. No other method is known to hold it for less."""


def judge(intent: Intent, request: AuthorizePayment, now: datetime) -> Authorization:
    match intent.status:
        case "requires_capture":
            return _held(intent, request)
        case "succeeded":  # another amount than was asked for is for the domain to refuse: the money has been taken
            amount = from_stripe(intent.amount_received, intent.currency)
            return PaymentCaptured(reference=intent.id, amount=amount)
        case "processing":
            return Pending(reference=intent.id, after=_LATER)
        case "canceled":
            return PaymentDeclined(code=ended(intent), hard=False)
        case _ if intent.last_payment_error is not None and intent.status == "requires_payment_method":
            return declined(intent.last_payment_error)
        case _:
            return unfinished(intent.id, intent.created, now)


def unfinished(reference: str, since: int, now: datetime) -> Pending | PaymentDeclined:
    """The customer has not paid yet, or not shown his bank that it is he."""
    if now < datetime.fromtimestamp(since, UTC) + FRESH:
        return Pending(reference=reference, after=_SOON)
    return PaymentDeclined(code=MUST_ACT, hard=False)


def ended(intent: Intent) -> str:
    """Why nothing is held any more."""
    return "authorization_expired" if intent.cancellation_reason in {"expired", "automatic"} else "authorization_voided"


def _held(intent: Intent, request: AuthorizePayment) -> PaymentAuthorized | PaymentDeclined:
    if intent.currency.upper() != request.amount.currency:
        return PaymentDeclined(code="currency_mismatch", hard=False)
    if intent.amount_capturable < to_stripe(request.amount):
        return PaymentDeclined(code="less_held_than_ordered", hard=False)
    charge = intent.latest_charge
    if charge is None:
        raise Poison(f"{intent.id} is held by Stripe, without a charge")
    until = charge.card.capture_before
    made = datetime.fromtimestamp(charge.created, UTC)
    return PaymentAuthorized(
        reference=intent.id,
        amount=request.amount,
        expires_at=datetime.fromtimestamp(until, UTC) if until else made + OTHER_METHODS_HOLD,
        one_capture=not charge.several_captures,
    )
