"""Dead-letter consumer: move messages from the broker's dead-letter queue to the database.

The consumer acknowledges a message only after saving the body and headers in the database. If the database is
unavailable, the consumer waits and then returns the message to the queue. If the broker delivers a message again after
a crash, the consumer does not store a duplicate.

The consumer also periodically deletes abandoned reply queues. A client leaves such a temporary queue behind if it
crashes while submitting orders.
"""

import hashlib
import threading
import time
import uuid
from collections.abc import Callable, Mapping
from dataclasses import replace

from orderwright.application.pipeline.ports.dead_letters import BODY_LIMIT, RejectedMessage
from orderwright.application.pipeline.ports.messaging import Consumer, Inbound
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.application.support.diagnostics.heartbeat_probes import HeartbeatPort, NullHeartbeat
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import BrokerUnavailable, Poison, StoreUnavailable

log = get_logger()

MAX_HEADER_LENGTH = 500
MAX_HEADERS = 50
CLEANUP_INTERVAL_S = 60.0
HEARTBEAT_INTERVAL_S = 1.0


class DeadLetterConsumer:
    """Consumer that stores dead-lettered messages for operators to review."""

    def __init__(
        self,
        consumer: Consumer,
        store: Callable[[RejectedMessage], int],
        cleanup: Callable[[], int] = lambda: 0,
        *,
        cleanup_interval_s: float = CLEANUP_INTERVAL_S,
        check_signature: Callable[[Inbound], str | None] = lambda _inbound: None,
        heartbeat: HeartbeatPort | None = None,
    ) -> None:
        self._consumer = consumer
        self._store = store
        self._cleanup = cleanup
        self._cleanup_interval_s = cleanup_interval_s
        self._check_signature = check_signature
        self._stop = threading.Event()
        self._heartbeat = heartbeat or NullHeartbeat()
        self._backoff = Backoff(max_s=1.0)  # shared by all messages, since each is requeued after one attempt

    def stop(self) -> None:
        """Request shutdown."""
        self._stop.set()

    def run(self) -> bool:
        """Consume until stopped. Return whether the broker consumer shut down in time."""
        self._consumer.start(self._handle)
        cleanup_at = time.monotonic() + self._cleanup_interval_s
        while not self._stop.wait(min(HEARTBEAT_INTERVAL_S, self._cleanup_interval_s)):
            ready = not self._backoff.failures and self._consumer.connected
            self._heartbeat.beat(reached=ready, at=self._consumer.last_loop_at)
            if time.monotonic() >= cleanup_at:
                cleanup_at = time.monotonic() + self._cleanup_interval_s
                self._clean_up_broker()
        return self._consumer.stop(3.0)

    def _clean_up_broker(self) -> None:
        try:
            if dropped := self._cleanup():
                log.info("deleted abandoned reply queues", queues=dropped)
        except BrokerUnavailable as error:
            log.warning("failed to delete abandoned reply queues", reason=error.reason)

    def _handle(self, inbound: Inbound) -> None:
        message = to_stored_message(inbound)
        problem = self._check_signature(inbound)
        if problem is not None:  # any publisher could have written the stated reason
            message = replace(message, reason=f"signature invalid ({problem}); unverified reason: {message.reason}")
        reach("before_bury")
        try:
            dead_letter_id = self._store_with_fallback(message)
            self._backoff.reset()
        except StoreUnavailable as error:
            pause_s = self._backoff.next_delay()
            log.warning("database unavailable; requeueing dead letter", reason=error.reason)
            self._stop.wait(pause_s)
            inbound.release()
            return
        reach("after_bury_before_ack")
        inbound.ack()
        log.warning(
            "dead letter stored", letter=dead_letter_id, queue=message.origin, size=message.size, reason=message.reason
        )

    def _store_with_fallback(self, message: RejectedMessage) -> int:
        try:
            return self._store(message)
        except Poison as error:
            log.warning("cannot store dead letter headers; storing the body without them", reason=str(error))
            reason = message.reason.encode("ascii", "backslashreplace").decode()
            return self._store(replace(message, origin="", message_id="", headers={}, reason=reason))


def requeue(inbound: Inbound, reason: str) -> None:
    """Requeue a message whose handler failed. It is already a dead letter, so it cannot be dead-lettered again."""
    log.error("failed to store dead letter; requeueing", queue=inbound.queue, reason=reason)
    inbound.release()


def to_stored_message(inbound: Inbound) -> RejectedMessage:
    """Convert a broker message for storage. If it was truncated, use the original size and hash from its headers."""
    headers = {_safe_text(name)[:100]: _json_safe(value) for name, value in list(inbound.headers.items())[:MAX_HEADERS]}
    properties = {"content-type": inbound.content_type, "content-encoding": inbound.content_encoding}
    properties |= {"reply-to": inbound.reply_to, "correlation-id": inbound.correlation_id}
    size, sha256 = _original_size_and_hash(inbound, headers)
    cause = headers.get("x-first-death-reason")
    broker_reason = f"dead-lettered by the broker ({cause})" if cause else "rejected by the broker"
    return RejectedMessage(
        reason=str(headers.get("ow-reason") or broker_reason),
        origin=str(headers.get("ow-queue") or headers.get("x-first-death-queue") or inbound.queue),
        body=inbound.body[:BODY_LIMIT],
        size=size,
        sha256=sha256,
        message_id=_safe_text(inbound.message_id or ""),
        copy_id=str(headers.get("ow-copy") or ("" if inbound.deliveries > 1 else uuid.uuid4())),
        headers=headers | {name: _safe_text(value) for name, value in properties.items() if value},
    )


def _original_size_and_hash(inbound: Inbound, headers: Mapping[str, object]) -> tuple[int, str]:
    size, sha256 = headers.get("ow-size"), headers.get("ow-sha256")
    if isinstance(size, int) and size > len(inbound.body) and isinstance(sha256, str):
        return min(size, 2**62), sha256[:64]
    return max(len(inbound.body), inbound.size), hashlib.sha256(inbound.body).hexdigest()


def _json_safe(value: object) -> object:
    """Convert an untrusted header value to one that can be stored as JSON."""
    if value is None or isinstance(value, bool) or (isinstance(value, int) and abs(value) < 2**63):
        return value
    return _safe_text(value)


def _safe_text(value: object) -> str:
    return str(value)[:MAX_HEADER_LENGTH].replace("\0", "\\0").encode("utf-8", "backslashreplace").decode()
