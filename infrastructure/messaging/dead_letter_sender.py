"""Where messages go that are not done with: the broker's dead-letter queue, from which the keeper stores them, or back to their own."""

import hashlib
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, replace

from orderwright.application.ports.dead_letters import BODY_LIMIT, UNREADABLE_LIMIT
from orderwright.application.ports.messaging import Inbound, Outbound, Publisher


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetterSender:
    """To be given to consumers as `on_unreadable`. The message is settled only when its copies are confirmed.

    If they cannot be sent, the error ends the consumer's session, and the message comes again after a pause.
    """

    publisher: Publisher
    queue: str = "ow_dead"
    give_up_after: int = 20

    def __call__(self, inbound: Inbound, reason: str) -> None:
        """Keep the beginning of what cannot be read; what only came too often could be read, or it had been refused at once."""
        limit = BODY_LIMIT if inbound.deliveries > self.give_up_after else UNREADABLE_LIMIT
        self.publisher.publish([self._copy(inbound, reason, limit)])
        inbound.settle()

    def refused(self, inbound: Inbound, parts: Mapping[bytes, str]) -> None:
        """Keep, of a message that could be read, the parts that were refused: each is a letter of its own, with its reason."""
        letters = [(replace(inbound, body=body, size=0), reason) for body, reason in parts.items()]
        self.publisher.publish([self._copy(letter, reason, BODY_LIMIT) for letter, reason in letters])
        inbound.settle()

    def afresh(self, inbound: Inbound) -> None:
        """Put it back into its queue as a new message, whose past is forgotten."""
        copy = Outbound(
            queue=inbound.queue,
            body=inbound.body,
            content_type=inbound.content_type or "application/json",
            message_id=inbound.message_id,
            correlation_id=inbound.correlation_id,
            reply_to=inbound.reply_to,
        )
        self.publisher.publish([copy])
        inbound.settle()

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
