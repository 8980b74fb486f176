"""Receives the notifications of one PostgreSQL channel, on a dedicated thread and connection."""

import threading
from collections.abc import Callable, Sequence

from psycopg import sql

from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.database import Connection, connect, is_pooled, translate_errors, with_timeout
from orderwright.infrastructure.postgres_failover import is_stale_primary
from orderwright.infrastructure.sockets.self_pipe import Waker

log = get_logger()

FAILOVER_CHECK_INTERVAL_S = 30.0  # how often to check for an unnoticed failover
_CALL_TIMEOUT_S = 5.0


class ChannelListener:
    """Reconnects until it is closed. It receives nothing if `dsn` leads to a pooler, so its user must also poll.

    `on_payloads` gets an empty list after each connect, because a notification may have been missed before that.
    """

    def __init__(
        self,
        dsn: str,
        channel: str,
        *,
        on_payloads: Callable[[Sequence[str]], None],
        on_disconnect: Callable[[], None] = lambda: None,
    ) -> None:
        self._dsn = dsn
        self._channel = channel
        self._on_payloads = on_payloads
        self._on_disconnect = on_disconnect
        self._starting = threading.Lock()
        self._waker = Waker()
        self._stopping = threading.Event()
        self._thread = OwnThread(target=self._listen, name=channel.removeprefix("orderwright_"), daemon=True)

    def start(self) -> None:
        """Start the thread, unless an earlier call did."""
        with self._starting:
            if self._thread.ident is None:
                self._thread.start()

    def close(self) -> None:
        self._stopping.set()
        if self._thread.is_alive():
            self._waker.wake()
            self._thread.join(_CALL_TIMEOUT_S)
        if not self._thread.is_alive():
            self._waker.close()

    def _listen(self) -> None:
        backoff = Backoff()
        application = self._channel.replace("_", " ")
        while not self._stopping.is_set():
            try:
                with translate_errors(), connect(self._dsn, application=application) as connection:
                    if is_pooled(connection):
                        return
                    self._receive(connection)
            except StoreUnavailable as error:
                log.debug("cannot listen for notifications", name=self._channel, reason=error.reason)
            except Exception:  # safe to continue: the caller polls while the listener is disconnected
                log.exception("cannot listen for notifications", name=self._channel)
            self._on_disconnect()
            self._stopping.wait(backoff.next_delay())

    def _receive(self, connection: Connection) -> None:
        with with_timeout(connection, _CALL_TIMEOUT_S):
            connection.execute(sql.SQL("LISTEN {}").format(sql.Identifier(self._channel)))
        self._on_payloads([])
        while not self._stopping.is_set() and not is_stale_primary(connection):
            if payloads := wait_for_notifications(connection, self._waker, FAILOVER_CHECK_INTERVAL_S):
                self._on_payloads(payloads)


def wait_for_notifications(connection: Connection, waker: Waker, seconds: float) -> list[str]:
    """Wait for a notification, the waker or the timeout. Return the payloads that have arrived."""
    if payloads := _payloads(connection):
        return payloads
    waker.sleep(seconds, connection.fileno())
    return _payloads(connection)


def _payloads(connection: Connection) -> list[str]:
    """Check for notifications without blocking. psycopg's blocking wait would poll ten times a second."""
    with with_timeout(connection, _CALL_TIMEOUT_S):
        return [notification.payload for notification in connection.notifies(timeout=0)]
