"""Test that workers tell an outage from a failing order when a shop has very few orders.

Real worker loops and breakers run with the default retry settings on a fake clock.
"""

from dataclasses import replace
from datetime import timedelta
from random import Random

import pytest

from orderwright import CustomStep, StepResult
from orderwright.application.breakers.shared_breakers import SharedBreakers
from orderwright.application.ports.settings_store import Revision
from orderwright.application.settings.runtime_settings import effective
from orderwright.application.settings.startup_settings import Settings
from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown, Transient, Unavailable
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
ERRORS = [BUSY, Unavailable("connection refused"), OutcomeUnknown("timed out"), ConnectionError("in a custom adapter")]
REQUESTS = [
    outside.AssessRisk,
    outside.AuthorizePayment,
    outside.CallCustomStep,
    outside.BuyLabel,
    outside.PickParcel,
    outside.CapturePayment,
    outside.NotifyCustomer,
]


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


@pytest.mark.parametrize("error", ERRORS, ids=str)
@pytest.mark.parametrize("request_type", REQUESTS)
def test_a_single_order_continues_after_an_outage_with_a_restart(request_type, error):
    shop = LowTrafficShop(request_type, error)
    shop.run(minutes=60, tick_s=60)
    shop.restart()
    shop.run(minutes=60, tick_s=60)
    assert shop.world.failures > 20
    shop.world.failing.clear()
    shop.run(minutes=30, tick_s=60)
    assert shop.dead() == set()
    assert shop.is_idle()
    assert list(shop.world.captures().values()) == [1]


def test_an_order_becomes_a_dead_letter_after_a_success_on_a_worker_that_has_since_stopped():
    shop = LowTrafficShop(error=Transient("status 503", retry_after_s=600))
    shop.run(minutes=120, tick_s=600)
    shop.place("o2")
    shop.run(minutes=0.2, tick_s=1)
    assert shop.dead() == set()
    shop.restart()
    shop.run(minutes=60, tick_s=60)
    assert shop.dead() == {"o1"}


def test_a_success_during_the_last_failing_call_does_not_end_the_retries():
    shop = LowTrafficShop()
    shop.run(minutes=10)

    def recover():
        shop.world.failing.clear()
        shop.place("o2")
        shop.run(minutes=0.2, loops=[shop.new_loop()], tick_s=1)
        assert shop.world.requests(outside.BuyLabel)

    shop.world.during_next_failure.append(recover)
    shop.run(minutes=10)
    assert shop.closed("o1", "o2")


def test_a_second_order_opens_the_breaker_and_both_continue():
    shop = LowTrafficShop()
    shop.run(minutes=10)
    assert not shop.breaker_store.transitions()
    shop.world.failing.add("o2")
    shop.place("o2")
    shop.run(minutes=10)
    assert shop.breaker_store.transitions()
    shop.world.failing.clear()
    shop.run(minutes=10)
    assert shop.closed("o1", "o2")


@pytest.mark.parametrize("backoff_cap_s", [0.5, 60])
def test_the_wait_ends_at_the_retry_deadline(backoff_cap_s):
    shop = LowTrafficShop(give_up_after_s=240, backoff_cap_s=backoff_cap_s)
    shop.run(minutes=4, tick_s=0.5)
    assert shop.dead() == set()
    shop.run(minutes=2)
    assert shop.dead() == {"o1"}


@pytest.mark.parametrize("is_live", [False, True])
@pytest.mark.parametrize(
    ("request_type", "settings", "calls"),
    [
        (outside.BuyLabel, {"attempts": 8}, 8),
        (outside.BuyLabel, {"attempts": 3, "retries": {"carrier": {"backoff_s": 1}}}, 3),
        (outside.BuyLabel, {"retries": {"label": {"attempts": 2}}}, 2),
        (outside.AuthorizePayment, {"retries": {"payment": {"attempts": 20}}}, 20),
    ],
)
def test_an_attempt_limit_that_the_operator_sets_is_strict(request_type, settings, calls, is_live):
    shop = LowTrafficShop(request_type, live=settings) if is_live else LowTrafficShop(request_type, **settings)
    shop.run(minutes=120, tick_s=60)
    assert shop.dead() == {"o1"}
    assert shop.world.failures == calls


def test_other_retry_settings_do_not_make_the_default_attempt_limit_strict():
    shop = LowTrafficShop(outside.AuthorizePayment, live={"retries": {"payment": {"backoff_cap_s": 10}}})
    shop.run(minutes=10)
    assert shop.world.failures > 20
    assert shop.dead() == set()


@pytest.mark.parametrize("options", [{"remembered": True}, {"may_duplicate": True}])
def test_a_call_whose_repetition_is_useless_or_harmful_does_not_wait(options):
    shop = LowTrafficShop(error=OutcomeUnknown("status 500", **options))
    shop.run(minutes=10)
    assert shop.dead() == {"o1"}


def test_orders_that_always_fail_become_dead_letters_while_others_are_served():
    shop = LowTrafficShop(outside.AuthorizePayment, OutcomeUnknown("status 500"), retries={})
    shop.world.failing.add("o2")
    shop.place("o2")

    def serve(numbers):
        for number in numbers:
            shop.place(f"good-{number}")
            shop.run(minutes=1, tick_s=0.5)

    serve(range(30))
    assert shop.dead() == {"o1", "o2"}
    failures = shop.world.failures
    assert failures < 100
    transitions = len(shop.breaker_store.transitions("payment", 10_000))
    serve(range(30, 40))
    assert len(shop.breaker_store.transitions("payment", 10_000)) <= transitions + 2
    assert shop.world.failures == failures
