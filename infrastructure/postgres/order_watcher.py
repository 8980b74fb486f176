"""Tells the clients that wait for an order when it has changed.

One thread polls for all waiters of a process, with one query. A waiter therefore needs no thread or connection of its
own, and its order is read again only after a change. A customer should not wait for that poll, so a worker also sends a
notification when a checkout's payment has a result. The poll finds all other changes, and makes up for a notification
that is lost, or that a process behind a pooler or with limited connections does not listen for.
"""

import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from typing import NamedTuple

from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.channel_listener import ChannelListener
from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

log = get_logger()

POLL_INTERVAL_S = 0.2
FIRST_POLL_INTERVAL_S = 0.04  # during a waiter's first `POLL_INTERVAL_S`, because one change often follows another
IDLE_S = 60.0  # without a waiter for this long, the thread and the listener's connection end
_CHANNEL = "orderwright_waiters"
_SQL = load("order_watcher")


def notify_waiters(database: Database, order_ids: Sequence[str]) -> None:
    """Call this after the commit, for the reason that `AppendNotifier` gives."""
    with suppress(StoreUnavailable):
        database.execute(_SQL["notify"], {"channel": _CHANNEL, "orders": list(order_ids)})


class _Waiter(NamedTuple):
    order_id: str
    after: int
    since: float


class OrderWatcher:
    """Thread-safe. Without `listen_dsn`, it only polls."""

    def __init__(self, database: Database, *, listen_dsn: str | None) -> None:
        self._database = database
        self._listen_dsn = listen_dsn
        self._waiters: dict[Future[None], _Waiter] = {}
        self._lock = threading.Lock()
        self._thread: OwnThread | None = None
        self._has_news = threading.Event()
        self._is_closed = False

    def watch(self, order_id: str, *, after: int) -> Future[None]:
        """Return a future that completes when the order has an event beyond the position `after`.

        It also completes if the watcher cannot tell, as during an outage. Cancel it to stop waiting.
        """
        change: Future[None] = Future()
        self._waiters[change] = _Waiter(order_id, after, time.monotonic())
        change.add_done_callback(self._waiters.pop)
        self._has_news.set()
        if not self._ensure_thread():
            _complete([change])
        return change

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            thread = self._thread
        self._has_news.set()
        _complete(self._waiters.copy())
        if thread:
            thread.join(POLL_INTERVAL_S)

    def _ensure_thread(self) -> bool:
        with self._lock:
            if self._thread is None and not self._is_closed:
                thread = OwnThread(target=self._run, name="order-watcher", daemon=True)
                with suppress(RuntimeError):  # Python 3.12 starts no threads in an `atexit` handler
                    thread.start()
                    self._thread = thread
            return self._thread is not None and not self._is_closed

    def _run(self) -> None:
        listener = None
        if self._listen_dsn:
            listener = ChannelListener(self._listen_dsn, _CHANNEL, on_payloads=self._on_notified)
            listener.start()
        polled_at = 0.0
        while self._await_waiters():
            self._has_news.clear()
            now, waiters = time.monotonic(), self._waiters.copy()
            recent = {change: waiter for change, waiter in waiters.items() if waiter.since > now - POLL_INTERVAL_S}
            if now - polled_at >= POLL_INTERVAL_S:
                polled_at = now
                self._poll(waiters)
            else:
                self._poll(recent)
            self._has_news.wait(FIRST_POLL_INTERVAL_S if recent else polled_at + POLL_INTERVAL_S - now)
        if listener:
            listener.close()

    def _await_waiters(self) -> bool:
        """Return whether the thread should continue. If not, the next waiter starts another."""
        while True:
            has_timed_out = not (self._is_closed or self._waiters or self._has_news.wait(IDLE_S))
            with self._lock:
                if self._is_closed or (has_timed_out and not self._waiters):
                    self._thread = None
                    return False
                if self._waiters:
                    return True
                self._has_news.clear()

    def _poll(self, waiters: Mapping[Future[None], _Waiter]) -> None:
        if not waiters:
            return
        order_ids = list({waiter.order_id for waiter in waiters.values()})
        try:
            positions = dict(self._database.rows(_SQL["positions"], {"orders": order_ids}))
        except Exception as error:  # noqa: BLE001 - the waiters read their orders, and so get the error themselves
            log.debug("cannot poll the awaited orders", reason=type(error).__name__)
            _complete(waiters)
        else:
            _complete(change for change, waiter in waiters.items() if positions[waiter.order_id] > waiter.after)

    def _on_notified(self, order_ids: Sequence[str]) -> None:
        named = set(order_ids)
        _complete(change for change, waiter in self._waiters.copy().items() if waiter.order_id in named)


def _complete(changes: Iterable[Future[None]]) -> None:
    for change in changes:
        with suppress(InvalidStateError):  # another thread has cancelled or completed it
            change.set_result(None)
