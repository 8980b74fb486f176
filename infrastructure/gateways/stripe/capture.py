"""Captures. Unless the payment allows several, the first one frees the rest (/payments/place-a-hold-on-a-payment-method).

`final_capture=false` is an error where several are not allowed, so before a capture that is not the last one the payment is looked at.
"""

from orderwright.domain.outside import CapturePayment, PaymentCaptured, Refused
from orderwright.infrastructure.gateways.stripe import metadata
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe, to_stripe
from orderwright.infrastructure.gateways.stripe.business_errors import WRONG_STATE, refused
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path, key_of
from orderwright.infrastructure.gateways.stripe.intent_status import ended
from orderwright.infrastructure.gateways.stripe.objects import Intent, Problem


def capture(client: Client, request: CapturePayment) -> PaymentCaptured | Refused:
    path, fields = intent_path(request.authorization), {"amount_to_capture": to_stripe(request.amount)}
    more: dict[str, str | int] = {f"metadata[{metadata.CAPTURE}]": _mark(request), **WITH_CHARGE}
    if not request.last:
        held = client.find(path, Intent, WITH_CHARGE)
        if (known := outcome(held, request)) is not None:
            return known
        if _allows_several(held):
            more["final_capture"] = "false"
    intent = client.send(f"{path}/capture", key_of(request.key), {**fields, **more}, Intent)
    if not isinstance(intent, Problem):
        return _captured(intent, request)
    known = outcome(client.find(path, Intent, WITH_CHARGE), request) if intent.code in WRONG_STATE else None
    return known or refused(intent)


def find(client: Client, request: CapturePayment) -> PaymentCaptured | Refused | None:
    return outcome(client.find(intent_path(request.authorization), Intent, WITH_CHARGE), request)


def outcome(intent: Intent, request: CapturePayment) -> PaymentCaptured | Refused | None:
    """What became of the capture; None: it was not made, or that cannot be told."""
    if intent.metadata.get(metadata.CAPTURE) != _mark(request) or not intent.amount_received:
        return _over(intent)  # a mark alone proves nothing, for a capture that is refused may leave one
    if intent.status == "canceled" or intent.amount_received < to_stripe(request.amount):
        return None
    return _captured(intent, request)


def _over(intent: Intent) -> Refused | None:
    """Why there is nothing to capture any more."""
    if intent.status == "succeeded" and metadata.CAPTURE not in intent.metadata:
        return Refused(code="captured_elsewhere")
    return Refused(code=ended(intent)) if intent.status in {"canceled", "succeeded"} else None


def _mark(request: CapturePayment) -> str:
    return f"{key_of(request.key)} {request.amount.amount} {request.amount.currency}"


def _captured(intent: Intent, request: CapturePayment) -> PaymentCaptured:
    """Stripe tells the sum of all captures. Where there is but one, that is its amount; whether it is the right one is for the domain to say."""
    amount = request.amount
    if not _allows_several(intent) or intent.amount_received < to_stripe(amount):
        amount = from_stripe(intent.amount_received, intent.currency)
    return PaymentCaptured(reference=intent.latest_charge.id if intent.latest_charge else intent.id, amount=amount)


def _allows_several(intent: Intent) -> bool:
    return intent.latest_charge is not None and intent.latest_charge.several_captures
