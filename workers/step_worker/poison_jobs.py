"""Run each job that is suspected of having crashed a worker alone, so that another crash interrupts no other job."""

from collections.abc import Sequence
from datetime import timedelta

from orderwright.domain.process.core.jobs import Job, Step
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.settings import WorkerSettings

SESSION_S = 1.0
COOLDOWN_FACTOR = 4.0


class SuspectedPoisonJobs:
    """Scheduler of isolation sessions. While `isolating` is true, no other job may start. Not thread-safe.

    The worker alternates between short periods for suspected jobs and longer periods for normal jobs, so that neither
    kind waits forever. Before it starts a suspected job, the worker finishes all jobs in progress. The period for
    normal jobs ends early if there are none.
    """

    def __init__(self, deps: Dependencies, settings: WorkerSettings, in_flight: ClaimedJobs) -> None:
        self._deps = deps
        self.settings = settings
        self._in_flight = in_flight
        self.isolating = False
        self.is_interrupted = False  # the last session ran out of time, so suspected jobs may remain
        self._began_at = 0.0
        self._first_claim_at: float | None = None  # within the current session
        self._next_poll_at = float("-inf")

    def poll(self, steps: Sequence[Step]) -> bool:
        """Claim the next suspected job if due.

        Return True if nothing else may be claimed. Raises `StoreUnavailable`.
        """
        if not self.isolating and not self._begin_session_if_due(steps):
            return False
        if len(self._in_flight):
            return True
        now = self._deps.clock()
        if self._first_claim_at is None:
            self._first_claim_at = now
        self.is_interrupted = now - self._first_claim_at > SESSION_S
        if not self.is_interrupted and self._claim(steps):
            return True
        self.isolating = False
        self._next_poll_at = now + max(self.settings.sweep.total_seconds(), COOLDOWN_FACTOR * (now - self._began_at))
        return False

    def begin_session(self) -> None:
        self.isolating = True
        self._began_at = self._deps.clock()
        self._first_claim_at = None

    def probe(self, steps: Sequence[Step]) -> int:
        """Claim a suspected job as a circuit breaker probe, and return the number claimed.

        When no other job is waiting for the service, this is the only way to detect that it has recovered.
        """
        if len(self._in_flight) or not self._claim(steps):
            return 0
        self.begin_session()
        self._first_claim_at = self._began_at
        return 1

    def _begin_session_if_due(self, steps: Sequence[Step]) -> bool:
        now = self._deps.clock()
        if now < self._next_poll_at:
            return False
        sweep = self.settings.sweep
        self._next_poll_at = now + sweep.total_seconds()
        min_wait = sweep * (0.5 + self._deps.random()) if len(self._in_flight) else timedelta(0)
        if self._deps.store.has_overdue_suspects(steps, min_wait):
            self.begin_session()
        return self.isolating

    def _claim(self, steps: Sequence[Step]) -> bool:
        def claim() -> list[Job]:
            job = self._deps.store.claim_suspect(steps, self._deps.lease.current)
            return [job] if job else []

        return bool(self._in_flight.claim(claim))
