"""Claim the jobs of services that a rate limit or a circuit breaker restricts: one job for each grant or probe."""

from collections.abc import Sequence
from functools import partial
from math import ceil

from orderwright.application.breakers.model import State
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.steps.job_dependencies import jobs_calling
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.due_queues import DueQueues
from orderwright.workers.step_worker.poison_jobs import SuspectedPoisonJobs

GRANT_INTERVAL_S = 0.1
IDLE_GRANT_INTERVAL_S = 1.0
REQUESTS_PER_RETRY = 2  # a status lookup, and then the request itself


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
        claimed = self._claim_promising_first(service, granted, steps) if granted else 0
        if granted and not claimed:
            claimed = self._poison_jobs.probe(steps)
        grants.return_unused(service, granted - claimed)
        interval_s = IDLE_GRANT_INTERVAL_S if granted and not claimed else GRANT_INTERVAL_S
        self._next_grant_at[service] = now + interval_s

    def _claim_promising_first(self, service: str, granted: int, steps: Sequence[Step]) -> int:
        """Use the grants. Until a breaker has closed, they go to the jobs that are most likely to succeed."""
        self._queues.refresh()  # a limited service gets no wake-ups
        state = self._deps.breakers.cached(service).state
        claimed = 0
        if state is State.HALF_OPEN:
            half = int(granted / 2 + self._deps.random())  # rounded at random, because there may be only one permit
            probes = partial(self._deps.store.claim_probes, half, steps, self._deps.lease.current)
            claimed = len(self._in_flight.claim(probes))
        if state is not State.CLOSED:
            claimed += self._queues.claim(service, granted - claimed, steps, untried=True)
        remaining = granted - claimed
        if state is State.RECOVERING:  # only retries are left, and a grant stands for one request
            remaining = ceil(remaining / REQUESTS_PER_RETRY)
        return claimed + self._queues.claim(service, remaining, steps)
