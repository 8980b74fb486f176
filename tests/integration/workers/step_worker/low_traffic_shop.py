"""A shop whose real worker loops and circuit breakers run on a fake clock."""

from dataclasses import replace
from datetime import timedelta
from random import Random

from orderwright import CustomStep, StepResult
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.application.pipeline.ports.settings_store import Revision
from orderwright.application.pipeline.settings.runtime_settings import effective
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain import outside
from orderwright.domain.errors import Transient
from orderwright.domain.process import Policy
from orderwright.entrypoints.bootstrap.process_config import retries
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.gateways.custom_steps import CustomStepCaller
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.lease import WorkerLease
from orderwright.workers.step_worker.loop import WorkerLoop
from orderwright.workers.step_worker.mailbox import CallResult, Mailbox
from orderwright.workers.step_worker.service_calls import CallDispatcher
from orderwright.workers.step_worker.settings import WorkerSettings
from tests.kit.memory.breakers import MemoryBreakers
from tests.kit.memory.store import MemoryStore
from tests.kit.orders import NOON
from tests.kit.shop.pipeline import WAREHOUSES, InProcessPipeline, RecordingGateway

BUSY = Transient("status 503")


class FailingGateway(RecordingGateway):
    """Raises `error` for the requests of one type, if they belong to the `failing` orders."""

    def __init__(self, request_type, error):
        super().__init__()
        steps = {"erp": CustomStep("erp", before="allocate", run=lambda _order, _key: StepResult.done())}
        router = replace(self.services.gateways(), custom_steps=CustomStepCaller(steps))
        self._outside = DecryptingGateway(router, self.key_store)
        self.request_type = request_type
        self.error = error
        self.failing = {"o1"}
        self.failures = 0
        self.during_next_failure = []

    def call(self, request, **options):
        if isinstance(request, self.request_type) and request.key.startswith(tuple(self.failing)):
            self.failures += 1
            if self.during_next_failure:
                self.during_next_failure.pop()()
            raise self.error
        return super().call(request, **options)


class LowTrafficShop(InProcessPipeline):
    """A shop with two workers and the order `o1`, whose requests of one type fail."""

    def __init__(self, request_type=outside.BuyLabel, error=BUSY, *, live=None, **settings):
        self.seconds = 0.0
        self.rng = Random(1)
        store = MemoryStore(lambda: NOON + timedelta(seconds=self.seconds), self.rng.random)
        super().__init__(store, FailingGateway(request_type, error))
        self.policy = Policy(has_custom_steps=True, sender="service")
        self.retry = retries(effective(Settings.model_validate(settings), Revision(values=live or {})).settings)
        self.breaker_store = MemoryBreakers(store.now, lambda steps, _: sum(j.key.step in steps for j in self._due()))
        self.restart()
        self.receive("cup")
        self.receive("pot")
        self.place("o1")

    def restart(self):
        self.loops = [self.new_loop(), self.new_loop()]

    def new_loop(self):
        def clock():
            return self.seconds

        mailbox = Mailbox()
        breakers = SharedBreakers(
            self.breaker_store,
            process="w",
            clock=clock,
            random=self.rng.random,
        )
        lease = WorkerLease(self.store, "w", timedelta(days=9), lambda: None, clock)
        calls = CallDispatcher(
            self.world,
            lambda job, response: mailbox.put(CallResult(job, response)),
            threads=0,
            breakers=breakers,
            clock=clock,
            lease=lease.current_epoch,
        )
        deps = Dependencies(
            store=self.store,
            calls=calls,
            send_wakeups=lambda _: None,
            mailbox=mailbox,
            lease=lease,
            breakers=breakers,
            grants=breakers,
            clock=clock,
            random=self.rng.random,
        )
        settings = WorkerSettings(
            name="w",
            threads=0,
            retry=self.retry,
            policy=self.policy,
            warehouses=WAREHOUSES,
            sweep=timedelta(seconds=0.1),
        )
        return WorkerLoop(deps, settings)

    def run(self, *, minutes, loops=None, tick_s=5.0):
        """Let a random worker finish the due jobs at each tick."""
        until = self.seconds + minutes * 60
        while self.seconds < until:
            self.seconds += tick_s
            loop = self.rng.choice(loops or self.loops)
            loop.run_once()
            while len(loop.in_flight):
                self.seconds += 0.01
                loop.run_once()

    def dead(self):
        return {letter.order_id for letter in self.store.dead_letters()}

    def _due(self):
        return [job for job in self.store.runs() if job.state == "ready" and job.due_at <= self.store.now()]
