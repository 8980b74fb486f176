"""Stripe's events as hints (/webhooks, /api/events/types): which of them matter here, whose they are, and what is to be looked at again.

They come in any order and more than once, and say how things were; so nothing in them is believed but names. An event about a payment that has no
mark of ours is somebody else's, for an account may serve other programs too.
"""

import re
from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from orderwright.application.ports.webhooks import DisputeStatus, PaymentStatus, WebhookEvent
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused, UndecodableMessage
from orderwright.infrastructure.gateways.stripe import metadata as marks
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path
from orderwright.infrastructure.gateways.stripe.objects import Dispute, Intent, Refund

SERVICE = "stripe"
_OF_PAYMENTS = re.compile(r"payment_intent\.\w+|checkout\.session\.\w+")
_OF_OTHERS = re.compile(r"refund\.(updated|failed)|charge\.dispute\.(created|closed)")
_DONE_BY_CUSTOMER = frozenset({"requires_capture", "succeeded", "processing"})

_Name = Annotated[str, Field(min_length=1, max_length=255, pattern=r"^[\w.]+$")]


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, extra="ignore")


class _Thing(_Model):
    id: _Name
    payment_intent: _Name | None = None
    metadata: dict[str, str] = {}


class _Data(_Model):
    object: _Thing


class _Event(_Model):
    id: _Name
    type: _Name


class _Whole(_Event):
    data: _Data


def hint_of(body: bytes) -> WebhookEvent | None:
    """None: it does not matter here. Raises `UndecodableMessage` for what is no event."""
    try:
        event = _Event.model_validate_json(body)
        if not (_OF_PAYMENTS.fullmatch(event.type) or _OF_OTHERS.fullmatch(event.type)):
            return None
        thing = _Whole.model_validate_json(body).data.object
    except ValidationError as error:
        where = ".".join(map(str, error.errors(include_url=False, include_input=False)[0]["loc"]))
        raise UndecodableMessage(f"no event of Stripe's ({where or 'JSON'})") from None
    order_id, payment = _order(thing.metadata), thing.payment_intent or ""
    if _OF_PAYMENTS.fullmatch(event.type):
        if not order_id:
            return None
        payment = payment or (thing.id if event.type.startswith("payment_intent.") else "")
        if marks.KEY in thing.metadata:
            payment = ""  # we know of it already, and at most an answer is awaited
    return WebhookEvent(
        service=SERVICE, id=event.id, kind=event.type, about=thing.id, payment=payment, order_id=order_id
    )


def look_again(client: Client, hint: WebhookEvent) -> PaymentStatus:
    """How things are now."""
    if not hint.payment:
        return PaymentStatus(order_id=hint.order_id)
    intent = client.find(intent_path(hint.payment), Intent, WITH_CHARGE)
    order_id = hint.order_id or _order(intent.metadata)
    if not order_id:
        return PaymentStatus()  # somebody else's
    return PaymentStatus(
        order_id=order_id,
        paid=intent.status in _DONE_BY_CUSTOMER and marks.KEY not in intent.metadata,
        bounced=_bounced(client, hint.about) if hint.kind.startswith("refund.") else "",
        dispute=_dispute(client, hint.about) if hint.kind.startswith("charge.dispute.") else None,
    )


def _bounced(client: Client, identity: str) -> str:
    """Refunds that people made in the dashboard have no mark of ours."""
    refund = client.find(f"refunds/{identity}", Refund)
    failed = refund.status == "failed" and marks.KEY in refund.metadata
    return (refund.failure_reason or refund.status) if failed else ""


def _dispute(client: Client, identity: str) -> DisputeStatus:
    """A bank that only asks (`warning_...`) has taken nothing yet (/api/disputes/object)."""
    dispute = client.find(f"disputes/{identity}", Dispute)
    decided = {"lost": True, "won": False, "warning_closed": False, "prevented": False}
    amount = from_stripe(dispute.amount, dispute.currency)
    return DisputeStatus(amount=amount, reason=dispute.reason, lost=decided.get(dispute.status))


def _order(metadata: dict[str, str]) -> str:
    """The inner form of the key that we have written there."""
    text = metadata.get(marks.ORDER) or metadata.get(marks.EXPECTED)
    try:
        return keys.encode_id(keys.checked(text)) if text else ""
    except CommandRefused:
        return ""
