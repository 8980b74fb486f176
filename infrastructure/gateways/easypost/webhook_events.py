"""Verify an EasyPost webhook, and extract its event ID, event type and shipment ID.

The parser discards the rest of the payload, which can contain a customer's address.
"""

import hmac
import unicodedata
from collections.abc import Iterable

from pydantic import ValidationError

from orderwright.application.pipeline.ports.incoming_webhooks import WebhookEvent
from orderwright.application.support.webhook_signatures import InvalidSignature
from orderwright.domain.errors import UndecodableMessage
from orderwright.infrastructure.gateways.easypost.objects import Name, ObjectId
from orderwright.infrastructure.gateways.responses import ResponseModel

SERVICE = "easypost"


class _Result(ResponseModel):
    shipment_id: ObjectId | None = None


class _Event(ResponseModel):
    id: ObjectId
    description: Name
    result: _Result | None = None


def parse_webhook(body: bytes) -> WebhookEvent | None:
    """Return a tracking or refund event of a shipment, or None for any other event."""
    try:
        event = _Event.model_validate_json(body)
    except ValidationError:
        raise UndecodableMessage("the body is not an EasyPost event") from None
    shipment_id = event.result.shipment_id if event.result else None
    if event.description not in {"tracker.updated", "refund.successful"} or not shipment_id:
        return None
    return WebhookEvent(service=SERVICE, id=event.id, kind=event.description, about=shipment_id)


def verify_signature(header: str, body: bytes, secrets: Iterable[str]) -> None:
    """Verify EasyPost's `X-Hmac-Signature`. It has no timestamp, but a replayed event only causes a status lookup."""
    for secret in filter(None, secrets):
        digest = hmac.new(unicodedata.normalize("NFKD", secret).encode(), body, "sha256").hexdigest()
        if hmac.compare_digest(f"hmac-sha256-hex={digest}".encode(), header.encode(errors="replace")):
            return
    raise InvalidSignature("the signature is missing or does not match easypost_webhook_secret")
