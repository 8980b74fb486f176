"""Retry budget that prevents retry storms by limiting retries to a fraction of the calls to each service.

When many calls fail at once, retries on top of the normal load can keep a service from recovering. Each worker
therefore has a retry budget: a percentage of the calls that it made in the last minute, plus a fixed allowance. The
fixed allowance permits some retries even when traffic is low. When the budget is used up, the worker postpones further
retries.
"""

from collections import Counter, defaultdict
from collections.abc import Callable

SLICE_S = 10.0
SLICES = 6


class RetryBudget:
    """Per-service retry allowance of one worker. Not thread-safe."""

    def __init__(self, clock: Callable[[], float], *, share: float, floor: int) -> None:
        self._clock = clock
        self.share = share  # the fraction of calls that may be retries
        self._floor = floor
        self._calls = defaultdict[str, Counter[int]](Counter)  # by service and ten-second slice
        self._retries = defaultdict[str, Counter[int]](Counter)

    def record_call(self, dependency: str) -> None:
        """Record a call."""
        now = self._slice()
        calls = self._calls[dependency]
        if now not in calls:
            _delete_expired(calls, now)
        calls[now] += 1

    def may_retry(self, dependency: str) -> bool:
        """Consume one retry from the budget. Return False if the budget is exhausted."""
        now = self._slice()
        allowed = self._floor + self.share * _total_of_last_minute(self._calls[dependency], now)
        if _total_of_last_minute(self._retries[dependency], now) >= allowed:
            return False
        self._retries[dependency][now] += 1
        return True

    def _slice(self) -> int:
        return int(self._clock() // SLICE_S)


def _total_of_last_minute(counts: Counter[int], now: int) -> int:
    _delete_expired(counts, now)
    return counts.total()


def _delete_expired(counts: Counter[int], now: int) -> None:
    for expired in [number for number in counts if number <= now - SLICES]:
        del counts[expired]
