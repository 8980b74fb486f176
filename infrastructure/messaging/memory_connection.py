"""An in-memory message broker (`memory://`) for tests and single-process pipelines.

This broker differs from the kombu library's memory transport in two ways. When a consumer closes, the broker requeues
that consumer's unacknowledged messages. When a message arrives, the broker notifies consumers, so they need not poll.

Each URL path has its own queues. For example, `memory:///a` and `memory:///b` are independent brokers.
"""

from collections.abc import Callable, Sequence
from queue import Queue
from typing import ClassVar

from kombu.transport import memory

from orderwright.application.pipeline.ports.messaging import Outbound
from orderwright.infrastructure.messaging.connection import NonBlockingTransport, Untyped, VirtualConnection
from orderwright.infrastructure.messaging.hardening import RawVirtualMessage


class QueueRegistry:
    """The queues of one namespace and the listeners to notify of new messages."""

    _namespaces: ClassVar[dict[str, "QueueRegistry"]] = {}

    def __init__(self) -> None:
        self.queues: dict[str, Queue[Untyped]] = {}
        self.listeners: dict[int, Callable[[], None]] = {}

    @classmethod
    def named(cls, name: str) -> "QueueRegistry":
        return cls._namespaces.setdefault(name, cls())  # `setdefault` is atomic

    def notify(self) -> None:
        for listener in tuple(self.listeners.values()):
            listener()


class Channel(memory.Channel):
    Message = RawVirtualMessage
    do_restore = True

    def __init__(self, connection: Untyped, **kwargs: Untyped) -> None:
        super().__init__(connection, **kwargs)  # type: ignore[no-untyped-call]
        self.registry = QueueRegistry.named(connection.client.virtual_host or "/")
        self.queues = self.registry.queues

    def _queue_for(self, queue: str) -> Untyped:
        return self.registry.queues.setdefault(queue, Queue())

    def _put(self, queue: str, message: Untyped, **kwargs: Untyped) -> None:
        super()._put(queue, message, **kwargs)  # type: ignore[no-untyped-call]
        self.registry.notify()


class Transport(NonBlockingTransport, memory.Transport):
    Channel = Channel


class MemoryConnection(VirtualConnection):
    transport_class = Transport

    def depth(self, queue: str) -> int | None:
        waiting = self.channel.queues.get(queue)
        return None if waiting is None else waiting.qsize()

    def drop_one(self, queue: str) -> None:
        self.channel.queues.pop(queue, None)

    def transmit(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        unroutable = [message for message in messages if message.queue not in self.channel.queues]
        for message in messages:
            if message not in unroutable:
                self.put(message)
        return unroutable

    def listen(self, notify: Callable[[], None]) -> None:
        self.channel.registry.listeners[id(self)] = notify

    def collect(self) -> None:
        if self.channel is not None:
            self.channel.registry.listeners.pop(id(self), None)
        super().collect()
