"""Interfaces for publishing to and consuming from a message broker.

The interfaces make two guarantees. When `publish` returns, the broker has accepted the message. If a consumer does not
acknowledge a message, the broker delivers the message again.

Jobs are stored in the database. A message only notifies a worker that a job exists. The job therefore still runs if the
message is lost, duplicated, delayed or delivered out of sequence.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from orderwright.domain.errors import BrokerUnavailable
from orderwright.domain.redaction import redact_repr

QUEUE_NAME = r"[a-z0-9_]{1,40}"
QUEUE_PREFIX = "ow_"
"""Prefix of all pipeline queue names."""
REPLY_QUEUE_PREFIX = "ow_reply_"
"""Prefix of reply queues. Each belongs to one client and is useless without it."""
DEAD_QUEUE = "ow_dead"
INTAKE_QUEUE = "ow_orders"
BATCH_HEADER = "ow-batch"  # no customer waits for the order in this message
MAX_BODY_BYTES = 2_621_440
"""Maximum size in bytes of a message, and therefore of an order on any transport: 10,000 lines of 262 bytes."""
TEMPORARY_REPLY_PREFIX = f"{REPLY_QUEUE_PREFIX}tmp_"
"""Prefix of reply queues that may be deleted a few minutes after their consumer disconnects."""


class BrokerFault(BrokerUnavailable):
    """A broker failure with the remedy that `doctor` gives for it."""

    def __init__(self, reason: str, *, fix: str = "start the broker, or check ORDERWRIGHT_BROKER_URL") -> None:
        self.fix = fix
        super().__init__(reason)


@dataclass(frozen=True, slots=True, kw_only=True)
class WakeUpBatch:
    """A wake-up message: these orders may have work due for this step."""

    step: str
    orders: tuple[str, ...]


@redact_repr("body", "headers")
@dataclass(frozen=True, slots=True, kw_only=True)
class Outbound:
    """A message to be sent to one queue."""

    queue: str
    body: bytes
    content_type: str = "application/json"
    message_id: str | None = None
    correlation_id: str | None = None
    reply_to: str | None = None
    headers: Mapping[str, object] = field(default_factory=dict)


def _noop() -> None:
    """Do nothing. The default for messages that did not come from a broker."""


@redact_repr("body", "headers")
@dataclass(frozen=True, slots=True, kw_only=True)
class Inbound:
    """A received message, with an unparsed and untrusted body and headers.

    `size` is the original body length, required only if the transport truncated the body. `deliveries` is the broker's
    delivery count, including this delivery.

    `ack` acknowledges the message and `release` requeues it immediately. Both are thread-safe and return without
    waiting for the broker. They do nothing if the connection has closed, because the broker then redelivers the
    message.
    """

    queue: str
    body: bytes
    content_type: str | None = None
    content_encoding: str | None = None
    headers: Mapping[str, object] = field(default_factory=dict)
    message_id: str | None = None
    reply_to: str | None = None
    correlation_id: str | None = None
    size: int = 0
    deliveries: int = 1
    ack: Callable[[], None] = field(default=_noop, repr=False, compare=False)
    release: Callable[[], None] = field(default=_noop, repr=False, compare=False)


class Publisher(Protocol):
    """Publishes messages. Thread-safe."""

    def publish(self, messages: Sequence[Outbound]) -> None:
        """Publish messages and wait for confirmation. After `BrokerUnavailable`, the caller must send them again.

        Missing queues are created, except reply queues, which their consumers create.
        """

    def reply(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        """Send replies to client-named queues without creating any, and return the undeliverable ones.

        Raises `BrokerUnavailable`.
        """

    def depth(self, queue: str) -> int | None:
        """Return the number of queued messages: None for a missing queue, 0 if it is exclusive to another client."""

    def drop(self, queue: str) -> None:
        """Delete the queue and its messages, if it exists."""

    def delete_abandoned_queues(self) -> int:
        """Delete abandoned temporary reply queues, unless the broker does so itself. Return their number."""

    def close(self) -> None: ...


class Consumer(Protocol):
    """Consumes messages in its own thread until stopped, reconnecting after broker outages.

    `last_loop_at` is the monotonic time of the last loop iteration, whether or not the consumer was `connected`.
    """

    @property
    def connected(self) -> bool: ...

    @property
    def last_loop_at(self) -> float: ...

    def start(self, on_message: Callable[[Inbound], None]) -> None:
        """Pass each readable message to `on_message`, one at a time.

        The callback raises `UndecodableMessage` to reject a message.
        """

    def pause(self, queues: Iterable[str]) -> None:
        """Stop consuming from these queues. Messages already in flight may still arrive. Thread-safe."""

    def resume(self, queues: Iterable[str]) -> None:
        """Resume consuming from these queues."""

    def stop(self, timeout_s: float) -> bool:
        """Stop consuming; unacknowledged messages are redelivered. Return False if the thread did not exit in time."""
