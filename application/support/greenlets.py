"""Strands: many calls made by one thread. While one of them waits for its socket, the others go on.

    strands.start(work)               begins `work` as a strand; any thread may say so
    until_ready(sock, event, until)   in a strand the others go on meanwhile; an ordinary thread just waits
    aside(work)                       for whatever waits in another way: a thread of its own does it, and the strand has its result

So one adapter serves a single caller and hundreds of them. A thread for each call would cost two changes of threads and a fight for the
interpreter every time, a strand costs about a microsecond (https://greenlet.readthedocs.io).

What a strand does between two waits keeps the others waiting: it must be quick. It must hold no lock while it waits.
"""

import select
import socket
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import Protocol, TypeVar

from greenlet import getcurrent, greenlet

T = TypeVar("T")

READABLE, WRITABLE = select.POLLIN, select.POLLOUT
"""The same numbers for `poll` and `epoll`."""

_READY, _LATE = True, False
_LOOK_S = 0.05  # how late a time-out may be noticed


class Waitable(Protocol):
    """A socket, or whatever else has a file descriptor."""

    def fileno(self) -> int: ...


def until_ready(sock: Waitable, event: int, until: float) -> bool:
    """False if it is not ready when the monotonic clock shows `until`."""
    strand = getcurrent()
    if isinstance(strand, _Strand) and strand.wait(sock.fileno(), event, until):
        return True
    waiting = select.poll()  # in a strand for the last time: it may be its thread that was late
    waiting.register(sock, event)
    return bool(waiting.poll(max(0.0, until - time.monotonic()) * 1000))


def aside(work: Callable[[], T]) -> T:
    """What `work` returns or raises. In an ordinary thread it is simply called."""
    strand = getcurrent()
    return strand.aside(work) if isinstance(strand, _Strand) else work()


class GreenletScheduler:
    """One thread and its strands. `fail` hears of an error that would have ended it."""

    def __init__(self, fail: Callable[[BaseException], None]) -> None:
        self.sockets = _Sockets()
        self._fail = fail
        self._soon: deque[Callable[[], object]] = deque()
        self._ear, self._bell = socket.socketpair()
        self._asleep = False
        self._closed = False
        self._unfinished = 0
        self._busy_since = float("inf")
        self._look_at = 0.0
        threading.Thread(target=self._run, name="strands", daemon=True).start()

    def start(self, work: Callable[[], None]) -> None:
        """Begin it soon. It has to deal with its errors."""
        self.soon(lambda: _Strand(lambda: self._do(work), self).switch())

    def soon(self, action: Callable[[], object]) -> None:
        """Have it done between two strands; safe in any thread."""
        self._soon.append(action)
        if self._asleep:
            self._asleep = False
            with suppress(OSError):  # it has just ended
                self._bell.send(b"!")

    def busy_s(self) -> float:
        """For how long no strand that waits has had its turn."""
        return max(0.0, time.monotonic() - self._busy_since)

    def close(self) -> None:
        """End the thread when the last strand has ended."""
        self._closed = True
        self.soon(lambda: None)

    def _do(self, work: Callable[[], None]) -> None:
        self._unfinished += 1
        try:
            work()
        finally:
            self._unfinished -= 1

    def _run(self) -> None:
        try:
            self.sockets.listen_to(self._ear.fileno(), READABLE)
            self._busy_since = time.monotonic()
            while self._is_needed():
                self._go_on(self._ready())
        except BaseException as error:  # noqa: BLE001 - all its calls would wait for ever, in silence
            self._fail(error)
        finally:
            self._busy_since = float("inf")
            self._ear.close()
            self._bell.close()

    def _is_needed(self) -> bool:
        """After what was to be done soon. What that brings about waits until the sockets were looked at."""
        for _ in range(len(self._soon)):
            self._soon.popleft()()
        return bool(self._soon) or self._unfinished > 0 or not self._closed

    def _ready(self) -> list[tuple[int, int]]:
        """Whoever comes when `_asleep` is set wakes us, and who came before is seen."""
        self._busy_since = float("inf")
        self._asleep = True
        ready = self.sockets.poll(0.0 if self._soon else _LOOK_S if self.sockets.waiting else None)
        self._asleep = False
        self._busy_since = time.monotonic()
        return ready

    def _go_on(self, ready: list[tuple[int, int]]) -> None:
        """What has come goes on before anything is said to be late."""
        now, waiting, ear = self._busy_since, self.sockets.waiting, self._ear.fileno()
        for fd, _ in ready:
            if fd == ear:
                self._ear.recv(4096)
            else:
                waiting[fd].switch(_READY)
        if now >= self._look_at:
            self._look_at = now + _LOOK_S
            for strand in [strand for strand in waiting.values() if strand.until <= now]:
                strand.switch(_LATE)


class _Strand(greenlet):
    """Made by the greenlet that the thread began with, to which it hands over when it waits."""

    def __init__(self, work: Callable[[], None], strands: GreenletScheduler) -> None:
        super().__init__(work)
        self._strands = strands
        self._others = getcurrent()
        self.until = float("inf")

    def wait(self, fd: int, event: int, until: float) -> bool:
        sockets = self._strands.sockets
        self.until = until
        sockets.listen_to(fd, event)
        sockets.waiting[fd] = self
        is_ready: bool = self._others.switch()
        del sockets.waiting[fd]
        sockets.forget(fd)
        return is_ready

    def aside(self, work: Callable[[], T]) -> T:
        result: Future[T] = Future()

        def do() -> None:
            try:
                result.set_result(work())
            except BaseException as error:  # noqa: BLE001 - raised in the strand
                result.set_exception(error)
            self._strands.soon(self.switch)

        threading.Thread(target=do, name="aside", daemon=True).start()
        self._others.switch()
        return result.result()


class _Sockets:
    """Who waits for which. `epoll` costs the same however many there are; where there is none, `poll` does it."""

    def __init__(self) -> None:
        self.waiting: dict[int, _Strand] = {}
        poller = select.epoll() if hasattr(select, "epoll") else select.poll()
        self.listen_to, self.forget = poller.register, poller.unregister
        self._poll, self._second = poller.poll, 1 if hasattr(select, "epoll") else 1000

    def poll(self, timeout_s: float | None) -> list[tuple[int, int]]:
        return self._poll(None if timeout_s is None else timeout_s * self._second)
