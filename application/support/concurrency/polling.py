"""The loop of a process that polls for work until it is stopped."""

from collections.abc import Callable
from threading import Event


class PollingLoop:
    """Calls a function repeatedly, with a pause that `wake` and `stop` interrupt.

    Any thread may call `wake` and `stop`, also before `run`. A signal handler in the loop's own thread must not call
    them, because they take a lock that the interrupted thread may hold.
    """

    def __init__(self) -> None:
        self._stopping = Event()
        self._woken = Event()

    def run(self, poll: Callable[[], float]) -> None:
        """Call `poll` until stopped. It handles its own errors and returns the seconds to pause."""
        while not self._stopping.is_set():
            self._woken.wait(poll())
            self._woken.clear()  # before the check above, so that a concurrent `stop` is not lost

    def wake(self) -> None:
        """End the current pause, or skip the next one if a poll is in progress."""
        self._woken.set()

    def stop(self) -> None:
        """Make `run` return after the current poll."""
        self._stopping.set()
        self._woken.set()

    def is_stopping(self) -> bool:
        return self._stopping.is_set()

    def sleep(self, seconds: float) -> None:
        """Pause the calling thread. Only `stop` ends this pause early."""
        self._stopping.wait(seconds)
