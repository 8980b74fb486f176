"""`pgmq://`: the queues are tables in the same Postgres, so one machine needs no other service."""

import re
from collections.abc import Sequence
from time import monotonic

import psycopg
from kombu.message import Message

from orderwright.application.ports.messaging import Outbound
from orderwright.domain.errors import BrokerUnavailable
from orderwright.infrastructure.messaging.pgmq_transport import Transport
from orderwright.infrastructure.messaging.untyped import Untyped
from orderwright.infrastructure.messaging.virtual_transport import PromptWire

POSSIBLE = r"[A-Za-z0-9_]{1,47}"
"""What PGMQ takes as the name of a queue; it fails on others."""


class PgmqConnection(PromptWire):
    transport_class = Transport
    _keep_at = 0.0

    @property
    def url(self) -> str:
        return "pgmq://"  # the transport takes the DSN from the settings, whole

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
        if re.fullmatch(POSSIBLE, queue) is None:
            return None
        try:
            return int(self.channel._size(queue))  # noqa: SLF001 - kombu's name for it
        except (psycopg.errors.UndefinedTable, psycopg.errors.InvalidSchemaName):
            return None

    def drop_one(self, queue: str) -> None:
        self.channel.drop(queue)

    def tidy(self) -> int:
        return int(self.channel.tidy(self.settings.replies_expire_s))

    def transmit(self, messages: Sequence[Outbound]) -> Sequence[Outbound]:
        for message in messages:
            self.put(message)
        try:
            self.channel.flush()
        except psycopg.errors.UndefinedTable:  # of one queue, but the whole batch was rolled back
            return messages
        return []

    def acknowledge(self, messages: Sequence[Message]) -> None:
        self.channel.acknowledge(messages)

    def deliveries(self, message: Message) -> int:
        return int(message.delivery_info["read_ct"])

    def beat(self) -> None:
        """Renew the hold on what is in hand long before it runs out."""
        if self.consuming and monotonic() >= self._keep_at:
            self._keep_at = monotonic() + self.settings.visibility_timeout_s / 3
            self.channel.keep_all()

    def fileno(self) -> int:
        return int(self.transport.link.fileno())

    def on_readable(self) -> None:
        self.transport.link.collect_notifies(from_socket=True)

    def close(self) -> None:
        try:
            if self.consuming and self.channel is not None:
                self.channel.give_back_all()
        except psycopg.Error:  # they come again after the visibility timeout
            pass
        finally:
            self.collect()

    def cut(self) -> None:
        transport = self.transport
        if transport is not None:
            transport.link.cut()
