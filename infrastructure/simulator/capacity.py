"""Enforce the rate and concurrency limits of the fake external services."""

from heapq import heappop, heappush

from orderwright.infrastructure.simulator.settings import Capacity


class CapacityTracker:
    """One service's requests in progress, and a token bucket that holds one second of requests."""

    def __init__(self) -> None:
        self._end_times: list[float] = []
        self._bucket_full_at = float("-inf")

    def admit(self, capacity: Capacity, now: float, duration_s: float) -> bool:
        """Count a request and return True, or return False if it would exceed a limit."""
        while self._end_times and self._end_times[0] <= now:
            heappop(self._end_times)
        if capacity.concurrent is not None and len(self._end_times) >= capacity.concurrent:
            return False
        if capacity.per_s is not None:
            full_at = max(now, self._bucket_full_at) + 1 / capacity.per_s
            if full_at > now + 1:
                return False
            self._bucket_full_at = full_at
        heappush(self._end_times, now + duration_s)
        return True
