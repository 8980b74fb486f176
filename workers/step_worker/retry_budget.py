"""Retry budget that prevents retry storms by limiting retries to a fraction of the calls to each service.

When many calls fail at once, retries on top of the normal load can keep a service from recovering. Each worker
therefore has a retry budget: a percentage of the calls that it made in the last minute, plus a fixed allowance. The
fixed allowance permits some retries even when traffic is low. When the budget is used up, the worker postpones further
retries.
"""

from collections import defaultdict, deque
from collections.abc import Callable

SLICE_S = 10.0
SLICES = 6


class RetryBudget:
    """Per-service retry allowance of one worker. Not thread-safe."""

    def __init__(self, clock: Callable[[], float], *, share: float, floor: int) -> None:
        self._clock = clock
        self.share = share  # the fraction of calls that may be retries
        self._floor = floor
        self._calls: dict[str, _Window] = defaultdict(_Window)
        self._retries: dict[str, _Window] = defaultdict(_Window)

    def record_call(self, dependency: str) -> None:
        """Record a call."""
        self._calls[dependency].add(self._slice())

    def may_retry(self, dependency: str) -> bool:
        """Consume one retry from the budget. Return False if the budget is exhausted."""
        now = self._slice()
        if self._retries[dependency].total(now) >= self._floor + self.share * self._calls[dependency].total(now):
            return False
        self._retries[dependency].add(now)
        return True

    def _slice(self) -> int:
        return int(self._clock() // SLICE_S)


class _Window:
    """A sliding one-minute counter with ten-second buckets."""

    def __init__(self) -> None:
        self._slices: deque[list[int]] = deque()

    def add(self, now: int) -> None:
        if not self._slices or self._slices[-1][0] != now:
            self._slices.append([now, 0])
        self._slices[-1][1] += 1

    def total(self, now: int) -> int:
        while self._slices and self._slices[0][0] <= now - SLICES:
            self._slices.popleft()
        return sum(count for _, count in self._slices)
