"""Queue and send the outgoing webhooks for one endpoint.

The sender reads new events and queues a webhook in the database for each event that the endpoint subscribes to. It
sends webhooks with the same order ID one at a time, oldest first. If a webhook fails, later webhooks with that order ID
wait. Webhooks for other orders do not wait for the failed webhook.
"""

import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from hashlib import sha256
from http import HTTPStatus

import structlog

from orderwright.application.breakers.model import State
from orderwright.application.concurrency.randomness import default_rng
from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.engine.retry import RetryPolicy
from orderwright.application.feed.reader import type_names
from orderwright.application.leases.manager import Lease
from orderwright.application.outgoing_webhooks.event_types import matching_types
from orderwright.application.outgoing_webhooks.message_builder import MessageBuilder
from orderwright.application.outgoing_webhooks.signing import decrypt_secrets, send_signed
from orderwright.application.ports.dead_letters import DeadLetterStore, RejectedMessage
from orderwright.application.ports.encryption import Decryptor
from orderwright.application.ports.event_feed import EventFeed, EventFilter
from orderwright.application.ports.outgoing_webhooks import (
    WEBHOOK_QUEUE,
    Attempt,
    Delivery,
    Endpoint,
    OutgoingWebhookStore,
    Response,
    WebhookClient,
)
from orderwright.workers.outgoing_webhooks.endpoint_breaker import EndpointBreaker

log = structlog.get_logger()

MAX_PENDING = 5_000  # beyond this, events wait in the event log, so a dead endpoint cannot fill the disk
BATCH_SIZE = 500
BATCH_TIME_S = 1.0
CONCURRENCY = 8


@dataclass(frozen=True, slots=True, kw_only=True)
class SenderDependencies:
    """The components that the senders of all endpoints share."""

    store: OutgoingWebhookStore
    open_feed: Callable[[], EventFeed]
    messages: MessageBuilder
    open_client: Callable[[str], WebhookClient]
    keys: Decryptor
    dead_letters: DeadLetterStore
    retries: RetryPolicy


class EndpointSender:
    """Sends to one endpoint. Create a new sender after an exception, or if the lease or the endpoint changes."""

    def __init__(self, endpoint: Endpoint, lease: Lease, dependencies: SenderDependencies) -> None:
        self._endpoint = endpoint
        self._lease = lease
        self._dependencies = dependencies
        self._store = dependencies.store
        self._types = matching_types(endpoint.events)
        self._filter = EventFilter(types=type_names(source for kind in self._types for source in kind.sources))
        self._secrets = decrypt_secrets(endpoint, dependencies.keys)
        self._feed = dependencies.open_feed()
        checkpoint = self._feed.checkpoint(endpoint.subscription)
        self._position = checkpoint or 0
        self.active = checkpoint is not None  # the endpoint may have just been removed
        self._breaker = EndpointBreaker()
        self._last_error: str | None = None
        self._saved_health: tuple[str, str] | None = None
        self._client = dependencies.open_client(endpoint.url)
        self._pool = ThreadPoolExecutor(CONCURRENCY, thread_name_prefix=endpoint.subscription)

    def close(self) -> None:
        self._pool.shutdown()
        self._client.close()

    def enqueue(self) -> bool:
        """Queue the next page of events. Return whether the subscription advanced."""
        if self._store.count_pending(self._endpoint.id) >= MAX_PENDING:
            return False
        page = self._feed.read(self._filter, self._position, None)
        if page.position == self._position:
            return False
        offset = self._store.sequence_offset() if page.events else 0
        if messages := list(self._dependencies.messages.build(page.events, self._types, offset)):
            reach("before_webhook_enqueue")
            self._store.enqueue(self._endpoint.id, messages, self._lease.guard)
            reach("after_webhook_enqueue")
        self._feed.save_checkpoint(self._endpoint.subscription, page.position, self._lease.guard)
        self._position = page.position
        return True

    def send(self) -> bool:
        """Send one batch of due deliveries and store the results. Return whether any were attempted."""
        self._lease.check()
        if not self.active or self._breaker.is_waiting():
            return False
        due = self._store.due(self._endpoint.id, BATCH_SIZE)
        results = self._post_all(due[: self._breaker.grant(len(due))])
        if results:
            reach("after_webhook_send")
            self._store.record([self._conclude(*result) for result in results], self._lease.guard)
            reach("after_webhook_record")
            self._last_error = next((response.summary for _, response in results if not response.ok), "")
        if any(response.status == HTTPStatus.GONE for _, response in results):
            self._store.set_enabled(self._endpoint.id, "webhook-sender", enabled=False)
            self.active = False
        self._save_health()
        return bool(results)

    def _post_all(self, deliveries: Sequence[Delivery]) -> list[tuple[Delivery, Response]]:
        """Send deliveries concurrently. Stop at a failure, so that the breaker decides about the rest."""
        queue, deadline = deque(deliveries), time.monotonic() + BATCH_TIME_S
        results = []

        def post_queued() -> None:
            while self._lease.trusted():
                try:
                    delivery = queue.popleft()
                except IndexError:
                    return
                reach("before_webhook_send")
                response = send_signed(self._client, delivery, self._secrets)
                results.append((delivery, response))
                if not response.ok or time.monotonic() > deadline:
                    queue.clear()

        for future in [self._pool.submit(post_queued) for _ in deliveries[:CONCURRENCY]]:
            future.result()
        return results

    def _conclude(self, delivery: Delivery, response: Response) -> Attempt:
        """Decide what follows an attempt. As with jobs, an outage does not count toward the retry limit."""
        self._breaker.report(delivery.subject, response)
        if response.ok:
            return Attempt(delivery.id, "delivered", delivery.failures, response.summary)
        retries = self._dependencies.retries
        is_outage = (
            not response.sent
            or response.status in {HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.GONE}
            or self._breaker.state is State.OPEN
        )
        failures = delivery.failures + (not is_outage)
        if failures >= retries.attempts:
            self._add_dead_letter(delivery, response)
            return Attempt(delivery.id, "failed", failures, response.summary)
        exponent = min(delivery.attempts + 1, 4) if is_outage else failures
        wait = retries.wait(exponent, default_rng.random, response.retry_after_s)
        return Attempt(delivery.id, "pending", failures, response.summary, wait.total_seconds())

    def _add_dead_letter(self, delivery: Delivery, response: Response) -> None:
        body = delivery.body.encode()
        message = RejectedMessage(
            reason=f"webhook endpoint {delivery.endpoint} did not accept {delivery.type}: {response.summary}",
            origin=WEBHOOK_QUEUE,
            body=body,
            size=len(body),
            sha256=sha256(body).hexdigest(),
            message_id=str(delivery.id),
            copy_id=f"attempt {delivery.attempts + 1}",
        )
        log.warning(
            "outgoing webhook failed", letter=self._dependencies.dead_letters.add(message), reason=message.reason
        )
        reach("after_webhook_dead_letter")

    def _save_health(self) -> None:
        if self._last_error is None or (health := (self._breaker.state.value, self._last_error)) == self._saved_health:
            return
        self._store.record_health(self._endpoint.id, *health)
        self._saved_health = health
        level = log.warning if self._last_error else log.info
        level("webhook endpoint status", name=self._endpoint.subscription, state=health[0], reason=health[1])
