"""The outgoing webhook events about captures and refunds. The package docstring states the rules for payloads."""

from typing import Any

from orderwright.application.feed.envelope import Envelope
from orderwright.application.outgoing_webhooks.events.base import EventType, OrderPayload
from orderwright.domain import payment
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.payment.surcharge import capture_id, edit_of
from orderwright.domain.process import OrderView


class PaymentChange(OrderPayload, frozen=True):
    """`amount` is in minor units. `reference` is the payment provider's ID, which several events can share.

    `edit` is set if the event concerns the second payment of that order edit.
    """

    amount: int
    currency: str
    reference: str | None
    parcel: int | None
    edit: int | None


def _payment(envelope: Envelope[Any], view: OrderView) -> PaymentChange | None:
    event, money = envelope.event, envelope.event.amount
    if not money.amount:
        return None
    reference = getattr(event, "reference", None) or getattr(event, "payment", None)
    edits = {decode_id(capture_id(view.order_id, number)): number for number in view.payment.surcharges}
    edit = edit_of(event) or edits.get(getattr(event, "fulfillment_id", ""))
    return PaymentChange(decode_id(view.order_id), money.amount, money.currency, reference, envelope.parcel, edit)


EVENT_TYPES = (
    EventType(
        "payment.captured",
        "A worker captured money, or a person did so at the payment provider. "
        "A payment captured at checkout is reported as parcels ship, and the second payment of an edit at once.",
        (payment.Captured, payment.CapturedExternally),
        _payment,
    ),
    EventType(
        "payment.refunded",
        "The provider paid a refund. A refund that covers several captures sends one event for each.",
        (payment.Refunded, payment.RefundedExternally),
        _payment,
    ),
    EventType(
        "payment.refund_failed",
        "A refund failed after `payment.refunded` was sent for it.",
        (payment.RefundBounced, payment.ExternalRefundFailed),
        _payment,
    ),
)
