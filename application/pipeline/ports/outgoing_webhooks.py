"""Interfaces for storing and sending outgoing webhooks."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal, Protocol

from msgspec import Struct

from orderwright.application.pipeline.ports.event_feed import Guard
from orderwright.domain.personal import Sealed
from orderwright.domain.redaction import redact_repr

WEBHOOK_QUEUE = "outgoing-webhooks"
"""The origin of the dead letter of a failed delivery. Its message ID is the delivery's ID."""

DeliveryState = Literal["pending", "delivered", "failed"]


@redact_repr("url")
@dataclass(frozen=True, slots=True)
class Endpoint:
    """A URL that receives webhooks. `secrets` also has the previous secret until a rotation's overlap ends."""

    id: int
    url: str
    events: Sequence[str]
    enabled: bool
    subscription: str
    secrets: Sequence[Sealed]


@redact_repr("url")
@dataclass(frozen=True, slots=True)
class EndpointStatus:
    """An endpoint's progress. `lag_s` is the age of its oldest pending delivery or unread event."""

    id: int
    url: str
    events: Sequence[str]
    enabled: bool
    breaker: str
    last_error: str
    pending: int
    failed: int
    lag_s: float


class SetAsideOrder(Struct, frozen=True):
    """A damaged order whose webhooks are not queued from the event `position` on. The order ID is encoded."""

    order_id: str
    position: int
    reason: str


@redact_repr("body")
class Message(Struct, frozen=True, gc=False):
    """A webhook to send. Messages with the same `subject` (an order ID, or a warehouse and SKU) are sent in order."""

    webhook_id: str
    type: str
    subject: str
    body: str


@redact_repr("body")
class Delivery(Message, frozen=True, gc=False):
    """A message for one endpoint. `failures` counts only the failed attempts that count toward the retry limit."""

    id: int
    endpoint: int
    state: DeliveryState
    attempts: int
    failures: int
    result: str
    created_at: datetime
    attempted_at: datetime | None
    due_at: datetime


class Attempt(Struct, frozen=True, gc=False):
    """The state of a delivery after one more attempt."""

    id: int
    state: DeliveryState
    failures: int
    result: str
    retry_in_s: float = 0.0


class Response(Struct, frozen=True, gc=False):
    """The result of a request. `status` is None without a response. `sent` is false if no connection was opened."""

    status: int | None
    summary: str
    retry_after_s: float | None = None
    sent: bool = True

    @property
    def ok(self) -> bool:
        return self.status is not None and 200 <= self.status < 300


class WebhookClient(Protocol):
    """An HTTP client for one URL. Thread-safe."""

    def check_address(self) -> None:
        """Raise `CommandRefused` if the host resolves to an address that is not allowed. Opens no connection."""

    def post(self, body: bytes, headers: Mapping[str, str]) -> Response:
        """Send one request, without retries or redirects. A network error is returned as a response."""

    def close(self) -> None: ...


class OutgoingWebhookStore(Protocol):
    """Endpoints and their deliveries. Methods may raise `StoreUnavailable`, and those with a guard `LeaseLost`.

    Methods that take an `actor` write to the audit log.
    """

    def add(self, url: str, events: Sequence[str], secret: Sealed, actor: str) -> int | None:
        """Create an endpoint and its subscription to future events. Return None if the URL has an endpoint."""

    def update(self, endpoint: int, url: str, events: Sequence[str], actor: str) -> bool:
        """Change an endpoint. Return False if another endpoint has the URL."""

    def remove(self, endpoint: int, actor: str) -> None:
        """Delete an endpoint with its subscription and deliveries, and close its dead letters."""

    def set_enabled(self, endpoint: int, actor: str, *, enabled: bool) -> None: ...

    def rotate_secret(self, endpoint: int, secret: Sealed, overlap: timedelta, actor: str) -> None: ...

    def endpoints(self) -> Sequence[Endpoint]: ...

    def statuses(self) -> Sequence[EndpointStatus]: ...

    def sequence_offset(self) -> int:
        """Return what to add to an event's position to get its `sequence`. It grows with each restore or failover."""

    def enqueue(
        self,
        endpoint: int,
        messages: Sequence[Message],
        guard: Guard,
        *,
        set_aside: Sequence[SetAsideOrder],
        resumed: Sequence[str],
    ) -> None:
        """Add pending deliveries in the given order. Skip messages that the endpoint already has.

        In the same transaction, save the orders in `set_aside`, and delete those with the `resumed` IDs.
        """

    def set_aside_orders(self, endpoint: int) -> Sequence[SetAsideOrder]: ...

    def count_pending(self, endpoint: int) -> int: ...

    def due(self, endpoint: int, limit: int, *, newest_first: bool) -> Sequence[Delivery]:
        """Return each subject's first pending delivery if it is due, sorted by attempts and then by age."""

    def record(self, attempts: Sequence[Attempt], guard: Guard) -> None:
        """Store the attempts, and close the dead letters of the deliveries that succeeded."""

    def record_health(self, endpoint: int, breaker: str, last_error: str) -> None: ...

    def deliveries(
        self, *, endpoint: int | None, state: str | None, subject: str | None, limit: int
    ) -> Sequence[Delivery]:
        """Return matching deliveries, newest first."""

    def resend(self, ids: Sequence[int], actor: str) -> None:
        """Make deliveries due now. Raises `CommandRefused` and changes nothing if one does not exist."""

    def prune(self, endpoint: int, max_age: timedelta, max_count: int) -> None:
        """Delete finished deliveries beyond either limit, except those with an open dead letter."""
