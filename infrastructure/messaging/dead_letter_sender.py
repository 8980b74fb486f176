"""Move messages that a consumer has rejected to the broker's dead-letter queue."""

import hashlib
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, replace

from orderwright.application.pipeline.ports.dead_letters import BODY_LIMIT, UNREADABLE_LIMIT
from orderwright.application.pipeline.ports.messaging import BATCH_HEADER, Inbound, Outbound, Publisher
from orderwright.application.support.diagnostics.trace_context import trace_headers


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterSender:
    """An `on_unreadable` handler that acknowledges a message only after the broker confirms its dead-letter copy.

    If publishing fails, the error ends the consumer session and the message is redelivered after a delay.
    """

    publisher: Publisher
    queue: str = "ow_dead"
    give_up_after: int = 20

    def __call__(self, inbound: Inbound, reason: str) -> None:
        """Dead-letter a message. An unreadable message is cut to a shorter length than a readable one."""
        limit = BODY_LIMIT if inbound.deliveries > self.give_up_after else UNREADABLE_LIMIT
        self.publisher.publish([self._copy(inbound, reason, limit)])
        inbound.ack()

    def refused(self, inbound: Inbound, parts: Mapping[bytes, str]) -> None:
        """Dead-letter each rejected part of a readable message separately. `parts` maps bodies to reasons."""
        rejected = [(replace(inbound, body=body, size=0), reason) for body, reason in parts.items()]
        self.publisher.publish([self._copy(part, reason, BODY_LIMIT) for part, reason in rejected])
        inbound.ack()

    def republish(self, inbound: Inbound) -> None:
        """Republish a message to its own queue, resetting its delivery count."""
        copy = Outbound(
            queue=inbound.queue,
            body=inbound.body,
            content_type=inbound.content_type or "application/json",
            message_id=inbound.message_id,
            correlation_id=inbound.correlation_id,
            reply_to=inbound.reply_to,
            headers=trace_headers(inbound.headers)
            | ({BATCH_HEADER: str(inbound.headers[BATCH_HEADER])} if BATCH_HEADER in inbound.headers else {}),
        )
        self.publisher.publish([copy])
        inbound.ack()

    def _copy(self, inbound: Inbound, reason: str, limit: int) -> Outbound:
        headers = {
            "ow-reason": reason[:500],
            "ow-queue": inbound.queue,
            "ow-size": max(len(inbound.body), inbound.size),
            "ow-sha256": hashlib.sha256(inbound.body).hexdigest(),
            "ow-content-type": ascii(inbound.content_type)[:255],
            "ow-content-encoding": ascii(inbound.content_encoding)[:255],
            "ow-copy": str(uuid.uuid4()),
        }
        return Outbound(
            queue=self.queue,
            body=inbound.body[:limit],
            content_type="application/octet-stream",
            message_id=inbound.message_id,
            correlation_id=inbound.correlation_id,
            reply_to=inbound.reply_to,
            headers=headers,
        )
