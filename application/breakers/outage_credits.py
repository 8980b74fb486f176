"""What an outage did to runs is not held against them: the store gives back their attempts, and takes the time out of their age.

Attempts are given back at once and again a moment later, for those that were just being recorded. What the store does not answer is
asked again at the next look.
"""

import threading
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Protocol

import structlog

from orderwright.application.breakers.interfaces import steps_of
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.runs import Step

log = structlog.get_logger()

AGAIN_S = 2.0
Pardon = Callable[[Sequence[Step]], int]


class RestoreAttempts(Protocol):
    """Gives back the attempts that runs of these steps lost since then; returns how many runs."""

    def __call__(self, steps: Sequence[Step], since: datetime, /) -> int: ...


class ExcludeOutageTime(Protocol):
    """Time in which runs of these steps could not be tried does not count against them; returns how many runs it concerned."""

    def __call__(self, steps: Sequence[Step], began: datetime, ended: datetime, /) -> int: ...


def nobody_forgives(steps: Sequence[Step], since: datetime, ended: datetime | None = None, /) -> int:
    """For processes that make no calls."""
    del steps, since, ended
    return 0


class OutageCredits:
    """Safe in any thread; each pardon is asked for by one of them."""

    def __init__(self, forgive: RestoreAttempts, overlook: ExcludeOutageTime, clock: Callable[[], float]) -> None:
        self._forgive = forgive
        self._overlook = overlook
        self._clock = clock
        self._lock = threading.Lock()
        self._waiting: list[tuple[float, str, Pardon]] = []

    def forgive(self, dependency: str, since: datetime) -> None:
        """Now, and again when those are recorded that have just failed."""
        now = self._clock()
        self._ask(dependency, lambda steps: self._forgive(steps, since), now, now + AGAIN_S)

    def overlook(self, dependency: str, began: datetime, ended: datetime) -> None:
        """Who waited behind a breaker has not failed meanwhile."""
        self._ask(dependency, lambda steps: self._overlook(steps, began, ended), self._clock())

    def look(self) -> None:
        """Ask for those whose time has come."""
        now = self._clock()
        while (entry := self._next(now)) is not None:
            _, dependency, pardon = entry
            try:
                runs = pardon(steps_of(dependency, frozenset(Step)))
            except StoreUnavailable as error:
                self._wait(entry)
                log.warning("attempts are given back later", dependency=dependency, reason=error.reason)
                return
            if runs:
                log.info("failures of an outage are not held against runs", dependency=dependency, runs=runs)

    def _ask(self, dependency: str, pardon: Pardon, *times: float) -> None:
        self._wait(*((at, dependency, pardon) for at in times))
        self.look()

    def _wait(self, *entries: tuple[float, str, Pardon]) -> None:
        with self._lock:
            self._waiting += entries

    def _next(self, now: float) -> tuple[float, str, Pardon] | None:
        with self._lock:
            due = [entry for entry in self._waiting if entry[0] <= now]
            if not due:
                return None
            self._waiting.remove(due[0])
            return due[0]
