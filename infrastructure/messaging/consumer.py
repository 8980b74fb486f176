"""A message consumer that runs in a background thread and reconnects after errors.

This consumer replaces the kombu library's `ConsumerMixin`. That class drops messages that it cannot decode, and it
cannot be stopped during a broker outage.
"""

import logging
import threading
from collections.abc import Callable, Iterable, Sequence
from time import monotonic

from orderwright.application.concurrency.backoff import Backoff
from orderwright.application.diagnostics.failpoints import reach
from orderwright.application.ports.messaging import Inbound
from orderwright.infrastructure.messaging.connection import BrokerConnection
from orderwright.infrastructure.messaging.consumer_session import Handlers, Session
from orderwright.infrastructure.messaging.hardening import Check
from orderwright.infrastructure.messaging.settings import checked_queues
from orderwright.infrastructure.sockets.self_pipe import Waker

log = logging.getLogger(__name__)

GRACE_PERIOD_S = 1.0


class KombuConsumer:
    """A consumer thread that owns its connection and reconnects with exponential backoff."""

    def __init__(
        self,
        new_connection: Callable[[], BrokerConnection],
        *,
        queues: Sequence[str],
        prefetch: int,
        on_unreadable: Callable[[Inbound, str], None],
        check: Check,
    ) -> None:
        self._new_connection = new_connection
        self._queues = checked_queues(queues)
        self._prefetch = prefetch
        self._on_unreadable = on_unreadable
        self._check = check
        self._stopping = threading.Event()
        self._waker = Waker()
        self._connection: BrokerConnection | None = None
        self._thread: threading.Thread | None = None
        self._paused: frozenset[str] = frozenset()
        self.connected = False
        self.last_loop_at = monotonic()

    def pause(self, queues: Iterable[str]) -> None:
        self._paused |= set(queues)
        self._waker.wake()

    def resume(self, queues: Iterable[str]) -> None:
        self._paused -= set(queues)
        self._waker.wake()

    def start(self, on_message: Callable[[Inbound], None]) -> None:
        if self._thread is not None:
            raise RuntimeError("a consumer can only be started once; create a new one")
        handlers = Handlers(on_message=on_message, on_unreadable=self._on_unreadable, check=self._check)
        name = f"consumer-{self._queues[0]}" if self._queues else "consumer"
        self._thread = threading.Thread(target=self._run, args=(handlers,), name=name, daemon=True)
        self._thread.start()

    def stop(self, timeout_s: float) -> bool:
        self._stopping.set()
        self._waker.wake()
        thread = self._thread
        if thread is None:
            return True
        deadline = monotonic() + timeout_s
        thread.join(min(GRACE_PERIOD_S, timeout_s))
        if thread.is_alive() and self._connection is not None:
            self._connection.interrupt()
        thread.join(max(0.0, deadline - monotonic()))
        return not thread.is_alive()

    def _run(self, handlers: Handlers) -> None:
        backoff = Backoff()
        try:
            while not self._stopping.is_set():
                self.last_loop_at = monotonic()
                if self._run_session(handlers):
                    backoff.reset()
                self._stopping.wait(backoff.next_delay())
        finally:
            self._waker.close()

    def _run_session(self, handlers: Handlers) -> bool:
        """Run one session until it stops or fails. Return whether it received any messages."""
        self._connection = connection = self._new_connection()
        session = Session(connection, self._waker, handlers)
        try:
            self._serve(session)
        except Exception as error:  # noqa: BLE001 - reconnect after any error
            # A stored log record must not hold the exception, whose traceback keeps the connection's buffers alive.
            log.warning("connection to the broker failed: %s: %s", type(error).__name__, str(error))
            connection.mark_node_failed()
            session.collect()
        finally:
            self.connected = False
        return session.delivered > 0

    def _serve(self, session: Session) -> None:
        session.open(self._queues, prefetch=self._prefetch)
        self.connected = True
        while not self._stopping.is_set():
            reach("consuming")
            self.last_loop_at = monotonic()
            session.run_once(paused=self._paused)
        session.close()
