"""Bulkhead that stops one slow external service from using all of a worker's capacity.

Each job in progress takes one of the worker's slots. The jobs of one service may occupy at most twice as many slots as
remain free. One slow service can therefore use two thirds of the capacity, a second one two thirds of the remainder,
and so on. Other services still find free slots, and none are reserved for idle services.

A service that is rejecting calls also has a job limit, so that a worker does not hold jobs that it cannot start soon.
"""

from collections.abc import Mapping

from orderwright.application.engine.order_runner import Inputs
from orderwright.domain.process.jobs import Step
from orderwright.domain.process.steps.definitions import DEPENDENCY
from orderwright.workers.step_worker.claimed_jobs import ClaimedJobs


class Bulkhead:
    """Snapshot of a worker's free slots. The runs in `inputs` are about to finish, so their slots count as free."""

    def __init__(
        self,
        runs: ClaimedJobs,
        capacity: int,
        inputs: dict[str, Inputs] | None = None,
        job_limits: Mapping[str, int] | None = None,
    ) -> None:
        self._job_limits = job_limits or {}
        finishing = [run.key.step for order_inputs in inputs.values() for run in order_inputs.runs()] if inputs else ()
        self._runs_by_service = dict(runs.runs_by_service)  # cheaper than a Counter; copied several times per iteration
        for dependency in filter(None, map(DEPENDENCY.get, finishing)):
            self._runs_by_service[dependency] = self._runs_by_service.get(dependency, 0) - 1
        self.free = max(0, capacity - len(runs) + len(finishing))
        self.rejected: set[str] = set()

    def full(self) -> frozenset[str]:
        """Return the services that have reached their limit, or whose job limit a batch of any size could exceed."""
        counts = self._runs_by_service.items()
        return frozenset(
            name for name, count in counts if count > 0 and (count >= 2 * self.free or name in self._job_limits)
        )

    def has_spare_capacity(self, dependency: str) -> bool:
        """Return whether the service uses few enough slots to justify claiming another batch."""
        return self._runs_by_service.get(dependency, 0) < self.free_for(dependency)

    def free_for(self, dependency: str) -> int:
        """Return the free slots that are within the service's job limit."""
        if dependency not in self._job_limits:
            return self.free
        return max(0, min(self.free, self._job_limits[dependency] - self._runs_by_service.get(dependency, 0)))

    def take(self, step: Step) -> bool:
        """Reserve a slot for a run of this step, or return False. Steps without an external call need no slot."""
        dependency = DEPENDENCY.get(step)
        if dependency is None:
            return True
        count = self._runs_by_service.get(dependency, 0)
        if count >= 2 * self.free or not self.free_for(dependency):
            self.rejected.add(dependency)
            return False
        self._runs_by_service[dependency] = count + 1
        self.free -= 1
        return True
