"""Simulated message broker that can lose, duplicate, delay or purge the messages that notify workers of jobs.

Production code encodes and decodes the messages. A message is redelivered if its consumer dies before acknowledging it.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from random import Random
from typing import Protocol

from orderwright.application.pipeline.ports.messaging import Outbound, WakeUpBatch
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.wakeups import decode_wakeups
from tests.faults.simulation.scheduler import Scheduler
from tests.faults.simulation.trace import Trace

NO_CONSUMER_RETRY_S = 0.5


class Consumer(Protocol):
    """A process that receives wake-up messages."""

    name: str

    def receive(self, batch: WakeUpBatch, ack: Callable[[], None]) -> bool: ...


@dataclass(eq=False, slots=True)
class Message:
    queue: str
    body: bytes
    delivered_to: str = ""


class Broker:
    """The broker shared by all processes. Publishing fails while `unavailable` is set."""

    def __init__(self, scheduler: Scheduler, trace: Trace, rng: Random, should_inject: Callable[[str], bool]) -> None:
        self.unavailable = False
        self.consumers: list[Consumer] = []
        self._scheduler = scheduler
        self._trace = trace
        self._rng = rng
        self._should_inject = should_inject
        self._messages: dict[Message, None] = {}

    def publish(self, messages: Sequence[Outbound]) -> None:
        """See `application.pipeline.ports.messaging.Publisher`."""
        if self.unavailable:
            raise BrokerUnavailable("the broker is unavailable")
        for message in messages:
            self._enqueue(message)

    def depth(self, queue: str) -> int | None:
        if not self._messages:
            return 0
        return sum(message.queue == queue and not message.delivered_to for message in self._messages)

    def purge(self) -> None:
        """Delete all messages, including unacknowledged ones."""
        self._messages.clear()

    def requeue_unacked(self, name: str) -> None:
        """Redeliver the unacknowledged messages of a dead consumer."""
        for message in self._messages:
            if message.delivered_to == name:
                message.delivered_to = ""
                self._send(message, 0.1)

    def _enqueue(self, message: Outbound) -> None:
        if self._should_inject("message lost"):
            self._trace.fault("message lost", "broker", message.body.decode())
            return
        copies = 1
        if self._should_inject("message duplicated"):
            copies = self._rng.randint(2, 4)
            self._trace.fault("message duplicated", "broker", f"{copies} times")
        for _ in range(copies):
            self._send(self._store(message), self._delay())

    def _store(self, outbound: Outbound) -> Message:
        message = Message(outbound.queue, outbound.body)
        self._messages[message] = None
        return message

    def _delay(self) -> float:
        if not self._should_inject("message delayed"):
            return self._rng.uniform(0.0005, 0.01)
        delay = self._rng.choice([0.2, 2.0, 30.0, 3600.0])
        self._trace.fault("message delayed", "broker", f"{delay:g} s")
        return delay

    def _send(self, message: Message, delay_s: float) -> None:
        self._scheduler.after(
            delay_s, "broker", "", lambda: self._deliver(message), idle=delay_s == NO_CONSUMER_RETRY_S
        )

    def _deliver(self, message: Message) -> None:
        if message not in self._messages or message.delivered_to:
            return
        consumers = list(self.consumers)
        self._rng.shuffle(consumers)
        for consumer in consumers:
            message.delivered_to = consumer.name
            if consumer.receive(decode_wakeups(message.body), lambda: self._ack(message)):
                return
        message.delivered_to = ""
        self._send(message, NO_CONSUMER_RETRY_S)

    def _ack(self, message: Message) -> None:
        self._messages.pop(message, None)
