"""Simulated worker and relay processes, which can freeze, have clock drift, die at any statement and restart.

A process that dies loses its memory. Its calls in progress may or may not reach the service, and their responses are
discarded. A frozen process does nothing, not even renew its lease, and resumes unaware of the pause.
"""

from collections.abc import Callable
from datetime import timedelta
from random import Random
from typing import TYPE_CHECKING

from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.application.pipeline.engine.retry import RetryTable
from orderwright.application.pipeline.engine.wakeups import best_effort
from orderwright.application.pipeline.ports.messaging import WakeUpBatch
from orderwright.application.support.concurrency.backoff import Backoff
from orderwright.domain.errors import BrokerUnavailable, StoreUnavailable
from orderwright.domain.outside import Answer
from orderwright.domain.process.core.jobs import Job, Step
from orderwright.infrastructure.messaging.wakeups import WakeUps
from orderwright.workers.relay.relay import Relay, RelaySettings
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.lease import WorkerLease
from orderwright.workers.step_worker.loop import WorkerLoop
from orderwright.workers.step_worker.mailbox import CallResult, Interrupt, Mailbox, WakeUp
from orderwright.workers.step_worker.settings import WorkerSettings
from tests.faults.simulation.call_pool import FlakyBreakerStore, SimulatedCallPool
from tests.faults.simulation.database import Connection, Killed

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

LEASE_S = 10.0
POLL_S, LIMITED_POLL_S = 2.0, 0.5
RESTART_S = 1.0


class Process:
    """Base class for simulated processes. `incarnation` counts starts, to identify actions from before a restart."""

    def __init__(self, world: "World", name: str, rng: Random) -> None:
        self.name = name
        self.alive = False
        self.incarnation = 0
        self.frozen_until = 0.0
        self.world = world
        self.rng = rng
        self.connection = Connection(world.database, self)
        self._offset = rng.uniform(0, 1e6)
        self._clock_rate = rng.choice([1.0, 1.0, 0.9, 1.05])

    def monotonic(self) -> float:
        """Return the process clock, which has a random offset and drift and excludes skipped time."""
        return self.world.scheduler.active_s * self._clock_rate + self._offset

    def start(self) -> None:
        """Start a new incarnation, unless the process is running."""
        if self.alive:
            return
        self.alive = True
        self.incarnation += 1
        self.frozen_until = 0.0
        self.world.trace.note(self.name, f"starts (incarnation {self.incarnation})")
        self.on_start()

    def on_start(self) -> None:
        raise NotImplementedError

    def die(self) -> None:
        """Kill the process and schedule its restart."""
        if not self.alive:
            return
        self.alive = False
        self.world.broker.requeue_unacked(self.name)
        self.world.trace.note(self.name, "is dead")
        self.world.scheduler.after(self.rng.uniform(0.1, 2 * RESTART_S), self.name, "start", self.start)

    def freeze(self, duration_s: float) -> None:
        self.frozen_until = max(self.frozen_until, self.world.scheduler.now + duration_s)

    def schedule(self, delay_s: float, description: str, action: Callable[[], None], *, idle: bool = False) -> None:
        """Schedule an action for this incarnation. It is postponed while the process is frozen."""
        incarnation = self.incarnation

        def act() -> None:
            if not self.alive or self.incarnation != incarnation:
                return
            frozen = self.frozen_until - self.world.scheduler.now
            if frozen > 0:
                self.world.scheduler.after(frozen, self.name, description, act)
                return
            try:
                self.world.as_process(self, action)
            except Killed:
                pass
            except Exception as error:  # noqa: BLE001 - any crash is a violation
                self.world.oracle.report(self.name, f"crashed with {error!r}")
                self.die()

        self.world.scheduler.after(delay_s, self.name, description, act, idle=idle)


