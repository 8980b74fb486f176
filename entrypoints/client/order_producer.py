"""Submit orders from a Python program, through the database or the message broker.

    with OrderProducer.connect() as producer:
        order_id = producer.submit({...})

The producer applies the server's validation rules before it sends an order, so it rejects an invalid order without
contacting the server. After any error, you can submit the same order again without creating a duplicate.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Self

from orderwright.application.concurrency.batches import batches
from orderwright.application.intake.accept import Outcome, Refused
from orderwright.application.submission import Refusal, parse_order
from orderwright.application.submission.input_types import Document, to_json
from orderwright.entrypoints.client.order_producer_transports import Transport, open_transport

BATCH_SIZE = 100
BATCH_BYTES = 4_000_000


class OrderProducer:
    """A thread-safe client for submitting orders. Unlike `Client`, it can submit them through the message broker.

    Create one per process with `connect`, and close it at shutdown. With a forking server such as Gunicorn, connect
    after the fork. The producer reconnects automatically, and the order IDs that it returns are in Unicode NFC.

    Prefer the database to a broker, because fewer components are involved. With a broker, orders stay queued but
    unconfirmed while the `orderwright intake` process is down.
    """

    def __init__(self, door: Transport) -> None:
        self._transport = door

    @classmethod
    def connect(cls, url: str | None = None) -> Self:
        """Connect to the database or the message broker.

        The timeout is 3 s for a database and 5 s for a broker. Only `submit` reports that a broker is unavailable.

        Args:
            url: A database URL (`postgresql://`) with write access, or a RabbitMQ URL (`amqp://`, `amqps://`).
                `pgmq://` selects the queue in the configured database, and `pgmq://user@host/database` the queue in
                that database; neither works through a connection pooler. Defaults to the database in the settings,
                or else to the one in `./.orderwright`.

        Returns:
            A producer. Close it, or use it in a `with` statement.

        Raises:
            Misconfigured: The URL or the settings are invalid, or the database lacks migrations or is not durable.
            StoreUnavailable: The database is unreachable.
        """
        return cls(open_transport(url))

    def submit(self, order: Document) -> str:
        """Submit an order and wait until it is stored.

        With a database, the producer retries for 10 s, and waits up to 35 s if a statement hangs. With a broker, it
        waits 3 to 5 s to publish and 10 s for the reply. All errors except `Refusal` inherit from `Transient`, and it
        is safe to submit the order again after them.

        Args:
            order: The order as a mapping, or as JSON text or bytes.

        Returns:
            The order ID. Resubmitting an identical order returns the same ID.

        Raises:
            Refusal: The order is invalid, or its ID exists with different content. `errors` lists every problem.
            IntakeClosed: An operator has paused new orders.
            StoreUnavailable: The database is unavailable.
            BrokerUnavailable: The broker is unavailable or did not confirm the message.
            OutcomeUnknown: The order is queued, but the intake did not reply. It may be accepted later.
        """
        outcome = self._submit([order])[0]
        if isinstance(outcome, Refused):
            raise Refusal(outcome.errors, order_id=outcome.order_id)
        return outcome.order_id

    def submit_many(self, orders: Iterable[Document]) -> Iterator[Outcome]:
        """Submit orders in batches of 100. Orders are sent only as the returned iterator is consumed.

        Args:
            orders: The orders, each as a mapping, or as JSON text or bytes.

        Returns:
            An iterator with one `Accepted`, `AlreadyKnown` or `Refused` per order, in input order.

        Raises:
            Transient: A batch failed, with the same errors and timeouts as in `submit`. Resubmit from the first order
                that has no outcome.
        """
        for batch in batches(orders, BATCH_SIZE):
            yield from self._submit(batch)

    def close(self) -> None:
        """Close the producer's connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _submit(self, orders: Sequence[Document]) -> Sequence[Outcome]:
        validated = [_validate(order) for order in orders]
        valid = [document for document in validated if isinstance(document, bytes)]
        outcomes = iter([outcome for chunk in _split_by_size(valid) for outcome in self._transport.submit(chunk)])
        return [next(outcomes) if isinstance(document, bytes) else document for document in validated]


def _split_by_size(documents: Sequence[bytes]) -> Iterator[Sequence[bytes]]:
    """Split documents into chunks of about `BATCH_BYTES`, so that large orders do not cause a timeout."""
    chunk: list[bytes] = []
    for document in documents:
        if chunk and sum(map(len, chunk)) + len(document) > BATCH_BYTES:
            yield chunk
            chunk = []
        chunk.append(document)
    if chunk:
        yield chunk


def _validate(order: Document) -> bytes | Refused:
    """Return the order as JSON, or its validation errors."""
    try:
        document = to_json(order)
        parse_order(document)
    except Refusal as refusal:
        return Refused(order_id=refusal.order_id, errors=refusal.errors)
    return document
