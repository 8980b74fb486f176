"""Connect to PGMQ, a message queue that is stored in PostgreSQL tables and needs no separate broker."""

import re
from collections.abc import Sequence
from time import monotonic

import psycopg
from kombu.message import Message

from orderwright.application.ports.messaging import Outbound
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.nonblocking_transport import VirtualConnection
from orderwright.infrastructure.messaging.pgmq_transport import Transport
from orderwright.infrastructure.messaging.type_aliases import Untyped

VALID_QUEUE_NAME = r"[A-Za-z0-9_]{1,47}"
"""PGMQ raises an error for any other queue name."""


class PgmqConnection(VirtualConnection):
    transport_class = Transport
    _next_extension = 0.0

    @property
    def url(self) -> str:
        return "pgmq://"  # the transport reads the full DSN from the settings

    def options(self) -> dict[str, Untyped]:
        return {
            "settings": self.settings,
            "consuming": self.consuming,
            "visibility_timeout": self.settings.visibility_timeout_s,
        }

    def declare_one(self, queue: str) -> None:
        try:
            super().declare_one(queue)
        except (psycopg.errors.InvalidSchemaName, psycopg.errors.UndefinedFunction):
            raise BrokerUnavailable("PGMQ is not installed in this database: run `orderwright migrate`") from None

    def depth(self, queue: str) -> int | None:
        if re.fullmatch(VALID_QUEUE_NAME, queue) is None:
            return None
        try:
            return int(self.channel._size(queue))  # noqa: SLF001 - kombu's name for it
        except (psycopg.errors.UndefinedTable, psycopg.errors.InvalidSchemaName):
            return None

    def drop_one(self, queue: str) -> None:
        self.channel.drop(queue)

    def drop_abandoned_queues(self) -> int:
        return int(self.channel.drop_abandoned_queues(self.settings.replies_expire_s))

    def transmit(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        for message in messages:
            self.put(message)
        try:
            self.channel.flush()
        except psycopg.errors.UndefinedTable:  # one queue is missing, but the whole batch was rolled back
            return messages
        return []

    def acknowledge(self, messages: Sequence[Message]) -> None:
        self.channel.acknowledge(messages)

    def deliveries(self, message: Message) -> int:
        return int(message.delivery_info["read_ct"])

    def heartbeat(self) -> None:
        """Extend the visibility timeout of unacknowledged messages well before it expires."""
        if self.consuming and monotonic() >= self._next_extension:
            self._next_extension = monotonic() + self.settings.visibility_timeout_s / 3
            self.channel.extend_visibility()

    def fileno(self) -> int:
        return int(self.transport.link.fileno())

    def on_readable(self) -> None:
        self.transport.link.collect_notifies(from_socket=True)

    def close(self) -> None:
        try:
            if self.consuming and self.channel is not None:
                self.channel.requeue_all()
        except psycopg.Error:  # the messages are redelivered after the visibility timeout
            pass
        finally:
            self.collect()

    def interrupt(self) -> None:
        transport = self.transport
        if transport is not None:
            transport.link.interrupt()
