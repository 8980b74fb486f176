"""The bell: whoever appends events rings it, so that relays and projectors can sleep while nothing happens.

NOTIFY takes a lock of the whole server until its transaction has ended, the flush to disk included, so busy appenders would wait for each
other. Therefore it is rung after the commit, in a transaction without anything to flush, and by each process seldom (`RING_EVERY_S`).
What is appended between two rings is found all the same: whoever heard the first one stays awake for longer than that.

A ring may be lost, with its connection or its ringer. So nobody sleeps for long, and nobody at all behind a pooler, where it is not heard.
"""

import threading
import time
from collections.abc import Callable

import psycopg
import structlog

from orderwright.application.support.backoff import Backoff
from orderwright.application.support.waker import Waker
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.database import Connection, connect, is_pooled, translated, watched
from orderwright.infrastructure.primary import is_passed_over

log = structlog.get_logger()

RING_EVERY_S = 0.5
AWAKE_S = 1.5
LOOK_S = 30.0  # for a server that has been passed over in silence
_CALL_S = 5.0


class AppendNotifier:
    """The bell's rope, for all threads of a process."""

    def __init__(self) -> None:
        self._rung_at = float("-inf")

    def ring(self, connection: Connection) -> None:
        """To be called after each commit. Never raises: what is committed is committed."""
        now = time.monotonic()
        if now - self._rung_at < RING_EVERY_S:
            return
        self._rung_at = now
        try:
            connection.execute("NOTIFY orderwright_bell")
        except psycopg.Error:
            self._rung_at = float("-inf")


class PostgresAppendListener:
    """`application.ports.append_listener.AppendListener`, heard in a thread and on a connection of its own. `dsn` leads past a pooler where there is a way."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn
        self._heard: Callable[[], None] = lambda: None
        self._heard_at = float("inf")
        self._waker = Waker()
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._listen, name="bell", daemon=True)

    def listen(self, heard: Callable[[], None]) -> None:
        """Call this at each ring that ends the quiet from now on, and when there will be none for a while."""
        self._heard = heard
        self._thread.start()

    def is_quiet(self) -> bool:
        """A ring would be heard, and what was appended soon after the last one has been there to be found for a while."""
        return time.monotonic() - self._heard_at > AWAKE_S

    def close(self) -> None:
        """Hear nothing more."""
        self._stopping.set()
        if self._thread.is_alive():
            self._waker.wake()
            self._thread.join(_CALL_S)
        if not self._thread.is_alive():
            self._waker.close()

    def _listen(self) -> None:
        backoff = Backoff()
        while not self._stopping.is_set():
            try:
                with translated(), connect(self._dsn, application="orderwright bell") as connection:
                    if is_pooled(connection):
                        return
                    self._hear(connection)
            except StoreUnavailable as error:
                log.debug("the bell cannot be heard", reason=error.reason)
            except Exception:  # whatever it was, the role looks often as long as it hears nothing
                log.exception("the bell cannot be heard")
            self._heard_at = float("inf")
            self._heard()
            self._stopping.wait(backoff.next_pause())

    def _hear(self, connection: Connection) -> None:
        with watched(connection, _CALL_S):
            connection.execute("LISTEN orderwright_bell")
        self._heard_at = time.monotonic()  # as if: what was rung before was not heard
        while not self._stopping.is_set() and not is_passed_over(connection):
            if await_word(connection, self._waker, LOOK_S):
                was_quiet, self._heard_at = self.is_quiet(), time.monotonic()
                if was_quiet:
                    self._heard()


def await_word(connection: Connection, waker: Waker, seconds: float) -> bool:
    """Sleep until somebody notifies this connection, the waker is rung, or the time is over; tells whether it was the first."""
    if _has_word(connection):
        return True
    waker.sleep(seconds, connection.fileno())
    return _has_word(connection)


def _has_word(connection: Connection) -> bool:
    """Whether something has come, without waiting: psycopg's own wait for it looks ten times a second."""
    with watched(connection, _CALL_S):
        return bool(list(connection.notifies(timeout=0)))
