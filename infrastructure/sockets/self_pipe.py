"""A self-pipe that lets one thread wake another that is blocked in `select` or `poll`.

An idle message broker consumer waits on this pipe. Another thread wakes the consumer as soon as a message is ready to
be acknowledged.
"""

import contextlib
import os
import select
import threading


class Waker:
    """A pipe with at most one byte in it."""

    def __init__(self) -> None:
        self._reader, self._writer = os.pipe()
        os.set_blocking(self._reader, False)
        os.set_blocking(self._writer, False)
        self._signaled = False
        self._lock = threading.Lock()

    def fileno(self) -> int:
        return self._reader

    def wake(self) -> None:
        if self._signaled:
            return
        with self._lock:  # excludes `close`: a closed descriptor may already have been reused
            if not self._signaled:
                self._signaled = True
                os.write(self._writer, b"\0")

    def sleep(self, seconds: float, *other_fds: int) -> None:
        """Block until `wake` is called, one of `other_fds` is readable, or the timeout expires."""
        poll = select.poll()  # unlike `select`, supports high descriptor numbers
        for fileno in (self._reader, *other_fds):
            poll.register(fileno, select.POLLIN)
        poll.poll(1000 * seconds)

    def clear(self) -> None:
        """Reset the signal. The woken thread must call this before it checks for work."""
        with contextlib.suppress(BlockingIOError):
            os.read(self._reader, 64)
        self._signaled = False

    def close(self) -> None:
        with self._lock:
            self._signaled = True
            os.close(self._reader)
            os.close(self._writer)
