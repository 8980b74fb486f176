"""Send the orders that an `OrderProducer` submits, either directly to the database or through the message broker.

Both transports return one result per order. After an error or a timeout, submitting the orders again is safe.
"""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from typing import TYPE_CHECKING, Protocol
from urllib.parse import urlsplit
from uuid import uuid4

from orderwright.application.concurrency.backoff import Backoff
from orderwright.application.diagnostics.trace_context import trace_headers
from orderwright.application.intake.accept import Outcome
from orderwright.application.intake.reply_codec import decode_outcome
from orderwright.application.ports import messaging
from orderwright.application.submission import OrderSubmission, parse_order
from orderwright.domain.errors import BrokerUnavailable, OutcomeUnknown, StoreUnavailable, UndecodableMessage

if TYPE_CHECKING:
    from orderwright.entrypoints.bootstrap import Runtime

BROKER_SCHEMES = ("amqp", "amqps", "pgmq")


class Transport(Protocol):
    """Submits order documents. Raises `OutcomeUnknown` or `StoreUnavailable` if there is no response."""

    def submit(self, documents: Sequence[bytes]) -> Sequence[Outcome]: ...

    def close(self) -> None: ...


class Acceptor(Protocol):
    """The part of the intake interface that `DatabaseTransport` uses."""

    def accept(self, batch: Sequence[OrderSubmission]) -> Sequence[Outcome]: ...


def open_transport(url: str | None = None) -> Transport:
    """Open the transport for a database or broker URL. Defaults to the database in the settings."""
    from orderwright.entrypoints.client.connection import open_runtime

    is_broker = url is not None and urlsplit(url).scheme in BROKER_SCHEMES
    runtime = open_runtime(broker_url=url) if is_broker else open_runtime(database_url=url)
    try:
        if is_broker:
            return _open_broker_transport(runtime)
        from orderwright.entrypoints.bootstrap import processes

        return DatabaseTransport(processes.intake(runtime, actor="producer"), runtime.close)
    except BaseException:
        runtime.close()
        raise


def _open_broker_transport(runtime: "Runtime") -> Transport:
    broker = runtime.messaging.broker()
    reply_to = f"{messaging.TEMPORARY_REPLY_PREFIX}{uuid4().hex[:24]}"
    publisher = broker.publisher()
    with suppress(BrokerUnavailable):  # the queues are redeclared on every connection
        publisher.declare([messaging.INTAKE_QUEUE, reply_to])
    replies = broker.consumer([reply_to], on_unreadable=lambda inbound, _: inbound.ack())
    return BrokerTransport(publisher, replies, reply_to, on_close=runtime.close)


class DatabaseTransport:
    """Writes orders to the database through an in-process intake."""

    def __init__(self, intake: Acceptor, close: Callable[[], None], *, timeout_s: float = 10.0) -> None:
        self._intake = intake
        self._timeout_s = timeout_s
        self.close = close

    def submit(self, documents: Sequence[bytes]) -> Sequence[Outcome]:
        orders = [parse_order(document) for document in documents]
        backoff = Backoff(within_s=self._timeout_s)
        while True:
            try:
                return self._intake.accept(orders)
            except StoreUnavailable:
                if backoff.is_expired():
                    raise
            time.sleep(backoff.next_delay())


class BrokerTransport:
    """Publishes orders to the intake queue and reads the outcomes from a private reply queue."""

    def __init__(
        self,
        publisher: messaging.Publisher,
        replies: messaging.Consumer,
        reply_to: str,
        *,
        timeout_s: float = 10.0,
        on_close: Callable[[], None] = lambda: None,
    ) -> None:
        self._on_close = on_close
        self._publisher = publisher
        self._replies = replies
        self._reply_to = reply_to
        self._timeout_s = timeout_s
        self._pending: dict[str, Future[bytes]] = {}  # the awaited replies by correlation ID
        replies.start(self._on_reply)

    def submit(self, documents: Sequence[bytes]) -> Sequence[Outcome]:
        replies = {uuid4().hex: Future[bytes]() for _ in documents}
        self._pending.update(replies)
        try:
            self._publisher.publish(list(map(self._message, documents, replies)))
            deadline = time.monotonic() + self._timeout_s
            return [_outcome(reply, deadline) for reply in replies.values()]
        finally:
            for correlation_id in replies:
                self._pending.pop(correlation_id, None)

    def close(self) -> None:
        self._replies.stop(3.0)
        with suppress(BrokerUnavailable):  # an unused reply queue expires later
            self._publisher.drop(self._reply_to)
        self._publisher.close()
        self._on_close()

    def _message(self, document: bytes, correlation_id: str) -> messaging.Outbound:
        return messaging.Outbound(
            queue=messaging.INTAKE_QUEUE,
            body=document,
            correlation_id=correlation_id,
            reply_to=self._reply_to,
            headers=trace_headers(),
        )

    def _on_reply(self, inbound: messaging.Inbound) -> None:
        """Deliver a reply to its pending request. Late and repeated replies are acknowledged and dropped."""
        reply = self._pending.pop(inbound.correlation_id or "", None)
        if reply is not None:
            reply.set_result(inbound.body)
        inbound.ack()


def _outcome(reply: Future[bytes], deadline: float) -> Outcome:
    try:
        return decode_outcome(reply.result(max(0.0, deadline - time.monotonic())))
    except TimeoutError:
        raise OutcomeUnknown("no response from the intake process; it is safe to submit the order again") from None
    except UndecodableMessage as error:
        raise OutcomeUnknown("cannot decode the intake's response; it is safe to submit the order again") from error
