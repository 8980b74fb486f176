"""Base classes for the PostgreSQL message transport and the in-memory message transport.

When a consumer polls an empty queue, these classes return immediately. The kombu library's default is to sleep.
"""

import socket
from queue import Empty

from kombu.transport import virtual

from orderwright.infrastructure.messaging.connection import BrokerConnection
from orderwright.infrastructure.messaging.type_aliases import Untyped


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
