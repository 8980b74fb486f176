"""Pause a loop under sustained load, so that its batches grow, while occasional work never waits."""

from collections.abc import Callable
from time import monotonic

BURST_S = 0.5


class Pace:
    """A token bucket for the items that one loop processes. Not thread-safe.

    Up to `items_per_s`, the loop never pauses. Above that rate, it starts one batch every `interval_s`. The bucket
    forgets any larger deficit, so it does not limit the throughput, and the pauses end with the load.
    """

    def __init__(self, *, items_per_s: float, interval_s: float, clock: Callable[[], float] = monotonic) -> None:
        self._items_per_s = items_per_s
        self._interval_s = interval_s
        self._clock = clock
        self._next_at = float("-inf")

    def record(self, items: int) -> None:
        """Count the items of a batch that is starting."""
        now = self._clock()
        next_at = max(self._next_at, now - BURST_S) + items / self._items_per_s
        self._next_at = min(next_at, now + self._interval_s)

    def pause_s(self) -> float:
        """Return how long to wait before the next batch."""
        return max(0.0, self._next_at - self._clock())
