"""Claim the jobs of services that a rate limit or a circuit breaker restricts: one job for each grant or probe."""

from collections import Counter
from functools import partial

from orderwright.application.pipeline.breakers.model import State
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import JobFilter, Queue, jobs_calling, jobs_not_calling
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.due_queues import STEPS_BEFORE_STOCK, DueQueues
from orderwright.workers.step_worker.poison_jobs import SuspectedPoisonJobs
from orderwright.workers.step_worker.settings import UNLIMITED

GRANT_INTERVAL_S = 0.1
IDLE_GRANT_INTERVAL_S = 1.0
RECOVERY_TURN = 10  # during a recovery, waiting customers go first except in one of this many claims


class LimitedServices:
    """Spend the grants that all workers share. Not thread-safe."""

    def __init__(
        self, deps: Dependencies, in_flight: ClaimedJobs, queues: DueQueues, poison_jobs: SuspectedPoisonJobs
    ) -> None:
        self._deps = deps
        self._in_flight = in_flight
        self._queues = queues
        self._poison_jobs = poison_jobs
        self._next_grant_at: dict[str, float] = {}
        self._claims: Counter[str] = Counter()

    def callable_jobs(self, steps: frozenset[Step]) -> JobFilter:
        """Select the jobs whose service accepts calls, at whatever rate."""
        breakers, now = self._deps.breakers, self._deps.store.now
        stopped = [service for service in breakers.limited() if not breakers.cached(service).is_draining(now())]
        return jobs_not_calling(stopped, steps)

    def claim(self, service: str, room: int, active_steps: frozenset[Step]) -> None:
        """Claim as many of the service's jobs as its grants and the worker's room allow.

        Take no grants while calls are queued: they would start together later, and exceed the permitted rate.
        """
        now, grants = self._deps.clock(), self._deps.grants
        steps = jobs_calling(service, active_steps)
        if self._poison_jobs.isolating or not steps or room <= 0 or self._deps.has_backlog(service):
            return
        if now < self._next_grant_at.get(service, now):
            return
        granted = grants.grant(service, room)
        claimed = (self._use_grants(service, granted, steps) or self._poison_jobs.probe(steps)) if granted else 0
        grants.return_unused(service, granted - claimed)
        self._next_grant_at[service] = now + (IDLE_GRANT_INTERVAL_S if granted and not claimed else GRANT_INTERVAL_S)

    def _use_grants(self, service: str, granted: int, steps: JobFilter) -> int:
        self._queues.refresh()  # a limited service gets no wake-ups
        self._claims[service] += 1
        state = self._deps.breakers.cached(service).state
        claimed = 0
        if state is State.HALF_OPEN:
            half = int(granted / 2 + self._deps.random())  # rounded at random, because there may be only one permit
            probes = partial(self._deps.store.claim_probes, half, steps, self._deps.lease.current)
            claimed = len(self._in_flight.claim(probes))
        is_failing = state is State.HALF_OPEN or self._deps.breakers.is_failing(service)
        for untried in (True, False) if is_failing else (False,):
            if state is State.RECOVERING and self._claims[service] % RECOVERY_TURN:
                claimed += self._queues.claim(service, granted - claimed, steps, room=_customers_only, untried=untried)
            claimed += self._queues.claim(service, granted - claimed, steps, untried=untried)
        return claimed


def _customers_only(queue: Queue) -> int:
    return UNLIMITED if queue.is_checkout and queue.step in STEPS_BEFORE_STOCK else 0
