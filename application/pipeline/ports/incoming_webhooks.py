"""Data types for incoming webhooks from external services.

A webhook never changes an order directly. The webhook only prompts a worker to fetch the current status from the
external service. Workers also poll the service regularly. If a webhook is lost, the next poll updates the order.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from msgspec import Struct

from orderwright.domain.process.core.jobs import Step

SERVICES = "services"
"""The `service` of webhooks that use Orderwright's own service protocol."""
SHOP_ORDER = "shop order"
"""The `kind` of a connected shop's webhooks."""
IDEMPOTENCY_KEY_PATTERN = r"^[A-Za-z0-9._%-]+(\+[0-9]{1,9})?:[!-~]+$"
"""The format of an idempotency key: order ID, optional parcel number, and operation."""


class WebhookEvent(Struct, frozen=True, kw_only=True):
    """A received webhook, deduplicated by `id`.

    `about` is the service's ID for the object, or the idempotency key of the original request. `payment` is the gateway
    object to look up, if any. `order_id` is set if the webhook names the order. For an event about the payment
    itself, `captured` is its captured total at that time, and `closed` means that no more can be captured.
    """

    service: str
    id: str
    kind: str
    about: str
    payment: str = ""
    order_id: str = ""
    captured: int | None = None
    closed: bool = False


class WaitingJobs(NamedTuple):
    """The jobs that a webhook concerns. If `part` is None, they can belong to any part of the order."""

    order_id: str
    steps: tuple[Step, ...]
    part: int | None = None


class WebhookOutcome(NamedTuple):
    """The result of an attempt. With `retry_in`, the webhook stays in the inbox; otherwise an `error` abandons it.

    A retry without an error does not count as an attempt.
    """

    webhook: WebhookEvent
    order_id: str = ""
    error: str = ""
    retry_in: timedelta | None = None


class WebhookSource(Struct, frozen=True, kw_only=True):
    """The functions that check and read a provider's webhooks.

    `secrets` returns the currently valid secrets, which may change when a secret file is rotated. `verify` takes the
    signature header, the body and those secrets, and raises `InvalidSignature`. `parse` returns None for an event that
    Orderwright does not need, and raises `UndecodableMessage`.
    """

    signature_header: str
    secrets: Callable[[], Sequence[str]]
    verify: Callable[[str, bytes, Sequence[str]], object]
    parse: Callable[[bytes], WebhookEvent | None]

    def __call__(self, headers: Mapping[str, str], body: bytes) -> WebhookEvent | None:
        """Verify and parse a webhook. The names of the headers are lowercase."""
        self.verify(headers.get(self.signature_header.lower(), ""), body, self.secrets())
        return self.parse(body)


class WebhookCounts(NamedTuple):
    """Webhook counts: received and abandoned in the last day, and unprocessed (`waiting`) with the age of the oldest."""

    received: int
    waiting: int
    oldest_wait: timedelta
    abandoned: int
    error: str
    newest: datetime | None
    polling_fails_since: datetime | None = None
