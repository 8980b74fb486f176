"""Publish message batches and wait for the broker to confirm them."""

import threading
from collections.abc import Callable, Sequence
from typing import Self, TypeVar

from orderwright.application.diagnostics.failpoints import passing, reach
from orderwright.application.ports.messaging import Outbound
from orderwright.domain.errors import BrokerUnavailable, Misconfigured, Poison
from orderwright.infrastructure.messaging.connection import BrokerConnection, BrokerTimeout
from orderwright.infrastructure.messaging.settings import checked_queues
from orderwright.infrastructure.messaging.signing import Keyring

T = TypeVar("T")


class ConnectionLost(BrokerUnavailable):
    """The connection failed. If `retryable` is set, a new connection may succeed immediately."""

    def __init__(self, reason: str, *, retryable: bool) -> None:
        self.retryable = retryable
        super().__init__(reason)


class KombuPublisher:
    """A thread-safe publisher with one connection, opened on first use and reopened after errors.

    An error on an open connection usually means that the broker restarted, so the batch is retried once on a new
    connection. Timeouts are not retried, because the caller has already waited for the full limit.
    """

    def __init__(self, new_connection: Callable[[], BrokerConnection], *, keyring: Keyring | None = None) -> None:
        self._new_connection = new_connection
        self._keyring = keyring
        self._connection: BrokerConnection | None = None
        self._lock = threading.Lock()

    def publish(self, messages: Sequence[Outbound]) -> None:
        if messages:
            checked_queues({message.queue for message in messages})
            outgoing = self._signed(passing("before_publish", messages))
            self._with_retry(lambda connection: connection.send(outgoing))
            reach("after_publish")

    def reply(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        if not messages:
            return []
        outgoing = self._signed(passing("before_publish", messages))
        undelivered = self._with_retry(lambda connection: connection.send_replies(outgoing))
        reach("after_publish")
        return undelivered

    def _signed(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        keyring = self._keyring
        return messages if keyring is None else [keyring.sign(message) for message in messages]

    def declare(self, queues: Sequence[str]) -> None:
        names = checked_queues(queues)
        self._with_retry(lambda connection: connection.declare(names))

    def depth(self, queue: str) -> int | None:
        checked_queues([queue])
        return self._with_retry(lambda connection: connection.depth(queue))

    def drop(self, queue: str) -> None:
        checked_queues([queue])
        self._with_retry(lambda connection: connection.drop(queue))

    def delete_abandoned_queues(self) -> int:
        return self._with_retry(lambda connection: connection.drop_abandoned_queues())

    def close(self) -> None:
        with self._lock:
            connection, self._connection = self._connection, None
            if connection is not None:
                connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _with_retry(self, operation: Callable[[BrokerConnection], T]) -> T:
        with self._lock:
            try:
                return self._attempt(operation)
            except ConnectionLost as error:
                if not error.retryable:
                    raise
            return self._attempt(operation)

    def _attempt(self, operation: Callable[[BrokerConnection], T]) -> T:
        was_open = False
        try:
            if self._connection is None:
                self._connection = self._new_connection()
                self._connection.open()
            was_open = True
            return operation(self._connection)
        except (Misconfigured, Poison, BrokerUnavailable):
            raise
        except Exception as error:
            connection, self._connection = self._connection, None
            if connection is not None:
                connection.mark_node_failed()
                connection.collect()
            timed_out = isinstance(error, (BrokerTimeout, TimeoutError, BlockingIOError))
            raise ConnectionLost(f"{type(error).__name__}: {error}", retryable=was_open and not timed_out) from error
