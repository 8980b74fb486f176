"""A worker releases backorders in large batches, but only while the services keep up and no new order is waiting."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright.application.breakers.rate_limiter import RateLimiter
from orderwright.application.breakers.worker_interfaces import AllClosed
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.infrastructure.simulator.settings import Behavior
from orderwright.workers.step_worker.mailbox import WakeUp
from tests.kit.shop.pipeline import step_once
from tests.kit.shop.shop import Shop
from tests.kit.worker_fakes import FakeTokenBucket

SLOTS = 4
BATCH = 40
BACKORDERS = [f"w{number:03}" for number in range(2 * BATCH)]
ROUTINE_LIMIT = 2 * SLOTS


class ReleasingShop(Shop):
    """A shop whose backorders are due. Each call ends before the next batch, and a label takes `label_s`."""

    def __init__(self):
        self.bucket = FakeTokenBucket(0)
        self.limiter = RateLimiter(AllClosed(), self.bucket)
        super().__init__(Policy(), ["north"], behavior=Behavior(transit_ms=3_600_000))
        self.labels = []
        self.label_s = 0.0
        self.accept(*BACKORDERS)
        self.run_until(self.is_idle)
        self.receive("cup", 10_000)

    def worker(self, **settings):
        worker = super().worker(grants=self.limiter, **settings | {"batch": BATCH, "sweep": timedelta(days=1)})
        call_service = worker.calls._call_service

        def record(queued, caller):
            if queued.call.job.key.step is Step.LABEL:
                self.labels.append(queued.call.job.key.order_id)
            return call_service(queued, caller)

        worker.calls._call_service = record
        worker.calls._clock = lambda: len(self.labels) * self.label_s
        return worker

    def send_wakeups(self, pairs):
        for step, order_id in pairs:
            self.workers[0].mailbox.put(WakeUp([order_id], lambda: None, steps=[Step(step)]))

    def accept(self, *order_ids):
        self.place(*order_ids)
        self.send_wakeups((Step.RISK, order_id) for order_id in order_ids)

    def is_idle(self):
        is_due = any(job.due_at <= self.store.now() for job in self.store.runs())
        return not is_due and not self.workers[0].loop.is_busy()

    def run_until(self, condition):
        """Return the number of labels that each iteration of the worker bought."""
        bought = []
        while not condition():
            assert len(bought) < 200, "the worker did not finish"
            before = len(self.labels)
            self.bucket.tokens = 5
            step_once(self.workers[0])
            bought.append(len(self.labels) - before)
        return bought


@pytest.fixture
def shop(monkeypatch):
    monkeypatch.setattr("orderwright.workers.step_worker.service_calls.DEFAULT_THREADS", SLOTS)
    monkeypatch.setattr("orderwright.workers.step_worker.service_calls.INLINE_BUDGET_S", float("inf"))
    monkeypatch.setattr("orderwright.workers.step_worker.job_claiming.GRANT_INTERVAL_S", 0)
    monkeypatch.setattr("orderwright.workers.step_worker.job_claiming.IDLE_GRANT_INTERVAL_S", 0)
    with closing(ReleasingShop()) as shop:
        yield shop


def test_backorders_fill_the_batch_once_the_carrier_has_kept_up(shop):
    assert shop.run_until(shop.is_idle)[:2] == [ROUTINE_LIMIT, BATCH - ROUTINE_LIMIT]
    assert sorted(shop.labels) == BACKORDERS


def test_a_slow_carrier_gets_no_large_batch_even_if_the_worker_is_slower(shop):
    shop.label_s = 0.1
    assert max(shop.run_until(shop.is_idle)) <= ROUTINE_LIMIT


def test_a_waiting_order_prevents_a_large_batch(shop):
    shop.run_until(lambda: shop.labels)
    shop.accept("new")
    assert max(shop.run_until(lambda: "new" in shop.labels)) <= ROUTINE_LIMIT + 1


@pytest.mark.parametrize("rates", [{}, {"carrier": 5}], ids=["no rate limit", "rate limit"])
def test_a_new_order_overtakes_the_rest_of_a_fast_release(shop, rates):
    shop.limiter.set_rates(rates)
    shop.run_until(lambda: len(shop.labels) > ROUTINE_LIMIT)
    shop.accept("new")
    assert sum(shop.run_until(lambda: "new" in shop.labels)) <= 5 * SLOTS
    shop.run_until(shop.is_idle)
    assert sorted(shop.labels) == ["new", *BACKORDERS]
