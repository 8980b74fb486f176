"""Run one simulation: a fault phase, then a fault-free recovery phase in which all orders must finish."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from orderwright.application.support.diagnostics import failpoints
from tests.faults.simulation.determinism_guard import detect_nondeterminism
from tests.faults.simulation.final_checks import check_final_state, check_history
from tests.faults.simulation.scenario import Scenario, ScheduledFault
from tests.faults.simulation.scheduled_faults import inject
from tests.faults.simulation.users import SKUS
from tests.faults.simulation.world import World
from tests.kit.logs import capture_logs

MAX_RECOVERY_STEPS = 30_000
MAX_RECOVERY_S = 3600.0
MANUAL_WORK_INTERVAL_S = 40.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of one simulation run."""

    seed: int
    findings: tuple[tuple[str, str], ...]
    fingerprint: str
    steps: int
    events: int
    days: float
    faults: dict[str, int] = field(default_factory=dict)
    lines: tuple[str, ...] = ()


def simulate(scenario: Scenario, on_line: Callable[[str], None] | None = None) -> Outcome:
    """Run a scenario. `on_line` receives each trace line as it is written."""
    return Run(World(scenario, on_line)).run()


class Run:
    """Drives a `World` through both phases."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._max_steps = 0
        self._deadline_s = 0.0

    def run(self) -> Outcome:
        world = self._world
        with self._patched():
            self._prepare()
            while world.scheduler.now < world.scenario.fault_phase_s and not world.oracle.findings:
                world.scheduler.step()
            self._start_recovery()
            while not world.oracle.findings and not self._is_over():
                world.scheduler.step()
            if not world.oracle.findings:
                self._check_final_state()
        return self._outcome()

    def _outcome(self) -> Outcome:
        world = self._world
        return Outcome(
            seed=world.scenario.seed,
            findings=tuple(world.oracle.findings),
            fingerprint=world.trace.fingerprint(),
            steps=world.scheduler.steps,
            events=world.oracle.types.total(),
            days=world.scheduler.now / 86_400,
            faults=dict(world.trace.counts),
            lines=tuple(world.trace.lines),
        )

    # --- fault phase ---

    def _prepare(self) -> None:
        world, scenario = self._world, self._world.scenario
        for process in (*world.workers, *world.relays):
            process.start()
        for warehouse in world.warehouses[:2]:  # a supplier has no stock
            for sku in SKUS:
                world.users.deliver(warehouse.id, sku, scenario.stock)
        for number in scenario.orders:
            self._submit_at(world.rng.uniform(0, scenario.fault_phase_s * 0.7), number)
        for fault in scenario.plan:
            self._schedule_fault(fault)
        world.scheduler.after(scenario.fault_phase_s, "world", "fault phase ends", lambda: None)

    def _submit_at(self, at: float, number: int) -> None:
        users = self._world.users
        self._world.scheduler.after(at, "users", "", lambda: users.submit(number))
        self._world.editors.plan(f"o{number}", at)

    def _schedule_fault(self, fault: ScheduledFault) -> None:
        self._world.scheduler.after(fault.at, "plan", "", lambda: inject(self._world, fault))

    # --- recovery phase ---

    def _start_recovery(self) -> None:
        """Stop injecting faults, restart dead processes and start the periodic manual work."""
        world = self._world
        world.faults_enabled = False
        world.database.unavailable = world.broker.unavailable = False
        world.services.stop_faults()
        self._max_steps = world.scheduler.steps + MAX_RECOVERY_STEPS
        self._deadline_s = world.scheduler.active_s + MAX_RECOVERY_S
        for process in (*world.workers, *world.relays):
            process.start()
        self._do_manual_work()

    def _do_manual_work(self) -> None:
        """Handle dead letters, steps, picks and refunds, and without `passive_staff`, payments, holds and backorders."""
        world = self._world
        world.operators.process_pending()
        world.custom_steps.process_pending()
        world.packers.process_pending()
        world.finance.refund_closed_orders()
        world.finance.follow_retries()
        if not world.scenario.passive_staff:
            world.finance.collect()
            for order_id, order in list(world.oracle.orders.items()):
                if order.holds and not order.unpaid and not order.awaits_retry():
                    world.users.release(order_id)
            self._restock()
        world.scheduler.after(MANUAL_WORK_INTERVAL_S, "users", "manual work", self._do_manual_work, idle=True)

    def _restock(self) -> None:
        items = []
        for name, stock in list(self._world.oracle.stocks.items()):
            missing = sum(stock.queue.values()) - stock.free()
            if missing > 0:
                warehouse, _, sku = name.partition("-")[2].partition("+")
                items.append((warehouse, sku, missing))
        if items:
            self._world.users.deliver_all(items)

    def _is_over(self) -> bool:
        world = self._world
        if world.scheduler.steps > self._max_steps or world.scheduler.active_s > self._deadline_s:
            world.oracle.report("world", f"did not finish: {self._work_left()[:5]}")
            return True
        if world.scheduler.pending_work:
            return False
        held = not world.scenario.passive_staff and any(order.holds for order in world.oracle.orders.values())
        return not (held or self._work_left() or any(world.custom_steps.checker.waits()))

    def _work_left(self) -> list[str]:
        """Describe the runs left in the job queue, except those whose dead letter is obsolete."""
        world = self._world
        rows = world.database.store._work.rows()
        obsolete = {record.run for record in world.operators.dead_letters() if record.state == "obsolete"}
        return [f"{r.key} {r.state}, attempt {r.attempts}" for r in rows if r.state != "dead" or r.key not in obsolete]

    def _check_final_state(self) -> None:
        world = self._world
        for subject, description in check_final_state(
            world.oracle, world.services.records, self._work_left(), may_wait=world.scenario.passive_staff
        ):
            world.oracle.report(subject, description)
        for subject, description in world.services.boxes.final_findings(world.oracle):
            world.oracle.report(subject, description)
        for subject, description in world.custom_steps.checker.final_findings():
            world.oracle.report(subject, description)
        for subject, description in check_history(world.database.store, world.scenario.seed):
            world.oracle.report(subject, description)

    @contextmanager
    def _patched(self) -> Iterator[None]:
        """Silence logging, route failpoints to the simulation and detect use of real clocks."""
        failpoints._plan = self._world  # type: ignore[assignment]
        try:
            with (
                capture_logs(),
                detect_nondeterminism(lambda description: self._world.oracle.report("world", description)),
            ):
                yield
        finally:
            failpoints._plan = None
