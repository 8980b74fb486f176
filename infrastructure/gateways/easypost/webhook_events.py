"""Extract the event ID, event type and shipment ID from an EasyPost webhook.

The parser discards the rest of the payload, which can contain a customer's address.
"""

from pydantic import ValidationError

from orderwright.application.ports.incoming_webhooks import EASYPOST, WebhookEvent
from orderwright.domain.errors import UndecodableMessage
from orderwright.infrastructure.gateways.easypost.objects import ApiObject, Name, ObjectId


class _Result(ApiObject):
    shipment_id: ObjectId | None = None


class _Event(ApiObject):
    id: ObjectId
    description: Name
    result: _Result | None = None


def parse_webhook(body: bytes) -> WebhookEvent | None:
    """Return a tracking or refund event of a shipment, or None for any other event."""
    try:
        event = _Event.model_validate_json(body)
    except ValidationError:
        raise UndecodableMessage("the body is not an EasyPost event") from None
    if event.description not in {"tracker.updated", "refund.successful"} or not (
        event.result and event.result.shipment_id
    ):
        return None
    return WebhookEvent(service=EASYPOST, id=event.id, kind=event.description, about=event.result.shipment_id)
