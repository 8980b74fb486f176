"""When a worker lets its next batch fill. The loop's clock stands still, as on an infinitely fast machine."""

from datetime import timedelta
from functools import partial
from unittest.mock import Mock, call

import pytest

from orderwright.workers.step_worker import worker as worker_module
from orderwright.workers.step_worker.dependencies import Dependencies
from orderwright.workers.step_worker.loop import BATCH_INTERVAL_S
from tests.kit.shop.pipeline import running_workers, step_once
from tests.kit.waiting import await_that


@pytest.fixture(autouse=True)
def _stopped_clock(monkeypatch):
    monkeypatch.setattr(worker_module, "Dependencies", partial(Dependencies, clock=lambda: 0.0))


def process(shop, count, **settings):
    """Process new orders, and return each iteration's pause with the number of orders that no worker has started."""
    shop.receive("cup")
    shop.receive("pot")
    worker = shop.worker(**settings)
    orders = [f"o{number}" for number in range(count)]
    shop.place(*orders)
    shop.wake(worker, *orders)
    iterations = []
    for _ in range(100):
        step_once(worker)
        unstarted = sum(job.state == "ready" and job.key.step == "risk" for job in shop.store.runs())
        iterations.append((worker.loop.pause_s(), unstarted))
    assert shop.closed(*orders)
    return iterations


def test_a_lone_order_never_waits(shop):
    assert {pause_s for pause_s, _ in process(shop, 1)} == {0}


@pytest.mark.parametrize("limit", [{"batch": 10}, {"in_flight": 20}], ids=str)
def test_a_worker_under_load_pauses_only_once_its_backlog_is_gone(shop, limit):
    iterations = process(shop, 60, **limit)
    assert {unstarted for pause_s, unstarted in iterations if pause_s} == {0}


def test_a_running_worker_waits_for_the_pause_that_its_load_requires(shop, monkeypatch):
    process(shop, 60, stuck_after=timedelta.max)  # the watchdog reads the real clock
    [worker] = shop.workers
    wait = Mock(wraps=worker._stop.wait)
    monkeypatch.setattr(worker._stop, "wait", wait)
    with running_workers(worker):
        await_that(lambda: call(BATCH_INTERVAL_S) in wait.call_args_list, within_s=10)
