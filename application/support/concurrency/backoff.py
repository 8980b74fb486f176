"""Exponential backoff with full jitter and an optional deadline.

    backoff = Backoff(within_s=10)
    while True:
        try:
            return query()
        except StoreUnavailable:
            if backoff.is_expired():
                raise
        stop.wait(backoff.next_delay())     # or time.sleep, if there is no stop event

Jitter randomizes the delays, so that processes that failed at the same time do not all retry at the same time. Use
`Backoff` in a thread that must wait for the database or broker to become available. Failed jobs do not use `Backoff`.
Their retries are scheduled in the database; see `application/pipeline/engine/retry.py`.
"""

from collections.abc import Callable
from time import monotonic

from orderwright.application.support.concurrency.randomness import default_rng


class Backoff:
    """Random delays below a ceiling that doubles from `first_s` up to `max_s`. Not thread-safe.

    The deadline is `within_s` after construction; `reset` does not extend it. `random` must return values in [0, 1).
    """

    def __init__(
        self,
        first_s: float = 0.1,
        max_s: float = 2.0,
        *,
        within_s: float = float("inf"),
        random: Callable[[], float] = default_rng.random,
        clock: Callable[[], float] = monotonic,
    ) -> None:
        self._first_s = self._ceiling_s = first_s
        self._max_s = max_s
        self._random = random
        self._clock = clock
        self._deadline = clock() + within_s
        self.failures = 0

    def next_delay(self) -> float:
        """Record a failure and return the seconds to wait before the next attempt, capped at the deadline."""
        pause_s = self._ceiling_s * self._random()
        self._ceiling_s = min(2 * self._ceiling_s, self._max_s)
        self.failures += 1
        return min(pause_s, self.remaining_s())

    def reset(self) -> None:
        """Restore the initial delay after a successful attempt."""
        self._ceiling_s = self._first_s
        self.failures = 0

    def remaining_s(self) -> float:
        """Return the seconds remaining until the deadline."""
        return max(0.0, self._deadline - self._clock())

    def is_expired(self) -> bool:
        """Return whether the deadline has passed and the caller should stop retrying."""
        return not self.remaining_s()
