"""Void Stripe authorizations, releasing the uncaptured amount (docs.stripe.com/api/payment_intents/cancel)."""

from msgspec.structs import replace

from orderwright.domain.errors import Transient
from orderwright.domain.outside import PaymentVoided, Refused, VoidPayment
from orderwright.infrastructure.gateways.stripe.business_errors import WRONG_STATE
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path, require_success
from orderwright.infrastructure.gateways.stripe.intent_status import AWAITING_CUSTOMER
from orderwright.infrastructure.gateways.stripe.metadata import to_stripe_key
from orderwright.infrastructure.gateways.stripe.objects import Intent, Problem, Session
from orderwright.infrastructure.gateways.stripe.session_payment import intent_of


def void(client: Client, request: VoidPayment) -> PaymentVoided | Refused:
    if request.authorization.startswith("cs_"):
        return _void_session(client, request)
    path = intent_path(request.authorization)
    current = client.find(path, Intent, WITH_CHARGE)
    if current.status == "requires_capture" and current.amount_received:
        # A multicapture ends with a final capture of 0 (/payments/multicapture). It needs its own idempotency key,
        # because an earlier attempt may have used the request's key for /cancel.
        fields = {"amount_to_capture": 0, "final_capture": "true", **WITH_CHARGE}
        intent = client.send(f"{path}/capture", to_stripe_key(f"{request.key}:release"), fields, Intent)
    else:
        intent = client.send(f"{path}/cancel", to_stripe_key(request.key), WITH_CHARGE, Intent)
    if isinstance(intent, Problem) and current.status in AWAITING_CUSTOMER:
        return Refused(code=intent.reason)  # just paid, or owned by a Checkout Session, which expires within a day
    if isinstance(intent, Problem) and intent.code in WRONG_STATE:
        intent = client.find(path, Intent, WITH_CHARGE)
    response = outcome(require_success(intent))
    if response is None:
        raise Transient(
            f"Stripe has not released the authorization {request.authorization}, so the void must be retried"
        )
    return response


def _void_session(client: Client, request: VoidPayment) -> PaymentVoided | Refused:
    """Expire an open Checkout Session, which also cancels its PaymentIntent, or void the payment of a completed one."""
    path = f"checkout/sessions/{request.authorization}"
    session = client.find(path, Session)
    if session.status == "complete" and (intent := intent_of(client, session)):
        return intent if isinstance(intent, Refused) else void(client, replace(request, authorization=intent))
    if session.status == "open":
        expired = client.send(f"{path}/expire", to_stripe_key(f"{request.key}:expire"), {}, Session)
        if isinstance(expired, Problem):
            return Refused(code=expired.reason)
    return PaymentVoided(reference=session.id)


def find(client: Client, request: VoidPayment) -> PaymentVoided | Refused | None:
    if request.authorization.startswith("cs_"):
        return _void_session(client, request)  # it reads the state first, so it is safe to repeat
    return outcome(client.find(intent_path(request.authorization), Intent, WITH_CHARGE))


def outcome(intent: Intent) -> PaymentVoided | Refused | None:
    """Return the outcome, or None if funds are still held. Release by expiry or a final capture counts as a void."""
    if intent.status == "succeeded" and intent.amount_received >= intent.amount:
        return Refused(code="nothing_to_void")
    return PaymentVoided(reference=intent.id) if intent.status in {"canceled", "succeeded"} else None
