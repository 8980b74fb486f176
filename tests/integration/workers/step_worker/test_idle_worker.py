"""An idle worker sends one query per sweep, and still finds every job and breaker that needs it."""

from datetime import timedelta
from unittest.mock import Mock

import pytest

from orderwright.application.pipeline.breakers.worker_interfaces import AllClosed
from orderwright.domain.process.core.jobs import Step
from orderwright.workers.step_worker import loop
from tests.kit.contracts.store_helpers import claim_due
from tests.kit.shop.pipeline import expedite_runs, step_once
from tests.kit.worker_fakes import rows


class CachedBreakers(AllClosed):
    """Breakers that learn of `stored_open` only when they are refreshed."""

    stored_open = cached_open = frozenset()

    def refresh(self):
        self.cached_open = self.stored_open

    def limited(self):
        return self.cached_open

    def grant(self, _dependency, _requested, /):
        return 0


@pytest.fixture(autouse=True)
def _idle_at_once(monkeypatch):
    monkeypatch.setattr(loop, "IDLE_AFTER_S", 0.0)


def idle_worker(shop, **options):
    worker = shop.worker(sweep=timedelta(0), resync_interval=timedelta(hours=1), **options)
    step_once(worker)
    return worker


@pytest.mark.parametrize("options", [{"paused": frozenset({Step.RISK})}, {"steps": frozenset({Step.LABEL})}])
def test_a_sweep_takes_one_query_if_no_job_can_be_claimed(shop, options):
    shop.place("o1")
    expedite_runs(shop)
    store = Mock(wraps=shop.store)
    worker = idle_worker(shop, store=store, **options)
    store.reset_mock()
    step_once(worker)
    assert [name for name, *_ in store.method_calls] == ["seconds_until_due"]


@pytest.mark.parametrize("is_announced_by_relay", [False, True])
def test_the_next_sweep_claims_a_job_whose_wakeup_was_lost(shop, is_announced_by_relay):
    worker = idle_worker(shop)
    shop.place("o1")
    if is_announced_by_relay:
        expedite_runs(shop)
        assert shop.store.take_due_wakeups(9, list(Step))
    step_once(worker)
    assert worker.loop.counters.swept == 1


def test_the_next_sweep_requeues_the_job_of_a_dead_worker(shop):
    worker = idle_worker(shop, paused=frozenset(Step))
    shop.place("o1")
    dead = shop.store.register("dead", timedelta(minutes=1))
    assert claim_due(shop.store, 100, [Step.RISK], dead)
    shop.store.renew(dead, timedelta(0))
    step_once(worker)
    assert [(job.state, job.crashes) for job in shop.store.runs("o1")] == [("ready", 1)]


def test_a_breaker_that_opened_meanwhile_stops_the_next_job(shop):
    breakers = CachedBreakers()
    worker = idle_worker(shop, breakers=breakers, grants=breakers)
    breakers.stored_open = frozenset({"risk"})
    step_once(worker)
    shop.place("o1")
    shop.wake(worker, "o1")
    step_once(worker)
    assert breakers.limited() == {"risk"}
    assert rows(shop, Step.RISK) == [("ready", 0, None)]
