"""Simulated call pool: runs a worker's calls to external services with simulated delays.

A request can be sent, or a response arrive, after the worker has died. Each call checks the shared circuit breakers
over the worker's unreliable database connection.
"""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from orderwright.application.pipeline.engine.order_runner import Call
from orderwright.domain.errors import Unavailable
from orderwright.domain.outside import Answer, Request
from orderwright.domain.process.core.jobs import Job
from orderwright.domain.process.steps.job_dependencies import dependency_of
from orderwright.workers.step_worker.service_calls import CallDispatcher
from tests.faults.simulation.database import Connection, Killed
from tests.kit.memory.breakers import MemoryBreakers

if TYPE_CHECKING:
    from tests.faults.simulation.processes import Worker


class FlakyBreakerStore:
    """The circuit breaker store, accessed over an unreliable connection."""

    def __init__(self, breaker_store: MemoryBreakers, connection: Connection) -> None:
        self._breaker_store = breaker_store
        self._connection = connection

    def __getattr__(self, name: str) -> Any:
        return self._connection.wrap(getattr(self._breaker_store, name))


class SimulatedCallPool:
    """The call pool of one worker incarnation. Wraps the production pool and adds delays."""

    def __init__(self, worker: "Worker") -> None:
        self._worker = worker
        self._incarnation = worker.incarnation
        self._threads = CallDispatcher(
            self,
            self._deliver,
            threads=0,
            breakers=worker.breakers,
            clock=worker.monotonic,
            lease=lambda: self._lease() or -1,  # never None, because `_call` also sends the requests of a dead worker
            encrypt_note=worker.world.ports.encrypt_note,
        )

    def submit(self, call: Call) -> None:
        delay = self._worker.rng.uniform(0.001, 0.05)
        lease = self._lease()
        self._schedule(delay, lambda: self._call(call, lease))

    def cancel(self) -> list[Call]:
        return []

    def close(self) -> None:
        """Do nothing: the pool holds no resources."""

    def poll(self) -> None:
        """Do nothing: simulated calls never hang."""

    def call(
        self, request: Request, *, inquire_first: bool, act: bool = True, before_acting: Callable[[], object]
    ) -> Answer:
        """Make an admitted call. The worker can die or lose its lease between the status lookup and the request."""
        worker = self._worker
        with worker.world.oracle.reporting_errors():
            worker.world.breaker_checker.called(self._dependency, worker.name)
        return worker.world.ports.call(request, inquire_first=inquire_first, act=act, before_acting=before_acting)

    def _lease(self) -> int | None:
        worker = self._worker
        return worker.lease.current_epoch() if worker.alive and worker.incarnation == self._incarnation else None

    def _schedule(self, delay: float, action: Callable[[], None]) -> None:
        world = self._worker.world
        world.calls_made += 1
        world.scheduler.after(delay, f"{self._worker.name} call {world.calls_made}", "", action)

    def _call(self, call: Call, lease: int | None) -> None:
        """Send the request, possibly even though the worker has since died or frozen."""
        worker, world = self._worker, self._worker.world
        if (not worker.alive or worker.incarnation != self._incarnation) and world.rng.random() < 0.5:
            return
        frozen = worker.frozen_until - world.scheduler.now
        if frozen > 0 and world.rng.random() < 0.5:
            self._schedule(frozen, lambda: self._call(call, lease))
            return
        if self._lease() not in {None, lease}:  # the production pool compares the leases, but gets this call only now
            self._deliver(call.job, Unavailable("the lease was lost before the request was sent"))
            return
        try:
            world.as_process(worker, lambda: self._make(call))
        except Killed:
            return
        if world.should_inject("killed in call"):
            world.trace.fault("killed in call", worker.name, str(call.job.key))
            worker.die()

    def _make(self, call: Call) -> None:
        """Run the call in its own iteration of the pool."""
        self._dependency = dependency_of(call.job)
        self._threads.poll()
        self._threads.submit(call)

    def _deliver(self, run: Job, response: Answer | Exception) -> None:
        incarnation, worker = self._incarnation, self._worker
        if isinstance(response, Exception):
            worker.world.oracle.failed(run.key, response)
        self._schedule(worker.rng.uniform(0.001, 0.05), lambda: worker.receive_response(incarnation, run, response))
