"""Demonstrate the broker intake and four recoveries while the sample orders run.

Each technique is a small state machine. The demo calls `prepare` before the first order, so that a fault cannot arrive
too late for the load, and then polls `advance`. A technique advances only on what it reads from the database, never on
elapsed time. `advance` can be repeated after a `Transient` error.

A technique has failed until the database shows its recovery.
"""

import os
import signal
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from orderwright.application.pipeline.breakers.model import State
from orderwright.application.pipeline.dead_letters.decisions import Operator
from orderwright.application.pipeline.feed.reader import LogReader
from orderwright.application.pipeline.ports.dead_letters import DeadLetterRecord, DeadLetterState, Filter
from orderwright.application.pipeline.queries.display_formatting import counted
from orderwright.domain.order import OrderPlaced
from orderwright.domain.process.core.jobs import JobKey, JobRow, Step
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.process_config import default_name
from orderwright.entrypoints.bootstrap.projections import damage_stock_levels
from orderwright.entrypoints.demo import scenario
from orderwright.entrypoints.demo.simulator_client import SimulatorClient
from orderwright.entrypoints.supervisor import Supervisor


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """What a technique did, as one line of the summary and as the figures in that line."""

    passed: bool
    text: str
    figures: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Installation:
    """The demo's own database, processes and orders."""

    runtime: Runtime
    simulator: SimulatorClient
    supervisor: Supervisor
    orders: Sequence[Mapping[str, Any]]
    echo: Callable[[str], None]


class Technique(ABC):
    """`name` is the key in the JSON output. `failure` describes a run that ends before the technique does."""

    name: str
    failure: str

    def __init__(self, installation: Installation) -> None:
        self._installation = installation
        self._runtime = installation.runtime
        self._simulator = installation.simulator
        self._log = installation.runtime.queries.event_log
        self.result = Result(passed=False, text=self.failure)
        self.is_finished = False

    def prepare(self) -> None:  # noqa: B027 - optional
        """Inject the faults that must precede the orders."""

    @abstractmethod
    def advance(self, jobs: Sequence[JobRow]) -> None:
        """Take the next step if the database, whose job queue holds `jobs`, is ready for it."""

    def _announce(self, text: str) -> None:
        self._installation.echo(labelled(self.name, text))

    def _finish(self, text: str, *, passed: bool = True, **figures: int) -> None:
        self.result = Result(passed=passed, text=text, figures=figures)
        self.is_finished = True
        self._announce(text)

    def _processed(self, keys: Collection[JobKey], *, after: int, except_by: str = "") -> list[JobKey]:
        """Return the jobs for which a worker stored an event after this log position."""
        events = LogReader(self._log).events(after=after)
        causes = {recorded.meta.causation_id for recorded in events if recorded.meta.actor != except_by}
        return [key for key in keys if str(key) in causes]


class BrokerIntake(Technique):
    """Count the orders that the intake took from the broker. The simulated shop publishes them."""

    name = "kombu"
    failure = "the published orders did not all arrive"
    _position = 0
    _arrived = 0

    def advance(self, jobs: Sequence[JobRow]) -> None:
        for recorded in LogReader(self._log).events("order", after=self._position):
            self._position = recorded.position
            self._arrived += isinstance(recorded.event, OrderPlaced) and recorded.meta.actor == "broker"
        if self._arrived == scenario.BROKER_ORDERS:
            self._finish(f"{self._arrived} orders arrived from a kombu producer", orders=self._arrived)


class WorkerCrash(Technique):
    """Kill a worker during its calls. If it stored all their results just before it died, kill another one."""

    name = "leases"
    failure = "no worker took over the calls of a killed worker"
    _STEPS = (Step.AUTHORIZE, Step.CAPTURE, Step.LABEL)
    _interrupted: frozenset[JobKey] = frozenset()
    _killed = ""
    _position = 0

    def prepare(self) -> None:
        """Delay the responses, so that a poll finds calls in flight."""
        self._simulator.behave(latency_of={operation: {"fixed_ms": 300} for operation in ("authorize", "label")})

    def advance(self, jobs: Sequence[JobRow]) -> None:
        if not self._interrupted:
            self._kill_busy_worker(jobs)
        elif self._interrupted.isdisjoint(job.key for job in jobs):
            count = len(self._processed(self._interrupted, after=self._position, except_by=self._killed))
            if count:
                self._finish(f"another worker took over {counted(count, 'job')} from the killed worker", jobs=count)
            else:
                self.prepare()
                self._interrupted = frozenset()

    def _kill_busy_worker(self, jobs: Sequence[JobRow]) -> None:
        local_pids = partial(self._runtime.coordination.local_pids, session=self._installation.supervisor.pids()["run"])
        pids = local_pids("worker")
        # The first worker's process also has the intake and the projector, so it is killed only if it is alone.
        workers = {default_name("worker", pid=pid): pid for pid in set(pids).difference(local_pids("run")) or pids}
        for lease in self._runtime.coordination.process_leases():
            if lease.held and lease.holder in workers and self._calls(jobs, lease.name):
                self._kill(workers[lease.holder], lease.name)
                return

    def _kill(self, pid: int, lease: str) -> None:
        self._position = self._log.head()
        if not self._calls(self._runtime.queries.jobs.find(), lease):
            return
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        self._killed = default_name("worker", pid=pid)
        jobs = self._runtime.queries.jobs.find()
        requeued = {job.key for job in jobs if job.crashes and job.key.step in self._STEPS}
        self._interrupted = self._calls(jobs, lease) | requeued
        self._announce(f"killed a worker (SIGKILL) with {counted(len(self._interrupted), 'call')} in flight")
        if self._interrupted:
            self._simulator.behave(latency_of={})

    def _calls(self, jobs: Sequence[JobRow], lease: str) -> frozenset[JobKey]:
        return frozenset(job.key for job in jobs if f"process:{job.holder}" == lease and job.key.step in self._STEPS)


