"""How long to wait for what is away: longer after every failure, by chance, and not beyond an end.

    backoff = Backoff(within_s=10)
    while True:
        try:
            return ask()
        except StoreUnavailable:
            if backoff.is_over():
                raise
        stop.wait(backoff.next_pause())     # or time.sleep, where nothing can stop it

A pause is anything between nothing and a ceiling that doubles, so a fleet that failed together does not return together. Runs wait
in the database, by `application/engine/retry.py`; this is for a thread that cannot go on without its store or broker.
"""

from collections.abc import Callable
from time import monotonic

from orderwright.application.support.randomness import chance


class Backoff:
    """For one thread. Pauses are below `first_s`, then below twice that, and at last below `longest_s`.

    The time of `within_s` begins now, and goes on whatever succeeds; `random` gives [0, 1).
    """

    def __init__(
        self,
        first_s: float = 0.1,
        longest_s: float = 2.0,
        *,
        within_s: float = float("inf"),
        random: Callable[[], float] = chance.random,
        clock: Callable[[], float] = monotonic,
    ) -> None:
        self._first_s = self._ceiling_s = first_s
        self._longest_s = longest_s
        self._random = random
        self._clock = clock
        self._until = clock() + within_s
        self.failures = 0

    def next_pause(self) -> float:
        """Another try has failed: the seconds until the next one, which is made at the end of the time at the latest."""
        pause_s = self._ceiling_s * self._random()
        self._ceiling_s = min(2 * self._ceiling_s, self._longest_s)
        self.failures += 1
        return min(pause_s, self.left_s())

    def reset(self) -> None:
        """A try has succeeded."""
        self._ceiling_s = self._first_s
        self.failures = 0

    def left_s(self) -> float:
        """What is left of the time."""
        return max(0.0, self._until - self._clock())

    def is_over(self) -> bool:
        """The time is over, so the try that has just failed was the last."""
        return not self.left_s()
