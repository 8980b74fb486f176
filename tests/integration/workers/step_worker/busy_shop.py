"""A shop with a steady stream of orders, whose real worker loops, relay and circuit breakers run on a fake clock."""

from dataclasses import replace
from datetime import timedelta
from itertools import count
from random import Random

from orderwright.application.pipeline.breakers.rate_limiter import RateLimiter
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.domain import outside
from orderwright.domain.errors import Transient
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.bootstrap.process_config import retries
from orderwright.infrastructure.messaging.wakeups import split_into_batches
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.lease import WorkerLease
from orderwright.workers.step_worker.loop import WorkerLoop
from orderwright.workers.step_worker.mailbox import CallResult, Mailbox, WakeUp
from orderwright.workers.step_worker.service_calls import CallDispatcher
from orderwright.workers.step_worker.settings import WorkerSettings
from tests.kit.memory.breakers import MemoryBreakers
from tests.kit.memory.store import MemoryStore
from tests.kit.orders import NOON
from tests.kit.shop.pipeline import WAREHOUSES, InProcessPipeline, RecordingGateway

TICK_S = 0.1
CALL_S = 0.25
PAYMENT_REQUESTS = (outside.AuthorizePayment, outside.CapturePayment)


class Gateway(RecordingGateway):
    """Fails every payment request during an outage, and the authorization of every order whose ID starts with "bad"."""

    def __init__(self, clock):
        super().__init__()
        self.clock = clock
        self.is_down = False
        self.paid_at = {}

    def call(self, request, **options):
        is_authorization = isinstance(request, outside.AuthorizePayment)
        if (self.is_down and isinstance(request, PAYMENT_REQUESTS)) or (is_authorization and request.key[:3] == "bad"):
            raise Transient("status 503")
        if is_authorization:
            self.paid_at.setdefault(request.order_id, self.clock())
        return super().call(request, **options)


class TokenBucket:
    """One bucket for all services, which holds at most a fifth of a second's tokens."""

    def __init__(self, clock):
        self.clock = clock
        self.next_at = 0.0

    def take(self, _dependency, wanted, rate):
        start = max(self.next_at, self.clock() - max(0.2, 1 / rate))
        taken = min(wanted, int((self.clock() - start) * rate + 1e-6))
        self.next_at = start + taken / rate
        return taken

    def return_unused(self, _dependency, tokens, rate):
        self.next_at -= tokens / rate


class Worker:
    """A worker loop whose calls each take `CALL_S`."""

    def __init__(self, shop):
        self.shop = shop
        self.mailbox = Mailbox()
        self.running = []
        clock, random = shop.clock, shop.rng.random
        breakers = SharedBreakers(shop.breaker_store, process="w", clock=clock, random=random)
        grants = RateLimiter(breakers, shop.bucket)
        grants.set_rates(shop.rates)
        self.lease = WorkerLease(shop.store, "w", timedelta(days=9), lambda: None, clock)
        calls = CallDispatcher(
            shop.world,
            lambda job, response: self.mailbox.put(CallResult(job, response)),
            threads=0,
            breakers=breakers,
            clock=clock,
            lease=self.lease.current_epoch,
        )
        self.execute = calls.submit
        calls.submit = lambda call: self.running.append((clock() + CALL_S, call))
        deps = Dependencies(
            store=shop.store,
            calls=calls,
            send_wakeups=shop.send_wakeups,
            mailbox=self.mailbox,
            lease=self.lease,
            breakers=breakers,
            grants=grants,
            prefetch_limit=lambda _service: 32,
            clock=clock,
            random=random,
        )
        self.loop = WorkerLoop(deps, shop.settings)

    def tick(self):
        while self.running and self.running[0][0] <= self.shop.seconds:
            self.execute(self.running.pop(0)[1])
        self.loop.run_once()
        while self.loop.in_flight.waiting:
            self.loop.run_once()


class BusyShop(InProcessPipeline):
    def __init__(self, *, seed=1, workers=2, rates=None):
        self.seconds = 0.0
        self.rng = Random(seed)
        store = MemoryStore(lambda: NOON + timedelta(seconds=self.seconds), self.rng.random)
        super().__init__(store, Gateway(self.clock))
        self.rates = rates or {}
        self.bucket = TokenBucket(self.clock)
        self.breaker_store = MemoryBreakers(store.now, lambda steps, _: sum(j.key.step in steps for j in self._due()))
        self.settings = WorkerSettings(name="w", threads=0, retry=retries(Settings()), warehouses=WAREHOUSES)
        self.numbers = count()
        self.accepted_at = {}
        self.receive("cup", 10_000)
        self.receive("pot", 10_000)
        self.workers = [Worker(self) for _ in range(workers)]

    def clock(self):
        return self.seconds

    def send_wakeups(self, pairs):
        pairs = list(pairs)
        for step in dict.fromkeys(step for step, _ in pairs):
            for batch in split_into_batches(step, [order_id for name, order_id in pairs if name == step], size=20):
                self.rng.choice(self.workers).mailbox.put(WakeUp(batch.orders, lambda: None, steps=[Step(step)]))

    def accept(self, prefix, orders=1):
        """Submit single orders at the same moment, and return their IDs."""
        order_ids = [f"{prefix}-{next(self.numbers):04}" for _ in range(orders)]
        self.place(*order_ids)
        self.accepted_at |= dict.fromkeys(order_ids, self.seconds)
        self.send_wakeups((Step.RISK, order_id) for order_id in order_ids)
        return order_ids

    def run(self, seconds, *, orders_per_s=0):
        """Let time pass while healthy orders arrive at regular intervals, and return their IDs."""
        order_ids = []
        for tick in range(1, round(seconds / TICK_S) + 1):
            self.seconds = round(self.seconds + TICK_S + 1e-6, 6)  # so that no rounding error skips a grant interval
            if arrivals := int(tick * TICK_S * orders_per_s) - len(order_ids):
                order_ids += self.accept("good", arrivals)
            self.send_wakeups(self.store.take_due_wakeups(1000, list(Step)))
            for worker in self.workers:
                worker.tick()
        return order_ids

    def pause(self, *steps):
        """Pause these steps, and resume all others."""
        self.settings = replace(self.settings, paused=frozenset(steps))
        for worker in self.workers:
            worker.loop.apply_settings(self.settings)

    def kill(self):
        """Replace every worker, and let the leases expire at once."""
        for worker in self.workers:
            self.store.renew(worker.lease.current, timedelta(0))
        self.workers = [Worker(self) for _ in self.workers]
        self.store.requeue_orphans()

    def wait_s(self, order_id):
        """Return how long the order has waited for its authorization."""
        return self.world.paid_at.get(order_id, self.seconds) - self.accepted_at[order_id]

    def _due(self):
        return [job for job in self.store.runs() if job.state == "ready" and job.due_at <= self.store.now()]
