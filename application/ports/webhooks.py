"""Types for incoming webhooks from external services.

A webhook never changes an order directly. It only makes a worker ask the service for the current status sooner, so a
lost one only causes a delay.
"""

from datetime import datetime
from typing import NamedTuple

from msgspec import Struct

from orderwright.domain.values import Money

SERVICES = "services"
"""The `service` of webhooks that use Orderwright's own service protocol."""
IDEMPOTENCY_KEY_PATTERN = r"^[A-Za-z0-9._%-]+(\+[0-9]{1,9})?:[!-~]+$"
"""The format of an idempotency key: order ID, optional parcel number, and operation."""


class WebhookEvent(Struct, frozen=True, kw_only=True):
    """A received webhook, deduplicated by `id`.

    `about` is the service's ID for the object, or the idempotency key of the original request. `payment` is the gateway
    object to look up, if any. `order_id` is set if the webhook names the order.
    """

    service: str
    id: str
    kind: str
    about: str
    payment: str = ""
    order_id: str = ""


class DisputeStatus(Struct, frozen=True, kw_only=True):
    """The current state of a dispute. `lost` is None until the bank decides."""

    amount: Money
    reason: str
    lost: bool | None


class PaymentStatus(Struct, frozen=True, kw_only=True):
    """The result of a status lookup at the payment gateway.

    `paid` means that the customer completed a payment for which no authorization is recorded. `bounced` is the failure
    reason of a refund.
    """

    order_id: str = ""
    paid: bool = False
    bounced: str = ""
    dispute: DisputeStatus | None = None


class WebhookCounts(NamedTuple):
    """Webhook counts: received (`lately`) and abandoned (`given_up`) in the last day, and overdue (`waiting`)."""

    received: int
    waiting: int
    abandoned: int
    error: str
    newest: datetime | None
