"""Base classes for connections to a message broker through the kombu library.

Only one thread at a time may use a connection. Each type of broker has a subclass that sends and receives messages.

The PostgreSQL and in-memory transports share `NonBlockingTransport` and `VirtualConnection`. When a consumer polls an
empty queue, these classes return immediately. The kombu library's default is to sleep.
"""

import socket
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from queue import Empty
from typing import Any, ClassVar, TypeAlias

import kombu
from kombu.message import Message
from kombu.transport import virtual

from orderwright.application.pipeline.ports.messaging import REPLY_QUEUE_PREFIX, BrokerFault, Outbound
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.settings import BrokerSettings

Untyped: TypeAlias = Any
"""An object from kombu, py-amqp or pgmq. These libraries lack useful type annotations."""

SEND_PAUSES_S = (0.0, 0.1, 0.4)  # no jitter: a queue that is being created needs the full delay

DIRECT_REPLY_PREFIX = "amq.rabbitmq.reply-to."
"""RabbitMQ direct reply-to. RabbitMQ 3 delivers such messages but also returns them as unroutable if mandatory."""

OnMessage = Callable[[str, Message], None]


class BrokerTimeout(ConnectionError):
    """The broker did not respond in time."""


TIMEOUTS = (BrokerTimeout, TimeoutError, BlockingIOError)


