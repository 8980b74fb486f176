"""Send replies to clients that submit orders through the broker.

This module first sends the reply and then acknowledges the client's message. After a crash between those steps, the
client may receive the reply twice.

If sending fails, this module retries for as long as a client waits by default, and then discards the reply. An accepted
order remains stored. If the client submits that order again, the new reply reports a duplicate order. The caller learns
whether each reply reached its queue, so that it can keep a rejected order of which the client was not told.

The client names the reply queue in `reply_to`, which is untrusted input. The queue must already exist, so that a client
cannot make Orderwright create queues. The queue must not be one of Orderwright's internal queues, so that a client
cannot inject messages there.
"""

import threading
from collections.abc import Sequence
from contextlib import suppress
from queue import Empty, Full, Queue
from typing import NamedTuple, Protocol

from orderwright.application.pipeline.intake.outcomes import Outcome
from orderwright.application.pipeline.intake.reply_codec import encode_outcome
from orderwright.application.pipeline.ports.messaging import (
    QUEUE_PREFIX,
    REPLY_QUEUE_PREFIX,
    Inbound,
    Outbound,
    Publisher,
)
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.failpoints import reach
from orderwright.application.support.diagnostics.logger import get_logger

log = get_logger()

MAX_PENDING = 10_000
BATCH_SIZE = 100
RETRY_TIMEOUT_S = 10.0
"""How long to retry a reply. Matches the timeout of `OrderProducer`."""


class OnDone(Protocol):
    """The completion callback of a reply."""

    def __call__(self, *, is_delivered: bool) -> None: ...


class PendingReply(NamedTuple):
    """An outgoing reply and its completion callback."""

    message: Outbound
    on_done: OnDone


class ReplySender:
    """Send replies from a background thread."""

    def __init__(self, publisher: Publisher) -> None:
        self._publisher = publisher
        self._pending: Queue[PendingReply | None] = Queue(maxsize=MAX_PENDING)
        self._stop = threading.Event()
        self._thread = OwnThread(target=self._run, name="replies", daemon=True)
        self._broker_unavailable = False
        self.dropped = 0

    def start(self) -> None:
        self._thread.start()

    def stop(self, timeout_s: float) -> bool:
        """Flush pending replies and stop. Return whether that finished within the timeout."""
        self._stop.set()
        with suppress(Full):
            self._pending.put_nowait(None)  # ends the wait on an empty queue
        self._thread.join(timeout_s)
        return not self._thread.is_alive()

    def reply(self, inbound: Inbound, outcomes: Sequence[Outcome], on_done: OnDone) -> None:
        """Queue a reply with one JSON line per order, in message order. Never blocks.

        `on_done` runs after the reply is sent or dropped, or immediately if there is no reply queue. Its argument
        says whether the reply reached its queue.
        """
        if not inbound.reply_to or _is_internal(inbound.reply_to):
            on_done(is_delivered=False)
            return
        message = Outbound(
            queue=inbound.reply_to,
            body=b"\n".join(map(encode_outcome, outcomes)),
            content_type="application/json" if len(outcomes) == 1 else "application/x-ndjson",
            correlation_id=inbound.correlation_id or None,
        )
        try:
            self._pending.put_nowait(PendingReply(message, on_done))
        except Full:
            self.dropped += 1
            on_done(is_delivered=False)

    def _run(self) -> None:
        while replies := self._next_batch():
            reach("before_reply")
            undelivered = self._send([reply.message for reply in replies])
            lost = set(map(_identity, undelivered))
            for reply in replies:
                reach("after_reply_before_ack")
                reply.on_done(is_delivered=_identity(reply.message) not in lost)

    def _next_batch(self) -> list[PendingReply]:
        """Wait for replies and return a batch. Return an empty list once stopped."""
        replies: list[PendingReply] = []
        with suppress(Empty):
            while len(replies) < BATCH_SIZE:
                reply = self._pending.get(block=not replies and not self._stop.is_set())
                if reply is not None:
                    replies.append(reply)
        return replies

    def _send(self, replies: Sequence[Outbound]) -> Sequence[Outbound]:
        """Publish replies and return the undelivered ones.

        Retry until the client's timeout, but try only once during a known broker outage.
        """
        backoff = Backoff(within_s=0.0 if self._broker_unavailable else RETRY_TIMEOUT_S)
        while True:
            try:
                undeliverable = self._publisher.reply(replies)
            except Exception as error:  # noqa: BLE001 - later messages depend on this thread staying alive
                if backoff.is_expired() or self._stop.wait(backoff.next_delay()):
                    self._broker_unavailable = True
                    self._drop(replies, str(error))
                    return replies
            else:
                self._broker_unavailable = False
                self._drop(undeliverable, "the reply queue does not exist or is full")
                return undeliverable

    def _drop(self, replies: Sequence[Outbound], reason: str) -> None:
        if replies:
            self.dropped += len(replies)
            log.warning("could not send replies to order submissions", count=len(replies), reason=reason)


def _is_internal(queue: str) -> bool:
    return queue.startswith(QUEUE_PREFIX) and not queue.startswith(REPLY_QUEUE_PREFIX)


def _identity(reply: Outbound) -> tuple[str, str | None, bytes]:
    """Identify a reply without its headers, to which the publisher may have added a signature."""
    return reply.queue, reply.correlation_id, reply.body