class CarrierOutage(Technique):
    """Keep the carrier down until its breaker is open and orders wait for labels."""

    name = "breaker"
    failure = "the carrier's breaker did not open and then release its orders"
    _waiting: frozenset[JobKey] = frozenset()
    _position = 0

    def prepare(self) -> None:
        self._simulator.behave(faults_of={"label": {"unavailable": 1.0}})
        self._announce("the carrier is down, and answers every label request with 503")

    def advance(self, jobs: Sequence[JobRow]) -> None:
        (breaker,) = self._runtime.queries.breakers.view(["carrier"])
        labels = frozenset(job.key for job in jobs if job.key.step is Step.LABEL)
        if not self._waiting:
            if labels and breaker.state in {State.OPEN, State.HALF_OPEN}:
                self._position = self._log.head()
                self._simulator.behave(faults_of={})
                self._waiting = labels
                self._announce("the carrier's breaker opened and orders wait; ending the outage")
        elif breaker.state is State.CLOSED and self._waiting.isdisjoint(labels):
            count = len({key.order_id for key in self._processed(self._waiting, after=self._position)})
            text = f"opened in a carrier outage; {counted(count, 'waiting order')} then resumed"
            self._finish(text, passed=count > 0, orders=count)


class DeadLetter(Technique):
    """Fail one order's risk check until it is a dead letter, then remove the fault and retry it."""

    name = "dead_letter"
    failure = "the failing step did not become a dead letter and then succeed"
    _retried: DeadLetterRecord | None = None

    @property
    def _order_id(self) -> str:
        return str(self._installation.orders[scenario.FAILING_ORDER]["order_id"])

    def prepare(self) -> None:
        self._simulator.behave(faults_of_key={f"{self._order_id}:risk": {"error_before": 1.0}})

    def advance(self, jobs: Sequence[JobRow]) -> None:
        manager = self._runtime.dead_letter_manager()
        key = JobKey(self._order_id, Step.RISK)
        state = next((job.state for job in jobs if job.key == key), None)
        if state == "dead":
            letter = next(letter for letter in manager.page(Filter(), newest=True) if letter.run == key)
            self._simulator.behave(faults_of_key={})
            if self._retried is None:
                self._announce(f"the risk check of {self._order_id} gave up; removing the cause to retry it")
                self._retried = letter
            manager.retry([letter.id], Operator(by="clerk", reason="the risk service is repaired"))
        elif self._retried and state is None and manager.get(self._retried.id).state is DeadLetterState.RETRIED:
            attempts = self._retried.attempts
            text = f"a step of {self._order_id} failed {attempts} attempts, and succeeded after a retry"
            self._finish(text, attempts=attempts)


class Replay(Technique):
    """Damage the stock table once an order has closed, rebuild it, and compare each row with the events."""

    name = "replay"
    failure = "the stock table was not damaged, rebuilt and verified"
    _MODELS = ("stock_levels",)
    _damaged = 0

    def advance(self, jobs: Sequence[JobRow]) -> None:
        if not self._runtime.queries.orders.counts().get("closed"):
            return
        projections = self._runtime.maintenance.projections()
        if not self._damaged:
            damaged = damage_stock_levels(self._runtime.maintenance.database_url())
            if not projections.verify(self._MODELS):  # the projector has overwritten the damage
                return
            self._damaged = damaged
            self._announce(f"damaged {damaged} rows of the stock table; replaying the event log")
        projections.replay(self._MODELS, on_progress=lambda *_: None, stopping=lambda: False)
        differences = len(projections.verify(self._MODELS))
        text = f"rebuilt {self._damaged} damaged stock rows; every row matches the event log"
        if differences:
            text = "the stock table still differs from the event log"
        self._finish(text, passed=not differences, damaged_rows=self._damaged, differences=differences)


TECHNIQUES: Sequence[Callable[[Installation], Technique]] = (
    BrokerIntake,
    WorkerCrash,
    CarrierOutage,
    DeadLetter,
    Replay,
)


def labelled(name: str, text: str) -> str:
    """Format a line of the demo's output, with the name in its own column."""
    return f"{name.replace('_', ' '):13}{text}"
