"""Isolate jobs that are suspected of having crashed a worker.

The worker runs each suspected job alone. If the job crashes the worker again, no other job is interrupted.

The worker alternates between short periods for suspected jobs and longer periods for normal jobs, so that neither kind
waits forever. Before it starts a suspected job, the worker finishes all jobs in progress.
"""

from collections.abc import Sequence
from datetime import timedelta

from orderwright.domain.errors import StoreUnavailable
from orderwright.domain.process.core.jobs import Step
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.settings import WorkerSettings

SESSION_S = 1.0
COOLDOWN_FACTOR = 4.0


class SuspectedPoisonJobs:
    """Scheduler of isolation sessions. While `isolating` is true, no other job may start. Not thread-safe."""

    def __init__(self, deps: Dependencies, settings: WorkerSettings, in_flight: ClaimedJobs) -> None:
        self._deps = deps
        self.settings = settings
        self._in_flight = in_flight
        self.isolating = False
        self._began_at = 0.0
        self._first_claim_at: float | None = None  # within the current session
        self._next_poll_at = float("-inf")

    def poll(self, steps: Sequence[Step]) -> bool:
        """Claim the next suspected job if due.

        Return True if nothing else may be claimed. Raises `StoreUnavailable`.
        """
        if not self.isolating and not self._start_session(steps):
            return False
        if len(self._in_flight):
            return True
        now = self._deps.clock()
        if self._first_claim_at is None:
            self._first_claim_at = now
        if now - self._first_claim_at <= SESSION_S and self._claim(steps):
            return True
        self._end_session(now)
        return False

    def probe(self, steps: Sequence[Step]) -> int:
        """Claim a suspected job as a circuit breaker probe, and return the number claimed.

        When no other job is waiting for the service, this is the only way to detect that it has recovered.
        """
        if len(self._in_flight) or not self._claim(steps):
            return 0
        now = self._deps.clock()
        self.isolating, self._began_at, self._first_claim_at = True, now, now
        return 1

    def _start_session(self, steps: Sequence[Step]) -> bool:
        now = self._deps.clock()
        if now < self._next_poll_at:
            return False
        sweep = self.settings.sweep
        self._next_poll_at = now + sweep.total_seconds()
        min_wait = sweep * (0.5 + self._deps.random()) if len(self._in_flight) else timedelta(0)
        if self._deps.store.has_overdue_suspects(steps, min_wait):
            self.isolating, self._began_at, self._first_claim_at = True, now, None
        return self.isolating

    def _claim(self, steps: Sequence[Step]) -> bool:
        try:
            job = self._deps.store.claim_suspect(steps, self._deps.lease.current)
        except StoreUnavailable:
            self._in_flight.needs_resync = True
            raise
        if job is not None:
            self._in_flight.begin([job])
        return job is not None

    def _end_session(self, now: float) -> None:
        self.isolating = False
        self._next_poll_at = now + max(self.settings.sweep.total_seconds(), COOLDOWN_FACTOR * (now - self._began_at))
