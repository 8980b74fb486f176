"""Limit the jobs in progress per external service, so that one slow service cannot use all of a worker's capacity.

This is the bulkhead pattern. A worker has a fixed number of job slots. The jobs for one service may fill at most two
thirds of the slots that other services are not using. For example, if other services use 10 of 100 slots, the service
may use 60 of the remaining 90.
"""

from collections.abc import Mapping

from orderwright.application.engine.order_runner import Inputs
from orderwright.domain.process.jobs import Step
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs


class Bulkhead:
    """Snapshot of a worker's free slots. The jobs in `inputs` are about to finish, so their slots count as free.

    Each job in progress takes one slot. A service may occupy at most twice as many slots as remain free, and no slots
    are reserved for idle services. `job_limits` further limits services that are rate limiting calls, so that the
    worker does not claim jobs that it cannot start soon.
    """

    def __init__(
        self,
        jobs: ClaimedJobs,
        capacity: int,
        inputs: dict[str, Inputs] | None = None,
        job_limits: Mapping[str, int] | None = None,
    ) -> None:
        self._job_limits = job_limits or {}
        finishing = [job.key.step for order_inputs in inputs.values() for job in order_inputs.jobs()] if inputs else ()
        self._jobs_by_service = dict(jobs.jobs_by_service)  # cheaper than a Counter; copied several times per iteration
        for dependency in filter(None, map(DEPENDENCY.get, finishing)):
            self._jobs_by_service[dependency] = self._jobs_by_service.get(dependency, 0) - 1
        self.free = max(0, capacity - len(jobs) + len(finishing))
        self.rejected: set[str] = set()

    def full(self) -> frozenset[str]:
        """Return the services that have reached their limit, or whose job limit a batch of any size could exceed."""
        counts = self._jobs_by_service.items()
        return frozenset(
            name for name, count in counts if count > 0 and (count >= 2 * self.free or name in self._job_limits)
        )

    def has_spare_capacity(self, dependency: str) -> bool:
        """Return whether the service uses few enough slots to justify claiming another batch."""
        return self._jobs_by_service.get(dependency, 0) < self.free_for(dependency)

    def free_for(self, dependency: str) -> int:
        """Return the free slots that are within the service's job limit."""
        if dependency not in self._job_limits:
            return self.free
        return max(0, min(self.free, self._job_limits[dependency] - self._jobs_by_service.get(dependency, 0)))

    def take(self, step: Step) -> bool:
        """Reserve a slot for a job of this step, or return False. Steps without an external call need no slot."""
        dependency = DEPENDENCY.get(step)
        if dependency is None:
            return True
        count = self._jobs_by_service.get(dependency, 0)
        if count >= 2 * self.free or not self.free_for(dependency):
            self.rejected.add(dependency)
            return False
        self._jobs_by_service[dependency] = count + 1
        self.free -= 1
        return True
