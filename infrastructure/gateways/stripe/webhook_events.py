"""Parse Stripe events and find the order that each event refers to.

Events come from webhooks or from Stripe's Events API. They can arrive late, twice or in the wrong sequence. Orderwright
therefore does not rely on the payment data in an event, and fetches the payment's current state from Stripe instead.
See docs.stripe.com/webhooks and docs.stripe.com/api/events/types.
"""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from typing import Annotated, Any

from pydantic import Field, ValidationError

from orderwright.application.pipeline.ports.incoming_webhooks import WebhookEvent
from orderwright.domain import id_encoding
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused, UndecodableMessage
from orderwright.infrastructure.gateways.responses import Amount, ResponseModel
from orderwright.infrastructure.gateways.stripe import metadata as tags
from orderwright.infrastructure.gateways.stripe.amounts import from_stripe
from orderwright.infrastructure.gateways.stripe.client import WITH_CHARGE, Client, intent_path
from orderwright.infrastructure.gateways.stripe.objects import Intent, Metadata, Page, Resource, Timestamp

SERVICE = "stripe"
EVENT_TYPES = (
    "payment_intent.amount_capturable_updated",
    "payment_intent.succeeded",
    "payment_intent.processing",
    "payment_intent.payment_failed",
    "payment_intent.canceled",
    "checkout.session.completed",
    "checkout.session.expired",
    "checkout.session.async_payment_succeeded",
    "checkout.session.async_payment_failed",
    "refund.created",
    "refund.updated",
    "refund.failed",
    "charge.dispute.created",
    "charge.dispute.updated",  # an appeal has no event type of its own in this list
    "charge.dispute.closed",
    "review.opened",
    "review.closed",
    "radar.early_fraud_warning.created",
    "radar.early_fraud_warning.updated",
)
"""The event list accepts at most 20 types."""

_Name = Annotated[str, Field(min_length=1, max_length=255, pattern=r"^[\w.]+$")]


class _EventObject(ResponseModel):
    id: _Name
    payment_intent: _Name | None = None
    metadata: Metadata = Field(default_factory=dict)
    amount_received: Amount = 0
    currency: str | None = None


class _Data(ResponseModel):
    object: _EventObject


class _Event(Resource):
    id: _Name
    type: _Name


class _EventWithData(_Event):
    data: _Data
    created: Timestamp = 0


def parse_webhook(body: bytes) -> WebhookEvent | None:
    """Parse a webhook body. Return None for an irrelevant event; raise `UndecodableMessage` for an invalid one."""
    try:
        if _Event.model_validate_json(body).type not in EVENT_TYPES:
            return None
        return _to_webhook(_EventWithData.model_validate_json(body))
    except ValidationError as error:
        field_path = ".".join(map(str, error.errors(include_url=False, include_input=False)[0]["loc"]))
        raise UndecodableMessage(f"invalid Stripe event ({field_path or 'JSON'})") from None


def list_events(client: Client, since: datetime) -> Iterator[tuple[datetime, WebhookEvent]]:
    """List the relevant events, newest first. Stripe retains them for 30 days (/api/events/list)."""
    for event in client.list("events", Page[_EventWithData], _filter(since)):
        yield datetime.fromtimestamp(event.created, UTC), _to_webhook(event)


def changed_payments(client: Client, since: datetime, read: Callable[[Callable[[], Any]], Any]) -> set[str]:
    """Return the IDs of the payments that have a relevant event since then. `read` executes each request."""
    events = client.list("events", Page[_EventWithData], _filter(since), read)
    return {payment for event in events if (payment := _to_webhook(event).payment)}


def find_order(client: Client, webhook: WebhookEvent) -> str:
    """Find the order by its bound payment, or else by the metadata. Other applications may share the account."""
    bindings = client.installation.bindings
    if bindings and (orders := bindings.orders_of([webhook.about, webhook.payment])):
        return orders.get(webhook.payment) or orders[webhook.about]
    if webhook.captured is not None or not webhook.payment:
        return webhook.order_id
    # Refunds, disputes and Radar's objects do not carry the payment's metadata.
    intent = client.find(intent_path(webhook.payment), Intent, WITH_CHARGE)
    return "" if client.installation.is_foreign(intent.metadata) else _order_id(intent.metadata)


def _filter(since: datetime) -> dict[str, str | int]:
    types = {f"types[{index}]": name for index, name in enumerate(EVENT_TYPES)}
    return {"created[gte]": int(since.timestamp()), **types}


def _to_webhook(event: _EventWithData) -> WebhookEvent:
    subject, is_intent = event.data.object, event.type.startswith("payment_intent.")
    currency = (subject.currency or "").upper()
    captured = from_stripe(subject.amount_received, currency).amount if currency in EXPONENTS else 0
    return WebhookEvent(
        service=SERVICE,
        id=event.id,
        kind=event.type,
        about=subject.id,
        payment=subject.id if is_intent else subject.payment_intent or "",
        order_id=_order_id(subject.metadata),
        captured=captured if is_intent or event.type.startswith("checkout.") else None,
        closed=event.type in {"payment_intent.succeeded", "payment_intent.canceled"},
    )


def _order_id(metadata: dict[str, str]) -> str:
    """Return the encoded order ID from the metadata, or an empty string if it is missing or invalid."""
    text = metadata.get(tags.ORDER) or metadata.get(tags.EXPECTED)
    try:
        return id_encoding.encode_id(id_encoding.validate_id(text)) if text else ""
    except CommandRefused:
        return ""
