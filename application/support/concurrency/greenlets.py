"""A cooperative greenlet scheduler that runs many network calls concurrently in one thread.

This module provides functions that wait, for example for a socket. Inside one of the scheduler's greenlets, these
functions let other greenlets run. In an ordinary thread, they block. The same network client code therefore works with
or without the scheduler.

Greenlets are cheaper than threads. With one thread per network call, each call would cost two context switches and
compete for the GIL. A greenlet switch costs about a microsecond (https://greenlet.readthedocs.io).

A running greenlet blocks all other greenlets until it next waits, so it must not do slow work. A greenlet must not hold
a lock while it waits.

In a one-time measurement, a call took 125 microseconds of CPU time with threads and 75 with greenlets. Two workers with
64 concurrent calls per service completed a quarter fewer orders with threads at 0 ms latency, and a tenth fewer at
50 ms.
"""

import select
import socket
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from contextvars import copy_context
from typing import TypeVar, cast

from greenlet import getcurrent, greenlet

from orderwright.application.support.concurrency.threads import OwnThread

T = TypeVar("T")

READABLE, WRITABLE = select.POLLIN, select.POLLOUT
"""Event masks, valid for both `poll` and `epoll`."""

_READY, _TIMED_OUT = True, False
_TIMEOUT_CHECK_S = 0.05  # maximum delay in detecting a timeout


def wait_until_ready(sock: socket.socket, event: int, until: float) -> bool:
    """Wait for a socket event. Return False if the monotonic deadline `until` passes first."""
    task = getcurrent()
    if isinstance(task, _Task) and task.wait(sock.fileno(), event, until):
        return True
    poller = select.poll()  # Also recheck after a greenlet timeout: the scheduler thread may have been delayed.
    poller.register(sock, event)
    return bool(poller.poll(max(0.0, until - time.monotonic()) * 1000))


def run_blocking(work: Callable[[], T]) -> T:
    """Run a blocking function in a helper thread and return its result. Outside a greenlet, call it directly."""
    task = getcurrent()
    return task.run_blocking(work) if isinstance(task, _Task) else work()


class GreenletScheduler:
    """A thread that runs greenlets. `fail` is called with any exception that terminates the thread."""

    def __init__(self, fail: Callable[[BaseException], None]) -> None:
        self.sockets = _Poller()
        self._fail = fail
        self._callbacks: deque[Callable[[], object]] = deque()
        self._wake_reader, self._wake_writer = socket.socketpair()
        self._asleep = False
        self._closed = False
        self._unfinished = 0
        self._idle: list[greenlet] = []
        self._busy_since = float("inf")
        self._next_timeout_check = 0.0
        OwnThread(target=self._run, name="greenlet-scheduler", daemon=True).start()

    def start(self, work: Callable[[], None]) -> None:
        """Schedule `work` in a greenlet. It must handle its own exceptions. Thread-safe."""
        self.call_soon(lambda: (self._idle.pop() if self._idle else _Task(self._run_tasks, self)).switch(work))

    def call_soon(self, action: Callable[[], object]) -> None:
        """Schedule a callback on the scheduler thread. Thread-safe."""
        self._callbacks.append(action)
        if self._asleep:
            self._asleep = False
            with suppress(OSError):  # the scheduler has just exited
                self._wake_writer.send(b"!")

    def busy_s(self) -> float:
        """Return the seconds for which the thread has been running without polling its sockets."""
        return max(0.0, time.monotonic() - self._busy_since)

    def close(self) -> None:
        """Stop the thread after the last greenlet finishes."""
        self._closed = True
        self.call_soon(lambda: None)

    def _run_tasks(self, work: Callable[[], None] | None) -> None:
        """Run work until given None. Reusing a greenlet takes 3 µs; creating one takes 20 µs."""
        task = cast("_Task", getcurrent())
        while work is not None:
            self._unfinished += 1
            try:
                work()
            finally:
                self._unfinished -= 1
            self._idle.append(task)
            work = task.main_greenlet.switch()

    def _run(self) -> None:
        try:
            self.sockets.register(self._wake_reader.fileno(), READABLE)
            self._busy_since = time.monotonic()
            while self._run_callbacks():
                self._resume(self._poll_sockets())
            while self._idle:
                self._idle.pop().switch(None)
        except BaseException as error:  # noqa: BLE001 - otherwise all pending calls would hang silently
            self._fail(error)
        finally:
            self._busy_since = float("inf")
            self._wake_reader.close()
            self._wake_writer.close()

    def _run_callbacks(self) -> bool:
        """Run queued callbacks and return whether to keep running. Callbacks they add run after the next poll."""
        for _ in range(len(self._callbacks)):
            self._callbacks.popleft()()
        return bool(self._callbacks) or self._unfinished > 0 or not self._closed

    def _poll_sockets(self) -> list[tuple[int, int]]:
        """Wait for socket events. `_asleep` is set before checking for callbacks, so no wake-up is missed."""
        self._busy_since = float("inf")
        self._asleep = True
        ready = self.sockets.poll(0.0 if self._callbacks else _TIMEOUT_CHECK_S if self.sockets.waiting else None)
        self._asleep = False
        self._busy_since = time.monotonic()
        return ready

    def _resume(self, ready: list[tuple[int, int]]) -> None:
        """Resume greenlets whose sockets are ready, then those that have timed out."""
        now, waiting, wake_fd = self._busy_since, self.sockets.waiting, self._wake_reader.fileno()
        for fd, _ in ready:
            if fd == wake_fd:
                self._wake_reader.recv(4096)
            else:
                waiting[fd].switch(_READY)
        if now >= self._next_timeout_check:
            self._next_timeout_check = now + _TIMEOUT_CHECK_S
            for task in [task for task in waiting.values() if task.until <= now]:
                task.switch(_TIMED_OUT)


class _Task(greenlet):
    """A greenlet that switches back to the scheduler's main greenlet while it waits."""

    def __init__(self, run: Callable[[Callable[[], None]], None], scheduler: GreenletScheduler) -> None:
        super().__init__(run)
        self._scheduler = scheduler
        self.main_greenlet = getcurrent()
        self.until = float("inf")

    def wait(self, fd: int, event: int, until: float) -> bool:
        sockets = self._scheduler.sockets
        self.until = until
        sockets.register(fd, event)
        sockets.waiting[fd] = self
        is_ready: bool = self.main_greenlet.switch()
        del sockets.waiting[fd]
        sockets.unregister(fd)
        return is_ready

    def run_blocking(self, work: Callable[[], T]) -> T:
        result: Future[T] = Future()

        def run() -> None:
            try:
                result.set_result(work())
            except BaseException as error:  # noqa: BLE001 - re-raised in the greenlet
                result.set_exception(error)
            self._scheduler.call_soon(self.switch)

        OwnThread(target=copy_context().run, args=[run], name="blocking-call", daemon=True).start()
        self.main_greenlet.switch()
        return result.result()


class _Poller:
    """Waiting greenlets by file descriptor. Uses `epoll` (constant cost) if available, otherwise `poll`."""

    def __init__(self) -> None:
        self.waiting: dict[int, _Task] = {}
        poller = select.epoll() if hasattr(select, "epoll") else select.poll()
        self.register, self.unregister = poller.register, poller.unregister
        self._poll, self._units_per_second = poller.poll, 1 if hasattr(select, "epoll") else 1000

    def poll(self, timeout_s: float | None) -> list[tuple[int, int]]:
        return self._poll(None if timeout_s is None else timeout_s * self._units_per_second)
