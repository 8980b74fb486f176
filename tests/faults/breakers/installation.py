"""Two real worker loops with the default settings, on a fake clock. Calls to one service take time and can fail."""

from collections import Counter, deque
from dataclasses import replace
from datetime import timedelta

from greenlet import getcurrent, greenlet

from orderwright import CustomStep, StepResult
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.user_calls.adapter_proxy import AdapterProxy
from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.bootstrap.process_config import breaker_limits, retries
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

CALL_THREADS = 16
SERVICES = {  # the breaker, the request that can fail, and the error of a failing order
    "built-in": ("payment", outside.AuthorizePayment, OutcomeUnknown("status 500")),
    "adapter": ("carrier", outside.BuyLabel, KeyError("weight")),
    "custom step": ("step:erp", outside.CallCustomStep, KeyError("product")),
}
STEPS = frozenset({Step.RISK, Step.AUTHORIZE, Step.CUSTOM, Step.ALLOCATE, Step.LABEL})


class UnreliableService(RecordingGateway):
    """Fails each order whose ID starts with `bad`, and the share `failure_rate` of all calls with `error`."""

    def __init__(self, kind, rng, clock):
        super().__init__()
        self.name, self._request_type, self._order_error = SERVICES[kind]
        self._rng = rng
        self._clock = clock
        self.latency_s = 0.05
        self.failure_rate = 0.0
        self.error = None
        self.served_at = {}
        self.calls_by_order = Counter()
        router = self.services.gateways()
        step = CustomStep("erp", before="allocate", run=self._run_step)
        adapter = AdapterProxy(_Carrier(router.carrier, self._raise_pending))
        router = replace(router, carrier=adapter, custom_steps=CustomStepCaller({"erp": step}))
        self._outside = DecryptingGateway(router, self.key_store)
        self._pending = []

    def call(self, request, **options):
        if not isinstance(request, self._request_type):
            return super().call(request, **options)
        order_id = request.key.partition(":")[0].partition("+")[0]
        self.calls_by_order[order_id] += 1
        ends_at = self._clock() + self.latency_s
        while self._clock() < ends_at:
            getcurrent().parent.switch()
        if self._rng.random() < self.failure_rate:
            self._pending.append(self.error)
        elif order_id.startswith("bad"):
            self._pending.append(self._order_error)
        if self.name == "payment":
            self._raise_pending()
        response = super().call(request, **options)
        self.served_at[order_id] = self._clock()
        return response

    def _raise_pending(self):
        if self._pending:
            raise self._pending.pop().with_traceback(None)

    def _run_step(self, _order, _key):
        self._raise_pending()
        return StepResult.done()


class _Carrier:
    def __init__(self, simulated, before_buying):
        self._simulated = simulated
        self._before_buying = before_buying

    def buy_label(self, request):
        self._before_buying()
        return self._simulated.buy_label(request)

    def __getattr__(self, name):
        return getattr(self._simulated, name)


class _ConcurrentCalls:
    """Runs each call through a real dispatcher, in a greenlet that can wait for the fake clock."""

    def __init__(self, new_dispatcher):
        self._new_dispatcher = new_dispatcher
        self._queued = deque()
        self._running = []

    def submit(self, call):
        self._queued.append(call)

    def poll(self):
        for running in self._running:
            running.switch()
        self._running = [running for running in self._running if not running.dead]
        while self._queued and len(self._running) < CALL_THREADS:
            running = greenlet(self._new_dispatcher().submit)
            running.switch(self._queued.popleft())
            if not running.dead:
                self._running.append(running)


class Installation(InProcessPipeline):
    """Takes orders as far as their labels."""

    def __init__(self, kind, rng, **settings):
        self.seconds = 0.0
        self.rng = rng
        self.settings = Settings.model_validate(settings)
        store = MemoryStore(lambda: NOON + timedelta(seconds=self.seconds), rng.random)
        super().__init__(store, UnreliableService(kind, rng, self._clock))
        self.policy = Policy(has_custom_steps=kind == "custom step")
        self.breaker_store = MemoryBreakers(store.now, self._count_waiting)
        self.placed_at = {}
        self._loops = [self._new_loop(), self._new_loop()]
        self.receive("cup", 100_000)
        self.receive("pot", 100_000)

    def submit(self, kinds, *, every_s):
        """Place a `good` or `bad` order for each of the kinds. Return the IDs of the good ones."""
        ids = [f"{kind}-{number}" for number, kind in enumerate(kinds, len(self.placed_at))]
        for order_id in ids:
            self.place(order_id)
            self.placed_at[order_id] = self.seconds
            self.run(every_s)
        return [order_id for order_id in ids if order_id.startswith("good")]

    def run(self, seconds, *, until=lambda: False):
        ends_at = self.seconds + seconds
        while self.seconds < ends_at and not until():
            is_busy = False
            for loop in self.rng.sample(self._loops, 2):
                finished = loop.counters.batches
                loop.run_once()
                is_busy |= bool(len(loop.in_flight)) or loop.counters.batches > finished
            self._forget_later_jobs()
            is_busy |= self.state() in {"half_open", "recovering"}
            self.seconds = min(ends_at, self.seconds + (0.06 if is_busy else 1.0))

    def longest_wait(self, orders):
        """Run until the service has answered these orders, and return the most seconds that one of them took."""
        served_at = self.world.served_at
        self.run(6 * 3600, until=lambda: set(orders) <= served_at.keys() | self.dead())
        assert set(orders) - served_at.keys() == set()
        return max(served_at[order_id] - self.placed_at[order_id] for order_id in orders)

    def dead(self):
        return {job.key.order_id for job in self.store.runs() if job.state == "dead"}

    def state(self):
        breaker = self.breaker_store.read()[1].get(self.world.name)
        return breaker.state if breaker else "closed"

    def openings(self):
        return sum(change.after == "open" for change in self.breaker_store.transitions(self.world.name, 10**6))

    def _clock(self):
        return self.seconds

    def _forget_later_jobs(self):
        """Delete the jobs that no worker runs, because the in-memory queue reads all rows for each claim."""
        table = self.store._work
        with self.store._changes.atomic():
            for job in table.rows():
                if job.key.step not in STEPS:
                    table._remove(job.key)
        table._orders = {order_id: jobs for order_id, jobs in table._orders.items() if jobs}

    def _count_waiting(self, steps, _limit):
        return len(self.store._work.due(self.store.runs(), steps))

    def _new_loop(self):
        mailbox = Mailbox()
        limits = breaker_limits(self.settings)
        breakers = SharedBreakers(
            self.breaker_store, process="w", limits=limits, clock=self._clock, random=self.rng.random
        )

        def deliver(job, response):
            mailbox.put(CallResult(job, response))

        calls = _ConcurrentCalls(
            lambda: CallDispatcher(self.world, deliver, threads=0, breakers=breakers, clock=self._clock)
        )
        deps = Dependencies(
            store=self.store,
            calls=calls,
            send_wakeups=lambda _: None,
            mailbox=mailbox,
            lease=WorkerLease(self.store, "w", timedelta(days=99), lambda: None, self._clock),
            breakers=breakers,
            grants=breakers,
            clock=self._clock,
            random=self.rng.random,
        )
        settings = WorkerSettings(
            name="w",
            steps=STEPS,
            retry=retries(self.settings),
            policy=self.policy,
            warehouses=WAREHOUSES,
            sweep=timedelta(seconds=0.1),
        )
        return WorkerLoop(deps, settings)
