"""Connects the components of a simulation and provides fault injection and time skipping for them."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any, TypeVar

from orderwright.application.pipeline.engine.retry import RetryPolicy
from orderwright.domain.errors import BrokerUnavailable
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import JobRow, Step
from orderwright.domain.process.core.warehouse_selection import Warehouse, WarehouseSetup
from orderwright.domain.process.steps.job_dependencies import JobFilter
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from tests.faults.simulation.breaker_checks import BreakerChecker
from tests.faults.simulation.broker import Broker
from tests.faults.simulation.custom_steps import CustomSteps
from tests.faults.simulation.database import Database, Killed
from tests.faults.simulation.editors import Editors
from tests.faults.simulation.external_services import ExternalServices
from tests.faults.simulation.finance_staff import FinanceStaff
from tests.faults.simulation.operators import Operators
from tests.faults.simulation.oracle import Oracle
from tests.faults.simulation.packers import Packers
from tests.faults.simulation.processes import Process, RelayProcess, Worker
from tests.faults.simulation.scenario import Scenario
from tests.faults.simulation.scheduler import Scheduler
from tests.faults.simulation.seeded_random import seeded_rng
from tests.faults.simulation.trace import Trace
from tests.faults.simulation.users import Users
from tests.kit.memory.breakers import MemoryBreakers
from tests.kit.memory.customer_keys import MemoryPersonKeys
from tests.kit.memory.job_table import selects

T = TypeVar("T")

WAREHOUSES = (Warehouse(id="north", countries=("NO",)), Warehouse(id="south", countries=("IT",)))
SUPPLIER = Warehouse(id="supplier")
OWN_SERVICES = {
    "south": WarehouseSetup(sender="service", own_service=True),
    "supplier": WarehouseSetup(
        sender="service", own_service=True, buys_label=True, untracked=True, skus=frozenset({"cup", "tea"})
    ),
}


class World:
    """All components and shared state of one simulation run."""

    def __init__(self, scenario: Scenario, on_line: Callable[[str], None] | None = None) -> None:
        self.scenario = scenario
        self.faults_enabled = True
        self.policy = Policy(
            key_window=timedelta(seconds=scenario.key_window_s / 5),
            backorder_recheck=timedelta(hours=6),
            backorder_wait=timedelta(days=2),
            consolidation_window=timedelta(seconds=30 if scenario.seed % 3 == 0 else 0),
            sender=scenario.sender,
            warehouse_setups=OWN_SERVICES if scenario.own_services else {},
            one_capture=scenario.one_capture == "in the settings",
            cancel_unpaid=scenario.seed % 2 == 0,
            has_custom_steps=bool(scenario.custom_steps),
        )
        self.retry = RetryPolicy(waits_for_recovery=True)
        self.warehouses = (*WAREHOUSES, SUPPLIER) if scenario.own_services else WAREHOUSES
        self.failpoint_kills: Counter[str] = Counter()
        self.calls_made = 0
        self._current: list[Process] = []
        self.rng = seeded_rng(scenario.seed, "world")
        self._fault_rng = seeded_rng(scenario.seed, "strikes")
        self.batch = self.rng.choice([1, 3, 200])
        self.trace = Trace(lambda: self.scheduler.now, on_line)
        self.scheduler = Scheduler(seeded_rng(scenario.seed, "agenda"), self._trace_entry)
        self.scheduler.next_work_at, self.scheduler.on_skip = self._next_work_at, self._on_skip
        self._build_servers()
        self._build_processes()

    def _build_servers(self) -> None:
        """Create the database, circuit breakers, broker, external services and oracle."""
        seed, scheduler, trace = self.scenario.seed, self.scheduler, self.trace
        self.database = Database(scheduler, trace, seeded_rng(seed, "database"), self.should_inject)
        self.oracle = Oracle(self.database, attempts=self.retry.attempts)
        self.database.auditor = self.oracle
        self.breaker_store = MemoryBreakers(self.database.time, self._count_due)
        self.breaker_checker = BreakerChecker(self.breaker_store, self.scenario, self.oracle.report)
        self.broker = Broker(scheduler, trace, seeded_rng(seed, "bus"), self.should_inject)
        self.services = ExternalServices(
            scheduler, trace, seeded_rng(seed, "outside"), self.should_inject, self.scenario
        )
        self.services.report = self.oracle.report
        self.key_store = EnvelopeKeyStore(MemoryPersonKeys(), MasterKeys([]))
        self.custom_steps = CustomSteps(self, seeded_rng(seed, "step outcomes"))
        if self.scenario.custom_steps:
            self.oracle.on_commit = self.custom_steps.checker.check_commit
        gateways = replace(self.services.ports(), custom_steps=self.custom_steps.caller)
        self.ports = DecryptingGateway(gateways, self.key_store)

    def _build_processes(self) -> None:
        seed = self.scenario.seed
        self.users = Users(self, seeded_rng(seed, "people"))
        self.packers = Packers(self, seeded_rng(seed, "packers"))
        self.finance = FinanceStaff(self, seeded_rng(seed, "cashiers"))
        self.editors = Editors(self, seeded_rng(seed, "editors"))
        self.operators = Operators(self)
        numbers = range(1, self.scenario.workers + 1)
        self.workers = [Worker(self, f"w{number}", seeded_rng(seed, "worker", number)) for number in numbers]
        self.relays: list[Process] = [RelayProcess(self, "r1", seeded_rng(seed, "relay", 1))]
        self.broker.consumers += self.workers

    # --- callbacks for the components ---

    def _count_due(self, steps: Sequence[Step], limit: int) -> int:
        """Count the due, unclaimed runs of these steps, up to `limit`."""
        now = self.database.time()
        rows = self.database.store._work.rows()
        return min(limit, sum(r.state == "ready" and r.due_at <= now and selects(JobFilter.of(steps), r) for r in rows))

    def should_inject(self, kind: str) -> bool:
        """Decide whether to inject a fault of this kind now."""
        rate = self.scenario.rates.get(kind, 0.0)
        return rate > 0 and self.faults_enabled and self._fault_rng.random() < rate

    def as_process(self, process: Process, action: Callable[[], T]) -> T:
        """Run an action with `process` as the current process, which failpoints then act on."""
        self._current.append(process)
        try:
            return action()
        finally:
            self._current.pop()

    def current_process(self) -> Process:
        return self._current[-1]

    def reach(self, point: str, key: str) -> None:
        """Handle a failpoint: possibly kill the current process or let other processes run."""
        if not self._current or not self.faults_enabled:
            return
        process = self._current[-1]
        if self.should_inject("killed at failpoint"):
            self.trace.fault("killed at failpoint", process.name, f"{point} {key}")
            self.failpoint_kills[point] += 1
            process.die()
            raise Killed
        if not self.database.in_transaction and self.should_inject("interleaving"):
            self.scheduler.run_others(0.002)
            if not process.alive:
                raise Killed

    def ignore_broker_errors(
        self, send_wakeups: Callable[[Iterable[tuple[str, str]]], None]
    ) -> Callable[[Iterable[Any]], None]:
        def send_wakeups_if_possible(pairs: Iterable[tuple[str, str]]) -> None:
            try:
                send_wakeups(pairs)
            except BrokerUnavailable:
                self.trace.note("users", "wake-ups not sent")

        return send_wakeups_if_possible

    def _trace_entry(self, owner: str, description: str) -> None:
        if description:
            self.trace.note(owner, description)

    def _next_work_at(self) -> float:
        """Return the earliest time at which the job queue has work available."""
        now, wait_s, limited = self.database.time(), float("inf"), self.breaker_checker.limited()
        for row in self.database.store._work.rows():
            if row.state == "ready":
                at = row.due_at if limited else max(row.due_at, row.wake_at)  # limited runs need no wake-up
                wait_s = min(wait_s, (at - now).total_seconds())
            elif row.state == "running" and not self._is_held(row):
                wait_s = min(wait_s, self._lease_left(row, now))
        return self.scheduler.now + wait_s

    def _is_held(self, row: JobRow) -> bool:
        """Return whether a live worker is tracking this claim."""
        for worker in self.workers:
            held = worker.alive and worker.loop.in_flight.held.get(row.key)
            if held and held.epoch == row.epoch:
                return True
        return False

    def _lease_left(self, row: JobRow, now: datetime) -> float:
        for worker in self.workers:
            holder = worker.lease._current if worker.alive else None
            if holder is not None and holder.id == row.holder:
                return 0.0
        expires_at = self.database.store._leases.get(row.holder or 0, now)
        return (expires_at - now).total_seconds()

    def _on_skip(self, gap: float) -> None:
        """Account for skipped time, in which live workers would have renewed leases and polled the circuit breakers."""
        leases = self.database.store._leases
        for worker in self.workers:
            worker.breakers._refreshed_at = float("-inf")
            current = worker.lease._current if worker.alive else None
            if current is not None and current.id in leases:
                leases[current.id] += timedelta(seconds=gap)
