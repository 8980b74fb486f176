"""Add, change and test the endpoints of outgoing webhooks. List and resend webhook deliveries."""

from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass
from datetime import timedelta

from orderwright.application.back_office.outgoing_webhooks.event_types import validate_patterns
from orderwright.application.back_office.outgoing_webhooks.message_builder import build_test_message
from orderwright.application.back_office.outgoing_webhooks.signing import create_secret, decrypt_secrets, send_signed
from orderwright.application.pipeline.ports import outgoing_webhooks
from orderwright.application.pipeline.ports.encryption import KeyStore
from orderwright.domain.errors import CommandRefused

MAX_ENDPOINTS = 20
_DUPLICATE_URL = "another endpoint has this URL; find it with `orderwright webhooks list`"


@dataclass(frozen=True, slots=True)
class WebhookManager:
    """Manages webhook endpoints.

    Methods raise `CommandRefused` for invalid input or an unknown ID. Queries do not need the master key.
    """

    store: outgoing_webhooks.OutgoingWebhookStore
    keys: Callable[[], KeyStore]
    open_client: Callable[[str], outgoing_webhooks.WebhookClient]

    def add(self, url: str, events: Sequence[str], *, actor: str) -> tuple[int, str]:
        """Create an endpoint for future events. Return its ID and signing secret."""
        self._validate(url, events)
        if len(self.store.endpoints()) >= MAX_ENDPOINTS:
            raise CommandRefused(
                f"the limit is {MAX_ENDPOINTS} webhook endpoints; run `orderwright webhooks remove` first"
            )
        secret, encrypted = create_secret(self.keys())
        endpoint_id = self.store.add(url, events, encrypted, actor)
        if endpoint_id is None:
            raise CommandRefused(_DUPLICATE_URL, field="url")
        return endpoint_id, secret

    def update(self, endpoint_id: int, url: str | None, events: Sequence[str] | None, *, actor: str) -> None:
        """Change an endpoint's URL or event types. It keeps its secret and pending deliveries."""
        endpoint = self._get(endpoint_id)
        url, events = url or endpoint.url, events or endpoint.events
        self._validate(url, events)
        if not self.store.update(endpoint_id, url, events, actor):
            raise CommandRefused(_DUPLICATE_URL, field="url")

    def remove(self, endpoint_id: int, *, actor: str) -> None:
        """Delete an endpoint and its deliveries."""
        self.store.remove(self._get(endpoint_id).id, actor)

    def set_enabled(self, endpoint_id: int, *, enabled: bool, actor: str) -> None:
        """Pause an endpoint, or resume it with the events that it missed."""
        self.store.set_enabled(self._get(endpoint_id).id, actor, enabled=enabled)

    def rotate_secret(self, endpoint_id: int, overlap: timedelta, *, actor: str) -> str:
        """Return a new signing secret. Requests are also signed with the previous one during `overlap`."""
        secret, encrypted = create_secret(self.keys())
        self.store.rotate_secret(self._get(endpoint_id).id, encrypted, overlap, actor)
        return secret

    def send_test(self, endpoint_id: int) -> outgoing_webhooks.Response:
        """Send a test event from this process, once, without storing it."""
        endpoint = self._get(endpoint_id)
        with closing(self.open_client(endpoint.url)) as client:
            return send_signed(client, build_test_message(), decrypt_secrets(endpoint, self.keys()))

    def resend(self, delivery_ids: Sequence[int], *, actor: str) -> None:
        """Queue deliveries again, with their original webhook IDs and bodies."""
        self.store.resend(delivery_ids, actor)

    def statuses(self) -> Sequence[outgoing_webhooks.EndpointStatus]:
        """Return all endpoints with their progress."""
        return self.store.statuses()

    def deliveries(
        self, endpoint_id: int | None = None, *, state: str | None = None, order_id: str | None = None, limit: int = 100
    ) -> Sequence[outgoing_webhooks.Delivery]:
        """Return matching deliveries, newest first. `order_id` is the ID as submitted."""
        if endpoint_id is not None:
            self._get(endpoint_id)
        if order_id and "\0" in order_id:  # no order has such an ID, and PostgreSQL rejects it
            return []
        return self.store.deliveries(endpoint=endpoint_id, state=state, subject=order_id, limit=limit)

    def _validate(self, url: str, events: Sequence[str]) -> None:
        validate_patterns(events)
        with closing(self.open_client(url)) as client:
            client.check_address()

    def _get(self, endpoint_id: int) -> outgoing_webhooks.Endpoint:
        for endpoint in self.store.endpoints():
            if endpoint.id == endpoint_id:
                return endpoint
        raise CommandRefused(f"there is no webhook endpoint {endpoint_id}; see `orderwright webhooks list`")
