"""Prevent jobs from running out of retries because an external service is down.

A job has a limited number of attempts and a retry deadline. An outage does not count toward either limit.

When a worker detects an outage, some attempts have already failed because of that outage. The worker subtracts those
attempts from each job's attempt count. Other workers may still be recording failures, so the worker corrects the counts
again shortly afterwards. If the database is unavailable, the worker postpones the correction.
"""

import threading
from collections.abc import Callable, Sequence
from datetime import datetime

from orderwright.application.diagnostics.lazy_logger import get_logger
from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import jobs_calling

log = get_logger()

REPEAT_AFTER_S = 2.0
Credit = Callable[[Sequence[Step]], int]
RestoreAttempts = Callable[[Sequence[Step], datetime], int]
"""Restores the attempts that jobs of these steps have used since the given time. Returns the number of jobs."""
ExcludeOutageTime = Callable[[Sequence[Step], datetime, datetime], int]
"""Excludes a period from the retry deadline of jobs of these steps. Returns the number of jobs."""


def no_outage_credit(steps: Sequence[Step], since: datetime, ended: datetime | None = None, /) -> int:
    """Do nothing. The default for processes that make no external calls."""
    del steps, since, ended
    return 0


class OutageCredits:
    """Queue of pending credits, which give jobs back the attempts or time that they lost to an outage.

    Thread-safe; each credit is applied by one thread.
    """

    def __init__(
        self, restore_attempts: RestoreAttempts, exclude_outage_time: ExcludeOutageTime, clock: Callable[[], float]
    ) -> None:
        self._restore_attempts = restore_attempts
        self._exclude_outage_time = exclude_outage_time
        self._clock = clock
        self._lock = threading.Lock()
        self._pending: list[tuple[float, str, Credit]] = []

    def restore_attempts(self, dependency: str, since: datetime) -> None:
        """Restore attempts now, and again once the most recent failures have been recorded."""
        now = self._clock()
        self._schedule(dependency, lambda steps: self._restore_attempts(steps, since), now, now + REPEAT_AFTER_S)

    def exclude_outage_time(self, dependency: str, began: datetime, ended: datetime) -> None:
        """Exclude the time spent waiting for the breaker from retry deadlines."""
        self._schedule(dependency, lambda steps: self._exclude_outage_time(steps, began, ended), self._clock())

    def apply_due(self) -> None:
        """Apply the credits that are due."""
        now = self._clock()
        while (entry := self._pop_due(now)) is not None:
            _, dependency, credit = entry
            try:
                jobs = credit(jobs_calling(dependency))
            except StoreUnavailable as error:
                self._enqueue(entry)
                log.warning("failed to restore attempts; will retry", dependency=dependency, reason=error.reason)
                return
            if jobs:
                log.info("restored retry allowance lost to an outage", dependency=dependency, runs=jobs)

    def _schedule(self, dependency: str, credit: Credit, *times: float) -> None:
        self._enqueue(*((at, dependency, credit) for at in times))
        self.apply_due()

    def _enqueue(self, *entries: tuple[float, str, Credit]) -> None:
        with self._lock:
            self._pending += entries

    def _pop_due(self, now: float) -> tuple[float, str, Credit] | None:
        with self._lock:
            due = [entry for entry in self._pending if entry[0] <= now]
            if not due:
                return None
            self._pending.remove(due[0])
            return due[0]
