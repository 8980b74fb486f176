"""Queue and send the outgoing webhooks for one endpoint.

The sender reads new events and queues a webhook in the database for each event that the endpoint subscribes to. It
sends webhooks with the same order ID one at a time, oldest first. If a webhook fails, later webhooks with that order ID
wait. Webhooks for other orders do not wait for a failed or slow webhook.

If an order is damaged, the sender sets it aside: it stores the position from which the order's webhooks are missing,
and skips its events. It retries such orders at intervals, and queues an order's missed webhooks before any later one.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from hashlib import sha256
from http import HTTPStatus
from itertools import islice
from threading import Event, Semaphore

from orderwright.application.back_office.outgoing_webhooks.event_types import matching_types
from orderwright.application.back_office.outgoing_webhooks.message_builder import MessageBuilder
from orderwright.application.back_office.outgoing_webhooks.signing import decrypt_secrets, send_signed
from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.engine.retry import RetryPolicy
from orderwright.application.pipeline.feed.reader import type_names
from orderwright.application.pipeline.leases.manager import Lease
from orderwright.application.pipeline.order_views import read_each
from orderwright.application.pipeline.ports import outgoing_webhooks
from orderwright.application.pipeline.ports.dead_letters import DeadLetterStore, RejectedMessage
from orderwright.application.pipeline.ports.encryption import Decryptor
from orderwright.application.pipeline.ports.event_feed import EventFeed, EventFilter
from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent
from orderwright.application.support.concurrency.randomness import default_rng
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.streams import order_id_of
from orderwright.workers.outgoing_webhooks.endpoint_breaker import EndpointBreaker, indicates_outage

log = get_logger()

MAX_PENDING = 5_000  # beyond this, events wait in the event log, so a dead endpoint cannot fill the disk
MAX_PENDING_WITH_REJECTIONS = 50_000  # the deliveries of rejected orders stay pending for days
BATCH_SIZE = 500
BATCH_TIME_S = 0.5
CONCURRENCY = 8
RETRY_CONCURRENCY = 4  # lower, so that orders that keep timing out cannot occupy every connection
MAX_BACKOFF_S = 3_600.0
SET_ASIDE_RETRY_S = 10.0
ORDERS_PER_RETRY = 100


@dataclass(frozen=True, slots=True, kw_only=True)
class SenderDependencies:
    """The components that the senders of all endpoints share."""

    store: outgoing_webhooks.OutgoingWebhookStore
    events: EventReader
    open_feed: Callable[[], EventFeed]
    messages: MessageBuilder
    open_client: Callable[[str], outgoing_webhooks.WebhookClient]
    keys: Decryptor
    dead_letters: DeadLetterStore
    retries: RetryPolicy


class EndpointSender:
    """Sends to one endpoint. Create a new sender after an exception, or if the lease or the endpoint changes."""

    def __init__(self, endpoint: outgoing_webhooks.Endpoint, lease: Lease, dependencies: SenderDependencies) -> None:
        self._endpoint = endpoint
        self._lease = lease
        self._dependencies = dependencies
        self._store = dependencies.store
        self._types = matching_types(endpoint.events)
        self._filter = EventFilter(
            types=type_names(source for kind in self._types for source in kind.sources), with_unknown=True
        )
        self._secrets = decrypt_secrets(endpoint, dependencies.keys)
        self._feed = dependencies.open_feed()
        checkpoint = self._feed.checkpoint(endpoint.subscription)
        self._position = checkpoint or 0
        self._set_aside = {order.order_id: order.position for order in self._store.set_aside_orders(endpoint.id)}
        self._retry_at = float("-inf")
        self.active = checkpoint is not None  # the endpoint may have just been removed
        self.has_deliveries = True  # as of the last `enqueue`
        self._breaker = EndpointBreaker()
        self._last_error: str | None = None
        self._saved_health: tuple[str, str] | None = None
        self._client = dependencies.open_client(endpoint.url)
        self._pool = ThreadPoolExecutor(CONCURRENCY, thread_name_prefix=endpoint.subscription)
        self._retry_pool = ThreadPoolExecutor(RETRY_CONCURRENCY, thread_name_prefix=endpoint.subscription)
        self._slots = Semaphore(CONCURRENCY)
        self._in_flight: dict[Future[outgoing_webhooks.Response | None], outgoing_webhooks.Delivery] = {}

    def close(self) -> None:
        self._pool.shutdown()
        self._retry_pool.shutdown()
        self._client.close()

    def enqueue(self) -> bool:
        """Queue the next page of events. Return whether the subscription advanced, or an order was resumed."""
        limit = MAX_PENDING_WITH_REJECTIONS if self._breaker.has_rejections else MAX_PENDING
        pending = self._store.count_pending(self._endpoint.id)
        self.has_deliveries = bool(pending or self._in_flight)
        if pending >= limit:
            return False
        page = self._feed.read(self._filter, self._position, None)
        has_resumed = self._retry_set_aside()
        if page.position == self._position:
            return has_resumed
        damaged = {error.order_id: str(error) for error in page.damaged if error.order_id not in self._set_aside}
        skipped = damaged.keys() | self._set_aside.keys()
        self._queue([recorded for recorded in page.events if order_id_of(recorded.stream) not in skipped], damaged)
        self._feed.save_checkpoint(self._endpoint.subscription, page.position, self._lease.guard)
        self._position = page.position
        return True

    def send(self) -> bool:
        """Send one batch of due deliveries. Return whether any results were stored.

        A slow request continues in the background, and a later call stores its result.
        """
        self._lease.check()
        stored = self._store_results()
        if self.active and self.has_deliveries and not self._breaker.is_waiting():
            # Old deliveries may be the cause of the failures, so a new one is the better probe.
            due = self._store.due(self._endpoint.id, BATCH_SIZE, newest_first=self._breaker.is_tripped)
            busy = {delivery.subject for delivery in self._in_flight.values()}
            self._post_all(self._breaker.grant([delivery for delivery in due if delivery.subject not in busy]))
            stored |= self._store_results()
        self._save_health()
        return stored

    def finish(self) -> bool:
        """Wait for the requests in progress. Return whether any results were stored."""
        wait(self._in_flight)
        stored = self._store_results()
        self._save_health()
        return stored

    def _retry_set_aside(self) -> bool:
        """Retry the set-aside orders that were tried longest ago, if that is due. Return whether any was resumed."""
        if not self._set_aside or time.monotonic() < self._retry_at:
            return False
        order_ids = list(islice(self._set_aside, ORDERS_PER_RETRY))
        missed: list[RecordedEvent] = []
        damaged: dict[str, str] = {}
        for order_id, events in read_each(self._dependencies.events, order_ids, self._missed_events).items():
            if isinstance(events, DamagedOrder):
                damaged[order_id] = str(events)
            else:
                missed += events
        self._queue(missed, damaged, retried=order_ids)
        has_resumed = any(order_id not in self._set_aside for order_id in order_ids)
        self._retry_at = time.monotonic() + (0 if has_resumed else SET_ASIDE_RETRY_S)
        return has_resumed

    def _missed_events(self, order_id: str, history: list[RecordedEvent]) -> list[RecordedEvent]:
        return [recorded for recorded in history if self._set_aside[order_id] <= recorded.position <= self._position]

    def _queue(
        self, events: Sequence[RecordedEvent], damaged: Mapping[str, str], *, retried: Sequence[str] = ()
    ) -> None:
        """Queue the events' webhooks, and set the damaged orders aside. Resume the other `retried` orders."""
        offset = self._store.sequence_offset() if events else 0
        messages, failures = self._dependencies.messages.build_each(events, self._types, offset)
        failures |= damaged
        if not (messages or failures or retried):
            return
        set_aside = [
            outgoing_webhooks.SetAsideOrder(order_id, self._set_aside.get(order_id, self._position + 1), reason)
            for order_id, reason in failures.items()
        ]
        resumed = [order_id for order_id in retried if order_id not in failures]
        reach("before_webhook_enqueue")
        self._store.enqueue(self._endpoint.id, messages, self._lease.guard, set_aside=set_aside, resumed=resumed)
        self.has_deliveries |= bool(messages)
        reach("after_webhook_enqueue")
        for order_id in retried:
            del self._set_aside[order_id]  # those that failed again go to the end
        self._set_aside |= {order.order_id: order.position for order in set_aside}
        if set_aside and not retried:
            name = self._endpoint.subscription
            log.error("webhook.orders_set_aside", name=name, orders=len(set_aside), reason=set_aside[0].reason)

    def _post_all(self, deliveries: Sequence[outgoing_webhooks.Delivery]) -> None:
        """Start requests for up to `BATCH_TIME_S`. The deliveries that were not started remain due."""
        ended = Event()
        batch = {
            (self._retry_pool if delivery.attempts else self._pool).submit(self._post, delivery, ended): delivery
            for delivery in deliveries
        }
        wait(batch, BATCH_TIME_S)
        ended.set()
        self._in_flight |= {future: delivery for future, delivery in batch.items() if not future.cancel()}

    def _post(self, delivery: outgoing_webhooks.Delivery, batch_ended: Event) -> outgoing_webhooks.Response | None:
        """Send a delivery unless its batch has ended. End the batch if the breaker must decide about the rest."""
        with self._slots:
            if batch_ended.is_set() or not self._lease.trusted():
                return None
            reach("before_webhook_send")
            response = send_signed(self._client, delivery, self._secrets)
            if indicates_outage(response) or (delivery.attempts and not response.ok):
                batch_ended.set()
            return response

    def _store_results(self) -> bool:
        """Store the results of the finished requests. Return whether there were any."""
        finished = [(self._in_flight.pop(future), future.result()) for future in list(self._in_flight) if future.done()]
        results = [(delivery, response) for delivery, response in finished if response is not None]
        if results:
            reach("after_webhook_send")
            self._store.record([self._conclude(*result) for result in results], self._lease.guard)
            reach("after_webhook_record")
        if gone := next((response for _, response in results if response.status == HTTPStatus.GONE), None):
            self._store.set_enabled(self._endpoint.id, "webhook-sender", enabled=False)
            self.active, self._last_error = False, gone.summary
        elif results and self.active:  # a late result must not hide why the endpoint was disabled
            self._last_error = next((response.summary for _, response in results if not response.ok), "")
        return bool(results)

    def _conclude(
        self, delivery: outgoing_webhooks.Delivery, response: outgoing_webhooks.Response
    ) -> outgoing_webhooks.Attempt:
        """Decide what follows an attempt. As with jobs, an outage does not count toward the retry limit."""
        self._breaker.report(delivery, response)
        if response.ok:
            return outgoing_webhooks.Attempt(delivery.id, "delivered", delivery.failures, response.summary)
        retries = self._dependencies.retries
        is_outage = (
            not response.sent
            or response.status in {HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.GONE}
            or self._breaker.state is State.OPEN
        )
        failures = delivery.failures + (not is_outage)
        if failures >= retries.attempts:
            self._add_dead_letter(delivery, response)
            return outgoing_webhooks.Attempt(delivery.id, "failed", failures, response.summary)
        exponent = min(delivery.attempts + 1, 4) if is_outage else failures
        delay = retries.wait(exponent, default_rng.random, response.retry_after_s)
        return outgoing_webhooks.Attempt(delivery.id, "pending", failures, response.summary, delay.total_seconds())

    def _add_dead_letter(self, delivery: outgoing_webhooks.Delivery, response: outgoing_webhooks.Response) -> None:
        body = delivery.body.encode()
        message = RejectedMessage(
            reason=f"webhook endpoint {delivery.endpoint} did not accept {delivery.type}: {response.summary}",
            origin=outgoing_webhooks.WEBHOOK_QUEUE,
            body=body,
            size=len(body),
            sha256=sha256(body).hexdigest(),
            message_id=str(delivery.id),
            copy_id=f"attempt {delivery.attempts + 1}",
        )
        dead_letter_id = self._dependencies.dead_letters.add(message)
        log.warning("outgoing webhook failed", letter=dead_letter_id, reason=message.reason)
        reach("after_webhook_dead_letter")

    def _save_health(self) -> None:
        if self._last_error is None or (health := (self._breaker.state.value, self._last_error)) == self._saved_health:
            return
        self._store.record_health(self._endpoint.id, *health)
        self._saved_health = health
        level = log.warning if self._last_error else log.info
        level("webhook endpoint status", name=self._endpoint.subscription, state=health[0], reason=health[1])
