"""Parse Stripe webhooks and fetch the current state of the objects that they refer to.

Events arrive out of order, may be duplicated and describe past state, so only their identifiers are used. Payments
without Orderwright metadata are ignored, because other applications may share the account. See docs.stripe.com/webhooks
and /api/events/types.
"""

import re
from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field, ValidationError

from orderwright.application.ports.webhooks import DisputeStatus, PaymentStatus, WebhookEvent
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused, UndecodableMessage
from orderwright.infrastructure.gateways.stripe import metadata as tags
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path
from orderwright.infrastructure.gateways.stripe.objects import Dispute, Intent, Metadata, Refund

SERVICE = "stripe"
_PAYMENT_EVENTS = re.compile(r"payment_intent\.\w+|checkout\.session\.\w+")
_REFUND_AND_DISPUTE_EVENTS = re.compile(r"refund\.(updated|failed)|charge\.dispute\.(created|closed)")
_PAID_STATUSES = frozenset({"requires_capture", "succeeded", "processing"})

_Name = Annotated[str, Field(min_length=1, max_length=255, pattern=r"^[\w.]+$")]


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True, strict=True, extra="ignore")


class _EventObject(_Model):
    id: _Name
    payment_intent: _Name | None = None
    metadata: Metadata = {}


class _Data(_Model):
    object: _EventObject


class _Event(_Model):
    id: _Name
    type: _Name


class _EventWithData(_Event):
    data: _Data


def parse_webhook(body: bytes) -> WebhookEvent | None:
    """Parse a webhook body. Return None for an irrelevant event; raise `UndecodableMessage` for an invalid one."""
    try:
        event = _Event.model_validate_json(body)
        if not (_PAYMENT_EVENTS.fullmatch(event.type) or _REFUND_AND_DISPUTE_EVENTS.fullmatch(event.type)):
            return None
        event_object = _EventWithData.model_validate_json(body).data.object
    except ValidationError as error:
        field_path = ".".join(map(str, error.errors(include_url=False, include_input=False)[0]["loc"]))
        raise UndecodableMessage(f"invalid Stripe event ({field_path or 'JSON'})") from None
    order_id, payment = _order_id(event_object.metadata), event_object.payment_intent or ""
    if _PAYMENT_EVENTS.fullmatch(event.type):
        if not order_id:
            return None
        payment = payment or (event_object.id if event.type.startswith("payment_intent.") else "")
        if tags.KEY in event_object.metadata:
            payment = ""  # already linked to the order, which at most awaits a pending result
    return WebhookEvent(
        service=SERVICE, id=event.id, kind=event.type, about=event_object.id, payment=payment, order_id=order_id
    )


def fetch_status(client: Client, webhook: WebhookEvent) -> PaymentStatus:
    """Fetch the current payment, refund or dispute status from Stripe."""
    if not webhook.payment:
        return PaymentStatus(order_id=webhook.order_id)
    intent = client.find(intent_path(webhook.payment), Intent, WITH_CHARGE)
    order_id = webhook.order_id or _order_id(intent.metadata)
    if not order_id or client.installation.is_foreign(intent.metadata):
        return PaymentStatus()  # the payment belongs to another application
    return PaymentStatus(
        order_id=order_id,
        paid=intent.status in _PAID_STATUSES and tags.KEY not in intent.metadata,
        bounced=_refund_failure_reason(client, webhook.about) if webhook.kind.startswith("refund.") else "",
        dispute=_dispute(client, webhook.about) if webhook.kind.startswith("charge.dispute.") else None,
    )


def _refund_failure_reason(client: Client, object_id: str) -> str:
    """Return the failure reason of a refund made by Orderwright, or "". Stripe Dashboard refunds are ignored."""
    refund = client.find(f"refunds/{object_id}", Refund)
    failed = refund.status == "failed" and tags.KEY in refund.metadata
    return (refund.failure_reason or refund.status) if failed else ""


def _dispute(client: Client, object_id: str) -> DisputeStatus:
    """Fetch a dispute. An inquiry (`warning_...`) has not withdrawn any funds yet (/api/disputes/object)."""
    dispute = client.find(f"disputes/{object_id}", Dispute)
    lost_by_status = {"lost": True, "won": False, "warning_closed": False, "prevented": False}
    amount = from_stripe(dispute.amount, dispute.currency)
    return DisputeStatus(amount=amount, reason=dispute.reason, lost=lost_by_status.get(dispute.status))


def _order_id(metadata: dict[str, str]) -> str:
    """Return the encoded order ID from the metadata, or an empty string if it is missing or invalid."""
    text = metadata.get(tags.ORDER) or metadata.get(tags.EXPECTED)
    try:
        return keys.encode_id(keys.validate_id(text)) if text else ""
    except CommandRefused:
        return ""