class Worker(Process):
    """A step worker."""

    def on_start(self) -> None:
        world, self._iteration_scheduled = self.world, False
        self._backoff = Backoff(random=self.rng.random, clock=self.monotonic)
        settings = WorkerSettings(
            name=self.name,
            threads=0,
            batch=world.batch,
            in_flight=50,
            lease=timedelta(seconds=LEASE_S),
            policy=world.policy,
            retry=RetryTable(default=world.retry),
            warehouses=world.warehouses,
        )
        self.mailbox = Mailbox()
        on_lease_lost = lambda: self.mailbox.put(Interrupt())  # noqa: E731
        self.lease = WorkerLease(self.connection, self.name, settings.lease, on_lease_lost, self.monotonic)
        self.breakers = SharedBreakers(
            FlakyBreakerStore(world.breaker_store, self.connection),
            process=f"{self.name}.{self.incarnation}",
            clock=self.monotonic,
            random=self.rng.random,
        )
        dependencies = Dependencies(
            store=self.connection,
            calls=SimulatedCallPool(self),
            send_wakeups=best_effort(WakeUps(world.broker).send, self.monotonic),  # type: ignore[arg-type]
            mailbox=self.mailbox,
            lease=self.lease,
            breakers=self.breakers,
            grants=self.breakers,
            clock=self.monotonic,
            random=self.rng.random,
        )
        self.loop = WorkerLoop(dependencies, settings)
        self.schedule(self.rng.uniform(0, 0.1), "poll", self._poll, idle=True)
        self.schedule(LEASE_S / 3, "renew", self._renew, idle=True)

    def receive(self, batch: WakeUpBatch, ack: Callable[[], None]) -> bool:
        """Accept a wake-up message from the broker. Return False if the worker is dead."""
        if not self.alive:
            return False
        self.mailbox.put(WakeUp(batch.orders, ack, steps=[Step(batch.step)]))
        self.schedule_iteration()
        return True

    def receive_response(self, incarnation: int, run: Job, response: Answer | Exception) -> None:
        """Deliver a response, if the incarnation that made the call is still running."""
        if self.alive and self.incarnation == incarnation:
            self.mailbox.put(CallResult(run, response))
            self.schedule_iteration()

    def schedule_iteration(self) -> None:
        if not self._iteration_scheduled:
            self._iteration_scheduled = True
            self.schedule(self.rng.uniform(0.0002, 0.003), "", self._iterate)

    def _poll(self) -> None:
        self._iterate()
        pause = LIMITED_POLL_S if self.breakers.limited() else POLL_S  # messages need no poll
        self.schedule(pause * self.rng.uniform(0.9, 1.1), "poll", self._poll, idle=True)

    def _iterate(self) -> None:
        self._iteration_scheduled = False
        try:
            self.loop.run_once(timeout_s=0.0)
            self._backoff.reset()
        except StoreUnavailable:
            self._iteration_scheduled = True
            self.schedule(self._backoff.next_delay(), "", self._iterate)
            return
        if self.loop.is_busy():
            self.schedule_iteration()

    def _renew(self) -> None:
        self.lease.renew()
        self.schedule(LEASE_S / 3, "renew", self._renew, idle=True)


class RelayProcess(Process):
    """A relay."""

    def on_start(self) -> None:
        wakeups = WakeUps(self.world.broker)  # type: ignore[arg-type]
        self._backoff = Backoff(random=self.rng.random, clock=self.monotonic)
        self._settings = RelaySettings(interval_s=1.0)
        self.relay = Relay(self.connection, wakeups.send, wakeups.backlog, self._settings, clock=self.monotonic)
        self.schedule(self.rng.uniform(0, 0.5), "poll", self._poll, idle=True)

    def _poll(self) -> None:
        try:
            busy = self.relay.poll()
            self._backoff.reset()
            pause_s = 0.001 if busy else self._settings.interval_s * self.rng.uniform(0.75, 1.25)
        except (StoreUnavailable, BrokerUnavailable):
            pause_s = self._backoff.next_delay()
        self.schedule(pause_s, "poll", self._poll, idle=True)
