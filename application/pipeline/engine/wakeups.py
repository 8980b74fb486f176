"""Notify workers through the message broker that new jobs have been committed to the database.

Notifications are best-effort. If a notification is lost, the `orderwright relay` process notifies the workers later.

Workers and the HTTP API publish from a background thread, so that an unresponsive broker cannot block them, and so that
many orders share a message under load. If that thread's buffer is full, they drop new notifications. Commands and the
Python client publish before they return, because their process may exit at any time. Only under sustained load does the
intake delay its notifications, to send them in batches.
"""

import os
import threading
from collections import deque
from collections.abc import Callable, Container, Iterable
from contextlib import suppress
from time import monotonic

from orderwright.application.support.concurrency.pace import Pace
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.domain.errors import BrokerUnavailable

log = get_logger()

SendWakeUps = Callable[[Iterable[tuple[str, str]]], None]

COOLDOWN_S = 5.0
BUFFER_SIZE = 10_000
UNPACED_WAKE_UPS_PER_S = 20
SEND_INTERVAL_S = 0.1


def best_effort(send: SendWakeUps, clock: Callable[[], float] = monotonic) -> SendWakeUps:
    """Wrap a sender of (step, order ID) pairs so that broker errors are logged instead of raised.

    After a failure, skip sending for `COOLDOWN_S` so that repeated timeouts do not delay processing.
    """
    cooldown_until = float("-inf")

    def send_or_log(pairs: Iterable[tuple[str, str]]) -> None:
        nonlocal cooldown_until
        wake_ups = list(pairs)
        if not wake_ups or clock() < cooldown_until:
            return
        try:
            send(wake_ups)
        except BrokerUnavailable as error:
            cooldown_until = clock() + COOLDOWN_S
            log.warning("could not send wake-ups; the relay will retry", reason=error.reason, wake_ups=len(wake_ups))

    return send_or_log


def skip_paused(send: SendWakeUps, paused_steps: Callable[[], Container[str]]) -> SendWakeUps:
    """Wrap a sender so that it skips paused steps. The relay wakes their jobs when the pause ends."""

    def send_unpaused(pairs: Iterable[tuple[str, str]]) -> None:
        paused = paused_steps()
        send([pair for pair in pairs if pair[0] not in paused])

    return send_unpaused


class PacedSender:
    """Send wake-ups before returning, but under sustained load in one batch per `SEND_INTERVAL_S`. Thread-safe.

    Unlike `WakeUpSender`, it suits a program that closes nothing. Each batch has a timer thread, for which Python waits
    at exit, even in a `multiprocessing` child that runs no `atexit` handlers. After `os._exit` or a kill, the workers'
    next sweep finds the orders of the last batch (`Claims.sweep_interval_s`).
    """

    def __init__(self, send: SendWakeUps) -> None:
        self._send = send
        self._pace = Pace(items_per_s=UNPACED_WAKE_UPS_PER_S, interval_s=SEND_INTERVAL_S)
        self._buffer: list[tuple[str, str]] = []
        self._lock = threading.Lock()
        self._flushing = threading.Lock()
        self._pid = os.getpid()

    def __call__(self, pairs: Iterable[tuple[str, str]]) -> None:
        if not (wake_ups := list(pairs)):
            return
        with self._lock, suppress(RuntimeError):  # Python 3.12 starts no threads during shutdown
            is_busy = self._pace.pause_s() > 0
            self._pace.record(len(wake_ups))
            if is_busy and _can_delay():
                if not self._buffer:
                    timer = threading.Timer(SEND_INTERVAL_S, self.flush)
                    timer.daemon = False
                    timer.start()
                self._buffer.extend(wake_ups)
                return
        self._send(wake_ups)

    def flush(self) -> None:
        """Wait for a batch in progress, and send the buffered wake-ups."""
        if os.getpid() != self._pid:  # under gevent, a forked child inherits the timer
            return
        with self._flushing:
            with self._lock:
                wake_ups, self._buffer = self._buffer, []
            try:
                self._send(wake_ups)
            except Exception as error:  # noqa: BLE001 - the orders are already committed
                log.warning("could not send wake-ups; the relay will retry", reason=str(error), throttle=True)


class WakeUpSender:
    """Send buffered wake-ups in batches from a background thread.

    If `send` raises an error, the thread drops that batch and passes the error to the `fail` callback.
    """

    def __init__(self, send: SendWakeUps, *, capacity: int = BUFFER_SIZE) -> None:
        self._send = send
        self._capacity = capacity
        self._buffer: deque[tuple[str, str]] = deque()
        self._changed = threading.Condition()
        self._stopping = threading.Event()
        self._fail: Callable[[BaseException], None] = lambda _error: None
        self._thread = OwnThread(target=self._run, name="announcing", daemon=True)

    def __call__(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Buffer wake-ups. Never blocks or raises."""
        if not (wake_ups := list(pairs)):
            return
        with self._changed:
            buffered = wake_ups[: self._capacity - len(self._buffer)]
            self._buffer.extend(buffered)
            self._changed.notify()
        if len(buffered) < len(wake_ups):
            log.warning("wake-up buffer is full; the relay will send the rest", wake_ups=len(wake_ups) - len(buffered))

    def start(self, fail: Callable[[BaseException], None]) -> None:
        self._fail = fail
        self._thread.start()

    def stop(self, timeout_s: float) -> bool:
        """Flush the buffer and stop. Return whether that finished within the timeout."""
        with self._changed:
            self._stopping.set()
            self._changed.notify()
        if self._thread.ident is not None:
            self._thread.join(timeout_s)
        return not self._thread.is_alive()

    def _run(self) -> None:
        pace = Pace(items_per_s=UNPACED_WAKE_UPS_PER_S, interval_s=SEND_INTERVAL_S)
        while pairs := self._drain():
            pace.record(len(pairs))
            try:
                self._send(pairs)
            except BaseException as error:  # noqa: BLE001 - the owner decides whether to shut down
                self._fail(error)
            self._stopping.wait(pace.pause_s())

    def _drain(self) -> list[tuple[str, str]]:
        """Wait for wake-ups and return all of them. Return an empty list once stopped."""
        with self._changed:
            self._changed.wait_for(lambda: self._buffer or self._stopping.is_set())
            pairs = list(self._buffer)
            self._buffer.clear()
        return pairs


def _can_delay() -> bool:
    """A process pool kills its daemonic children without waiting, and new timers must not prolong a program's exit."""
    from multiprocessing import current_process

    return not current_process().daemon and threading.main_thread().is_alive()
