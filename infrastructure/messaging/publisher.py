"""Publish message batches and wait for the broker to confirm them."""

import threading
from collections.abc import Callable, Sequence
from typing import Self, TypeVar

from orderwright.application.pipeline.ports.messaging import BrokerFault, Outbound
from orderwright.application.support.diagnostics.failpoints import passing, reach
from orderwright.domain.errors import BrokerUnavailable, Misconfigured, Poison, StoreUnavailable
from orderwright.infrastructure.messaging.connection import TIMEOUTS, BrokerConnection
from orderwright.infrastructure.messaging.queue_guard import QueueGuard
from orderwright.infrastructure.messaging.settings import checked_queues
from orderwright.infrastructure.messaging.signing import Keyring

T = TypeVar("T")


class KombuPublisher:
    """A thread-safe publisher with one connection, opened on first use and reopened after errors.

    An error on an open connection usually means that the broker restarted, so the batch is retried once on a new
    connection. Timeouts are not retried, because the caller has already waited for the full limit. Threads that waited
    for the connection while it failed get the same error, so that their timeouts do not add up.
    """

    def __init__(
        self,
        new_connection: Callable[[], BrokerConnection],
        *,
        keyring: Keyring | None = None,
        guard: QueueGuard | None = None,
    ) -> None:
        self._guard = guard
        self._new_connection = new_connection
        self._keyring = keyring
        self._connection: BrokerConnection | None = None
        self._lock = threading.Lock()
        self._last_fault: BrokerFault | None = None

    def publish(self, messages: Sequence[Outbound]) -> None:
        if messages:
            checked_queues({message.queue for message in messages})
            if self._guard:
                self.with_connection(self._guard.before_publish)
            outgoing = self._signed(passing("before_publish", messages))
            self.with_connection(lambda connection: connection.send(outgoing))
            reach("after_publish")

    def reply(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        if not messages:
            return []
        outgoing = self._signed(passing("before_publish", messages))
        undelivered = self.with_connection(lambda connection: connection.send_replies(outgoing))
        reach("after_publish")
        return undelivered

    def _signed(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        keyring = self._keyring
        return messages if keyring is None else [keyring.sign(message) for message in messages]

    def declare(self, queues: Sequence[str]) -> None:
        names = checked_queues(queues)
        self.with_connection(lambda connection: connection.declare(names))

    def depth(self, queue: str) -> int | None:
        checked_queues([queue])
        return self.with_connection(lambda connection: connection.depth(queue))

    def drop(self, queue: str) -> None:
        checked_queues([queue])
        self.with_connection(lambda connection: connection.drop(queue))

    def delete_abandoned_queues(self) -> int:
        return self.with_connection(lambda connection: connection.drop_abandoned_queues())

    def close(self) -> None:
        with self._lock:
            connection, self._connection = self._connection, None
            if connection is not None:
                connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def with_connection(self, operation: Callable[[BrokerConnection], T]) -> T:
        """Run an operation that is safe to repeat on the open connection. Raises `BrokerUnavailable`."""
        known_fault = self._last_fault
        with self._lock:
            fault = self._last_fault
            if fault is not None and fault is not known_fault:
                raise BrokerFault(fault.reason, fix=fault.fix)
            return self._attempt(operation, may_retry=True)

    def _attempt(self, operation: Callable[[BrokerConnection], T], *, may_retry: bool) -> T:
        connection = self._connection or self._new_connection()
        try:
            if self._connection is None:
                connection.open()
                self._connection = connection
            connection.require_unblocked()
            return operation(connection)
        except (Misconfigured, Poison, BrokerUnavailable, StoreUnavailable):
            raise
        except Exception as error:
            was_open = self._connection is not None
            self._connection = None
            fault = connection.explain(error)
            connection.mark_node_failed()
            connection.collect()
            timed_out = isinstance(error, TIMEOUTS)
            if timed_out or not (may_retry and was_open):
                self._last_fault = fault
                raise fault from error
        return self._attempt(operation, may_retry=False)
