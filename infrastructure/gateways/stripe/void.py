"""Voids: what is held and not captured is free again (/api/payment_intents/cancel)."""

from orderwright.domain.errors import Transient
from orderwright.domain.outside import PaymentVoided, Refused, VoidPayment
from orderwright.infrastructure.gateways.stripe.business_errors import WRONG_STATE
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, insist, intent_path, key_of
from orderwright.infrastructure.gateways.stripe.objects import Intent, Problem


def void(client: Client, request: VoidPayment) -> PaymentVoided | Refused:
    path = intent_path(request.authorization)
    intent = client.send(f"{path}/cancel", key_of(request.key), WITH_CHARGE, Intent)
    if isinstance(intent, Problem) and intent.code in WRONG_STATE:
        intent = client.find(path, Intent, WITH_CHARGE)
    answer = outcome(insist(intent))
    if answer is None:
        raise Transient(f"{request.authorization} cannot be voided now")
    return answer


def find(client: Client, request: VoidPayment) -> PaymentVoided | Refused | None:
    return outcome(client.find(intent_path(request.authorization), Intent, WITH_CHARGE))


def outcome(intent: Intent) -> PaymentVoided | Refused | None:
    """Whoever freed the money, be it time or the last capture, it is free. None: it is still held."""
    if intent.status == "succeeded" and intent.amount_received >= intent.amount:
        return Refused(code="nothing_to_void")
    return PaymentVoided(reference=intent.id) if intent.status in {"canceled", "succeeded"} else None
