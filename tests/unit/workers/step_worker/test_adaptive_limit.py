"""Tests of the adaptive concurrency limit, in virtual time."""

from statistics import mean

import pytest

from orderwright.infrastructure.simulator.settings import Capacity
from tests.kit.load_model import LoadModel, Service
from tests.kit.parameters import slow_after


def grown(**service):
    model = LoadModel(Service(0.3, **service), workers=1, ceiling=100)
    model.run(5)
    return model


@pytest.mark.parametrize("service", [{}, {"sigma": 0.5}, {"failure_share": 0.01}])
def test_limit_reaches_the_ceiling_within_seconds_while_latency_is_steady(service):
    assert 0.95 <= grown(**service).run(10) / (100 / 0.3) <= 1.03


@pytest.mark.parametrize("workers", slow_after(1, [1, 2, 6]))
@pytest.mark.parametrize(
    ("latency_s", "capacity"),
    [(0.002, {"per_s": 100}), (0.05, {"per_s": 100}), (1.0, {"per_s": 100}), (0.2, {"concurrent": 20})],
)
def test_workers_use_a_limited_service_fully_with_few_rejections(workers, latency_s, capacity):
    model = LoadModel(Service(latency_s, capacity=Capacity(**capacity)), workers=workers)
    model.run(20)
    assert 90 <= model.run(40) <= 103
    assert model.share("rejected") < 0.02
    assert model.outcomes["sent to breaker"] == 0


def test_a_burst_of_rejections_removes_only_the_excess_calls():
    model = grown(capacity=Capacity(concurrent=60))
    assert model.run(10) >= 0.9 * 60 / 0.3


def test_limit_grows_again_after_a_rate_limit_is_lifted():
    model = grown(capacity=Capacity(per_s=10))
    model.run(20)
    assert model.slots[0] < 8
    model.service.capacity = Capacity()
    model.run(40)
    assert model.slots == [100]


def test_workers_do_not_build_an_ever_longer_queue_at_the_service():
    model = LoadModel(Service(1.0, threads=60), workers=3)
    model.run(300)
    assert model.run(60) >= 0.9 * 60
    assert mean(model.latencies) < 2.1
    assert model.outcomes["failed"] == 0


def test_rising_latency_lowers_the_limit_until_it_proves_independent_of_load():
    model = grown()
    model.service.latency_s = 1.0
    model.run(20)
    assert (model.slots, model.limits[0].cause) == ([16], "latency")
    model.run(25)
    assert model.slots == [100]


def test_a_busy_worker_is_not_mistaken_for_a_slow_service():
    model = grown()
    model.local_delay_s = 0.7
    model.run(40)
    assert (model.slots, model.limits[0].cause) == ([100], "worker")


def test_limit_does_not_grow_when_latency_is_close_to_the_timeout():
    model = LoadModel(Service(3.5, sigma=0.05))
    model.run(60)
    assert model.slots == [16, 16]


def test_timeouts_return_the_limit_to_its_initial_value():
    model = grown()
    model.service.latency_s = 60
    model.run(11)
    assert (model.slots, model.limits[0].cause) == ([16], "failures")


def test_a_service_that_sheds_load_with_errors_gets_few_excess_calls():
    model = LoadModel(Service(0.3, capacity=Capacity(concurrent=60), overload="failed"))
    assert model.run(60) >= 0.9 * 60 / 0.3
    assert model.share("failed") < 0.02


def test_an_idle_limit_returns_to_its_initial_value():
    model = grown()
    model.limits[0].record_idle(model.now + 1)
    assert model.slots == [100]
    model.limits[0].record_idle(model.now + 6)
    assert model.slots == [16]


def test_limit_follows_falling_demand():
    model = grown()
    for number in range(1000):
        model.limits[0].record_success(model.now + number / 100, "call", 0.3, demand=20, local_delay_s=0)
    assert model.slots == [40]


def test_a_shift_toward_a_slower_operation_is_not_rising_latency():
    model = grown()
    for number in range(1000):
        model.limits[0].record_success(model.now + number / 100, "label", 1.5, demand=500, local_delay_s=0)
    assert model.slots == [100]
