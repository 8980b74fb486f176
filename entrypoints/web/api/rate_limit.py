"""Limit the request rate of each API token. Each server process counts requests separately."""

from collections.abc import Callable
from threading import Lock
from time import monotonic


class RateLimit:
    """A thread-safe token bucket per caller. Each bucket allows a burst of `per_second` requests."""

    def __init__(self, per_second: int, clock: Callable[[], float] = monotonic) -> None:
        self.per_second = per_second
        self._clock = clock
        self._lock = Lock()
        self._buckets: dict[str, tuple[float, float]] = {}

    def allow(self, caller: str) -> bool:
        """Return whether the caller may make a request now, and count it if so."""
        with self._lock:
            now = self._clock()
            left, updated_at = self._buckets.get(caller, (self.per_second, now))
            left = min(self.per_second, left + (now - updated_at) * self.per_second)
            self._buckets[caller] = (left - 1 if left >= 1 else left, now)
            return left >= 1
