"""Helpers for messaging tests: collect delivered messages and publish raw ones."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

from orderwright.application.pipeline.ports.messaging import Inbound
from orderwright.infrastructure.messaging.broker import Broker, connect
from orderwright.infrastructure.messaging.consumer import KombuConsumer
from tests.kit.waiting import await_that, comes_true

TIMEOUT_S = 20.0


class Inbox:
    """A collector of the messages that a consumer accepted or rejected, with methods to wait for them."""

    def __init__(self, *, settling: bool = True) -> None:
        self.messages: list[Inbound] = []
        self.rejected: list[tuple[Inbound, str]] = []
        self._settling = settling

    def accept(self, inbound: Inbound) -> None:
        self.messages.append(inbound)
        if self._settling:
            inbound.ack()

    def reject(self, inbound: Inbound, reason: str) -> None:
        self.rejected.append((inbound, reason))
        inbound.ack()

    def bodies(self) -> list[bytes]:
        return [message.body for message in self.messages]

    def wait_for(self, count: int) -> bool:
        return comes_true(lambda: len(self.messages) >= count, within_s=TIMEOUT_S)

    def wait_for_rejected(self, count: int) -> bool:
        return comes_true(lambda: len(self.rejected) >= count, within_s=TIMEOUT_S)


@contextmanager
def consuming(
    broker: Broker,
    queue: str,
    on_message: Callable[[Inbound], None],
    on_unreadable: Callable[[Inbound, str], None],
    *,
    prefetch: int = 20,
) -> Iterator[KombuConsumer]:
    consumer = broker.consumer([queue], on_unreadable=on_unreadable, prefetch=prefetch)
    consumer.start(on_message)
    try:
        await_that(lambda: consumer.connected, within_s=TIMEOUT_S)
        yield consumer
    finally:
        assert consumer.stop(TIMEOUT_S)


@contextmanager
def receiving(broker: Broker, queue: str, inbox: Inbox, *, prefetch: int = 20) -> Iterator[KombuConsumer]:
    with consuming(broker, queue, inbox.accept, inbox.reject, prefetch=prefetch) as consumer:
        yield consumer


def send_raw(broker: Broker, queue: str, body: bytes, properties: Mapping[str, object]) -> None:
    """Publish with arbitrary properties and a long timeout, as a third-party client might."""
    connection = connect(replace(broker.settings, io_timeout_s=TIMEOUT_S))._new_connection(consuming=False)
    connection.open()
    connection.declare([queue])
    prepared = connection.channel.prepare_message(body, properties={}, **properties)
    connection.channel.basic_publish(prepared, exchange="", routing_key=queue)
    if hasattr(connection.channel, "flush"):
        connection.channel.flush()
    connection.close()


def fail_on_rejection(inbound: Inbound, reason: str) -> None:
    raise AssertionError(f"refused: {reason}")
