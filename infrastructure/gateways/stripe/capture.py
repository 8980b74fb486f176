"""Capture authorized Stripe payments (docs.stripe.com/payments/place-a-hold-on-a-payment-method).

Orderwright may need to capture a payment in several parts. It then first asks Stripe whether the payment supports this
feature (multicapture).

A payment without multicapture allows only one capture, after which Stripe releases the rest of the authorized amount.
For such a payment, Stripe rejects a request to keep the authorization open (`final_capture=false`).
"""

from datetime import datetime

from orderwright.domain.outside import CapturePayment, PaymentCaptured, Refused
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe, to_stripe
from orderwright.infrastructure.gateways.stripe.business_errors import WRONG_STATE, to_rejection
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path
from orderwright.infrastructure.gateways.stripe.intent_status import cancellation_code, has_expired
from orderwright.infrastructure.gateways.stripe.metadata import to_stripe_key
from orderwright.infrastructure.gateways.stripe.objects import Intent, Problem


def capture(client: Client, request: CapturePayment, now: datetime) -> PaymentCaptured | Refused:
    path, fields = intent_path(request.authorization), {"amount_to_capture": to_stripe(request.amount)}
    extra_fields: dict[str, str | int] = {f"metadata[{metadata.CAPTURE}]": _capture_tag(request), **WITH_CHARGE}
    if not request.last:
        current = client.find(path, Intent, WITH_CHARGE)
        if (result := outcome(current, request, now)) is not None:
            return result
        if _supports_multicapture(current):
            extra_fields["final_capture"] = "false"
    intent = client.send(f"{path}/capture", to_stripe_key(request.key), {**fields, **extra_fields}, Intent)
    if not isinstance(intent, Problem):
        return _captured(intent, request)
    result = outcome(client.find(path, Intent, WITH_CHARGE), request, now) if intent.code in WRONG_STATE else None
    return result or to_rejection(intent)


def find(client: Client, request: CapturePayment, now: datetime) -> PaymentCaptured | Refused | None:
    return outcome(client.find(intent_path(request.authorization), Intent, WITH_CHARGE), request, now)


def outcome(intent: Intent, request: CapturePayment, now: datetime) -> PaymentCaptured | Refused | None:
    """Return the outcome of the capture, or None if it was not made or cannot be determined."""
    if intent.metadata.get(metadata.CAPTURE) != _capture_tag(request) or not intent.amount_received:
        return _rejection_if_closed(intent, now)  # metadata alone is no proof: a rejected capture may also set it
    if intent.status == "canceled" or intent.amount_received < to_stripe(request.amount):
        return None
    return _captured(intent, request)


def _rejection_if_closed(intent: Intent, now: datetime) -> Refused | None:
    """Return a rejection if the PaymentIntent can no longer be captured, otherwise None."""
    if intent.status == "succeeded" and metadata.CAPTURE not in intent.metadata:
        return Refused(code="captured_elsewhere")
    if has_expired(intent, now):
        return Refused(code="authorization_expired")
    return Refused(code=cancellation_code(intent)) if intent.status in {"canceled", "succeeded"} else None


def _capture_tag(request: CapturePayment) -> str:
    return f"{to_stripe_key(request.key)} {request.amount.amount} {request.amount.currency}"


def _captured(intent: Intent, request: CapturePayment) -> PaymentCaptured:
    """Build the capture result. Stripe reports only the total of all captures.

    With a single capture, that total is returned and the domain checks it against the requested amount.
    """
    amount = request.amount
    if not _supports_multicapture(intent) or intent.amount_received < to_stripe(amount):
        amount = from_stripe(intent.amount_received, intent.currency)
    return PaymentCaptured(reference=intent.latest_charge.id if intent.latest_charge else intent.id, amount=amount)


def _supports_multicapture(intent: Intent) -> bool:
    return intent.latest_charge is not None and intent.latest_charge.supports_multicapture