class BrokerConnection(ABC):
    """A connection that is usable from `open` until `close` or the first error that it raises."""

    transport_class: ClassVar[type]

    def __init__(self, settings: BrokerSettings, *, consuming: bool) -> None:
        self.settings = settings
        self.consuming = consuming
        self._client: kombu.Connection | None = None
        self._declared: set[str] = set()
        self._consumers: dict[str, list[kombu.Consumer]] = {}
        self.transport: Untyped = None
        self.channel: Untyped = None
        self._raw: Untyped = None

    def open(self) -> None:
        self.open_at(self.settings.url)

    def open_at(self, url: str) -> None:
        # Avoid kombu's `connect`, which sleeps and retries, and its `connection` property, which reconnects implicitly.
        self._client = kombu.Connection(
            url,
            transport=self.transport_class,
            connect_timeout=self.settings.connect_timeout_s,
            heartbeat=self.settings.heartbeat_s if self.consuming else 0,
            transport_options=self.options(),
            **self.connection_arguments(url),
        )
        self.transport = self._client.transport
        self._raw = self.transport.establish_connection()
        self.channel = self.new_channel()

    def options(self) -> dict[str, Untyped]:
        """Return the kombu transport options."""
        return {}

    def connection_arguments(self, url: str) -> dict[str, Untyped]:
        return {}

    def new_channel(self) -> Untyped:
        return self.transport.create_channel(self._raw)

    # Failures

    def require_unblocked(self) -> None:
        """Raise at once if the broker has announced that it does not read from this connection."""
        return

    def explain(self, error: Exception) -> BrokerFault:
        """Describe an error of this connection for the operator. Call this before `collect`."""
        return error if isinstance(error, BrokerFault) else BrokerFault(f"{type(error).__name__}: {error}")

    # Queues

    def declare(self, queues: Iterable[str]) -> None:
        for queue in queues:
            if queue not in self._declared:
                self.declare_one(queue)
                self._declared.add(queue)

    def declare_one(self, queue: str) -> None:
        self.channel.queue_declare(queue=queue, durable=True, auto_delete=False)

    @abstractmethod
    def depth(self, queue: str) -> int | None: ...

    def inspect_queues(self, queues: Sequence[str]) -> dict[str, int | None]:
        """Return the number of messages per queue, or None for a missing queue."""
        return {queue: self.depth(queue) for queue in queues}

    def count_consumers(self, queues: Sequence[str], instance: str) -> dict[str, int]:
        """Count all clients' consumers of the queues that the database `instance` could share with another one."""
        return {}

    def own_consumers(self) -> dict[str, int]:
        """Count this connection's consumers of each queue."""
        return {queue: len(consumers) for queue, consumers in self._consumers.items()}

    def drop(self, queue: str) -> None:
        self._declared.discard(queue)
        self.drop_one(queue)

    @abstractmethod
    def drop_one(self, queue: str) -> None: ...

    def drop_abandoned_queues(self) -> int:
        return 0

    # Sending

    def send(self, messages: Sequence[Outbound]) -> None:
        """Publish messages and wait until the broker has accepted all of them. Raises `BrokerUnavailable`.

        Failed messages are retried twice after redeclaring the queue, which may be deleted or still initializing.
        Reply queues are declared only by their consumers; recreating one after its consumer left would leak it.
        """
        remaining = messages
        for pause_s in SEND_PAUSES_S:
            time.sleep(pause_s)
            self.declare({message.queue for message in remaining if not message.queue.startswith(REPLY_QUEUE_PREFIX)})
            remaining = self.transmit(remaining)
            self._declared -= {message.queue for message in remaining}
            if not remaining:
                return
        queues = ", ".join(sorted({message.queue for message in remaining}))
        raise BrokerUnavailable(
            f"the broker rejected {len(remaining)} of {len(messages)} messages "
            f"(is {queues} full or deleted, or is the broker's cluster partitioned?)"
        )

    def send_replies(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        """Send replies without declaring their queues, and return the undelivered ones.

        Each queue gets its own batch, so a deleted queue does not affect replies to the others.
        """
        lost: list[Outbound] = []
        for queue in {message.queue: None for message in messages}:
            batch = [message for message in messages if message.queue == queue]
            lost += batch if self.depth(queue) is None else self.transmit(batch)
        return lost

    @abstractmethod
    def transmit(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        """Publish a batch, wait for confirmation, and return the messages that the broker did not accept."""

    def put(self, message: Outbound) -> None:
        properties = {
            "message_id": message.message_id,
            "correlation_id": message.correlation_id,
            "reply_to": message.reply_to,
        }
        prepared = self.channel.prepare_message(
            message.body,
            content_type=message.content_type,
            content_encoding="utf-8",
            headers=dict(message.headers),
            properties={"delivery_mode": 2, **{name: value for name, value in properties.items() if value is not None}},
        )
        is_queue = not message.queue.startswith(DIRECT_REPLY_PREFIX)
        self.channel.basic_publish(prepared, exchange="", routing_key=message.queue, mandatory=is_queue)

    # Receiving

    def consume(self, queues: Sequence[str], *, prefetch: int, on_message: OnMessage) -> None:
        """Start one consumer per queue, so a message's source queue is known regardless of its routing key."""
        self.declare(queues)
        for queue in queues:
            self._consumers[queue] = [self.consumer(queue, prefetch, on_message)]

    def consumer(self, queue: str, prefetch: int, on_message: OnMessage) -> kombu.Consumer:
        deliver = partial(on_message, queue)
        consumer = kombu.Consumer(
            self.channel,
            [kombu.Queue(queue, no_declare=True)],
            auto_declare=False,
            prefetch_count=prefetch,
            on_message=deliver,
            on_decode_error=lambda message, _error: deliver(message),
        )
        consumer.consume()
        return consumer

    def raise_prefetch(self, queue: str, prefetch: int, on_message: OnMessage) -> None:
        """Raise the prefetch count of a queue that is being consumed."""
        self._consumers[queue][0].qos(prefetch_count=prefetch)

    def pause(self, queue: str) -> None:
        """Stop consuming from a queue. Messages already in transit are still delivered."""
        for consumer in self._consumers.pop(queue):
            consumer.cancel()

    def size(self, message: Message) -> int:
        """Return the original body size of the message being delivered if it was truncated, otherwise 0."""
        return 0

    def deliveries(self, message: Message) -> int:
        """Return the delivery count including this delivery, or 1 if the broker does not track it."""
        return 1

    @abstractmethod
    def drain(self) -> bool:
        """Dispatch available messages without blocking. Return whether anything was received."""

    def acknowledge(self, messages: Sequence[Message]) -> None:
        for message in messages:
            message.ack()

    def fileno(self) -> int | None:
        """Return the file descriptor to wait on for incoming messages, if there is one."""
        return None

    def listen(self, notify: Callable[[], None]) -> None:
        """Register a new-message callback, for brokers without a file descriptor. Any thread may call it."""
        return

    def on_readable(self) -> None:
        """Handle the file descriptor becoming readable."""
        return

    def heartbeat(self) -> None:
        """Keep the connection alive. The consumer calls this about once per second, even while busy."""
        return

    def mark_node_failed(self) -> None:
        """Record that this node failed, so that new connections try other nodes first."""
        return

    # Shutdown

    def close(self) -> None:
        """Close gracefully within about a second. Safe to call on a broken connection."""
        self.collect()

    @abstractmethod
    def collect(self) -> None:
        """Release local resources without contacting the broker."""

    def interrupt(self) -> None:
        """Interrupt a call that is blocking another thread. The connection is unusable afterwards."""
        return


class NonBlockingTransport(virtual.Transport):
    """A transport that polls once. kombu would sleep uninterruptibly between polls; the consumer loop waits instead."""

    def drain_events(self, connection: Untyped, timeout: float | None = None, **_: Untyped) -> None:
        try:
            self.cycle.get(self._deliver, timeout=timeout)  # type: ignore[union-attr]
        except Empty:
            raise socket.timeout from None  # noqa: UP041 - kombu's signal for "no messages"


class VirtualConnection(BrokerConnection):
    def drain(self) -> bool:
        try:
            self.transport.drain_events(self._raw, timeout=0)
        except TimeoutError:
            return False
        return True

    def collect(self) -> None:
        """Release local resources. Otherwise kombu's exit handler would keep the channel alive."""
        transport, self.transport = self.transport, None
        if transport is not None:
            transport.close_connection(self._raw)
        self._client = None
