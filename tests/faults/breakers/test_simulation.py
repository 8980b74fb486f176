"""A breaker judges the service, not the orders.

A seed selects the kind of service and the traffic. One installation then goes through all episodes in random order.
"""

import os
from random import Random

import pytest

from orderwright.domain.errors import OutcomeUnknown, Transient, Unavailable
from tests.faults.breakers.installation import CALL_THREADS, SERVICES, Installation

SEEDS = int(os.environ.get("ORDERWRIGHT_TEST_BREAKER_SEEDS", "30"))
COMMIT_SEEDS = {1, 3, 4, 5}  # each service in a quiet shop, and one in a busy shop, which takes five times as long
PROBE_INTERVAL_S = 18  # `breaker_open_cap_s` with the largest jitter
PROCESSING_S = 3  # the steps before the service, and the workers' polling
SERVER_ERRORS = [Transient("status 503"), OutcomeUnknown("timed out"), ConnectionError("reset")]


def healthy(shop, every_s):
    """Failing orders that earlier episodes have left become dead letters, and no other order does."""
    orders = shop.submit(["good"] * 12, every_s=max(every_s, 1))
    assert shop.longest_wait(orders) <= PROBE_INTERVAL_S + PROCESSING_S
    failing = {order_id for order_id in shop.placed_at if order_id.startswith("bad")}
    shop.run(3 * 3600, until=lambda: shop.dead() >= failing and shop.state() == "closed")
    assert (shop.dead(), shop.state()) == (failing, "closed")


def failing_orders_first(shop, every_s):
    shop.submit(["bad"] * shop.rng.choice([0, 1, 2, 12, 40, 100]), every_s=shop.rng.choice([0, min(every_s, 2)]))
    shop.run(shop.rng.uniform(0, 120))
    orders = shop.submit(["good"] * 4, every_s=every_s)
    assert shop.longest_wait(orders) <= PROBE_INTERVAL_S + PROCESSING_S


def failing_orders_among_good_ones(shop, every_s):
    kinds = ["bad"] * shop.rng.randint(0, 100) + ["good"] * shop.rng.randint(1, 8)
    shop.rng.shuffle(kinds)
    orders = shop.submit(kinds, every_s=shop.rng.choice([0, min(every_s, 2)]))
    assert shop.longest_wait(orders) <= PROBE_INTERVAL_S + PROCESSING_S


def slow_service(shop, every_s):
    openings = shop.openings()
    shop.world.latency_s = shop.rng.uniform(4.5, 14)
    orders = shop.submit(["good"] * (100 if every_s < 1 else 5), every_s=every_s)
    rounds = len(orders) // CALL_THREADS + 1
    assert shop.longest_wait(orders) <= rounds * shop.world.latency_s + PROCESSING_S
    assert shop.openings() == openings
    shop.world.latency_s = 0.05


def outage(shop, every_s):
    calls = shop.world.calls_by_order.total()
    openings = shop.openings()
    shop.world.error = shop.rng.choice([*SERVER_ERRORS, Unavailable("connection refused")])
    shop.world.failure_rate = 1.0
    orders = shop.submit(["good"] * (300 if every_s < 1 else 3) + ["bad"] * shop.rng.choice([0, 12]), every_s=every_s)
    shop.run(shop.rng.uniform(120, 400))
    assert shop.state() in {"open", "half_open"}
    before_opening = 2 * (50 + CALL_THREADS)  # half of a worker's window, which can be full of recent successes
    new_orders = 100
    probes = 3 * (shop.openings() - openings)
    assert shop.world.calls_by_order.total() - calls <= before_opening + new_orders + probes
    shop.world.failure_rate = 0.0
    shop.longest_wait(orders)


def flaky_service(shop, every_s):
    openings = shop.openings()
    shop.world.error = shop.rng.choice(SERVER_ERRORS)
    shop.world.failure_rate = shop.rng.uniform(0.65, 0.9)
    while every_s >= 1:  # until a retry succeeds, an unlucky order looks like a failing one (docs/reliability.md)
        [order] = shop.submit(["good"], every_s=0)
        shop.longest_wait([order])
        if shop.world.calls_by_order[order] > 1:
            break
    orders = shop.submit(["good"] * (150 if every_s < 1 else 20) + ["bad"] * shop.rng.choice([0, 4]), every_s=every_s)
    shop.longest_wait(orders)
    assert every_s >= 1 or shop.openings() > openings
    shop.world.failure_rate = 0.0


EPISODES = [failing_orders_first, failing_orders_among_good_ones, slow_service, outage, flaky_service]


@pytest.mark.parametrize(
    "seed", [pytest.param(n, marks=() if n in COMMIT_SEEDS else pytest.mark.night) for n in range(SEEDS)]
)
def test_good_orders_are_served_and_only_failing_orders_become_dead_letters(seed):
    rng = Random(seed)
    shop = Installation(list(SERVICES)[seed % 3], rng)
    every_s = rng.uniform(15, 90) if seed % 2 else rng.uniform(0.05, 0.2)
    for episode in rng.sample(EPISODES, len(EPISODES)):
        episode(shop, every_s)
        healthy(shop, every_s)


def test_twelve_failing_orders_become_dead_letters_after_a_single_success():
    shop = Installation("custom step", Random(1))
    shop.submit(["bad"] * 12, every_s=0)
    shop.run(120)
    assert shop.longest_wait(shop.submit(["good"], every_s=0)) <= PROBE_INTERVAL_S + PROCESSING_S
    assert shop.longest_wait(shop.submit(["good"], every_s=0)) <= PROCESSING_S
    shop.run(300)
    assert (len(shop.dead()), shop.state()) == (12, "closed")


def test_a_good_order_overtakes_more_failing_orders_than_the_breaker_tries_at_once():
    shop = Installation("custom step", Random(1))
    shop.submit(["bad"] * 400, every_s=0)
    shop.run(60)
    assert shop.longest_wait(shop.submit(["good"], every_s=0)) <= PROBE_INTERVAL_S + PROCESSING_S


@pytest.mark.parametrize("setting", [{"breaker_slow_call_s": 4}, {"breaker_slow_rate": 0.8}])
def test_slow_calls_open_the_breaker_of_a_shop_that_has_set_a_threshold(setting):
    shop = Installation("adapter", Random(1), **setting)
    shop.world.latency_s = 5
    shop.submit(["good"] * 100, every_s=0)
    shop.run(40)
    assert shop.openings() > 1


@pytest.mark.parametrize("settings", [{"attempts": 5}, {"give_up_after_s": 60}])
def test_an_open_breaker_suspends_the_limits_that_a_shop_has_set(settings):
    shop = Installation("adapter", Random(1), **settings)
    shop.world.error = Transient("status 503")
    shop.world.failure_rate = 1.0
    orders = shop.submit(["good"] * 40, every_s=0)
    shop.run(900)
    shop.world.failure_rate = 0.15
    shop.longest_wait(orders)


def test_a_good_order_that_fails_once_stays_ahead_of_failing_orders():
    shop = Installation("adapter", Random(1))
    shop.submit(["bad"] * 60, every_s=0)
    shop.run(120)
    shop.world.error = Transient("status 503")
    shop.world.failure_rate = 1.0
    [order] = shop.submit(["good"], every_s=0)
    shop.run(60, until=lambda: shop.world.calls_by_order[order] and shop.state() == "open")
    shop.world.failure_rate = 0.0
    assert shop.longest_wait([order]) <= 2 * PROBE_INTERVAL_S + PROCESSING_S


@pytest.mark.parametrize("place", [0, 40])
def test_the_first_and_the_last_order_of_a_batch_do_not_wait_for_its_slow_failures(place):
    shop = Installation("custom step", Random(1))
    shop.world.latency_s = 10
    shop.submit(["bad"] * 12, every_s=0)
    shop.run(120)
    shop.run(60, until=lambda: shop.state() == "half_open")
    shop.run(60, until=lambda: shop.state() == "open")
    orders = shop.submit(["bad"] * place + ["good"] + ["bad"] * (40 - place), every_s=0.1)
    assert shop.longest_wait(orders) <= PROBE_INTERVAL_S + shop.world.latency_s + PROCESSING_S


def test_an_old_successful_retry_does_not_protect_failing_orders():
    shop = Installation("adapter", Random(1))
    shop.world.error = Transient("status 503")
    shop.world.failure_rate = 1.0
    shop.submit(["good"], every_s=5)
    shop.world.failure_rate = 0.0
    shop.submit(["bad"] * 12, every_s=80)
    shop.submit(["good"], every_s=400)
    assert (len(shop.dead()), shop.state()) == (12, "closed")


def test_an_outage_of_stripe_reaches_few_payments():
    shop = Installation("built-in", Random(1), payment_service="stripe", stripe_secret_key="sk_test_example")
    shop.world.error = OutcomeUnknown("status 500")
    shop.world.failure_rate = 1.0
    shop.submit(["good"] * 100, every_s=0.5)
    assert len(shop.world.calls_by_order) <= 30


@pytest.mark.night
def test_a_second_outage_does_not_send_a_large_backlog_back_to_the_rate_of_a_quiet_hour():
    shop = Installation("built-in", Random(1))
    shop.submit(["good"] * 10, every_s=1)
    shop.world.error = Unavailable("connection refused")
    orders = shop.submit(["good"] * 500, every_s=0)
    for outage_s, healthy_s in ((4, 65), (6, 0)):
        shop.world.failure_rate = 1.0
        shop.run(outage_s)
        assert shop.state() in {"open", "half_open"}
        shop.world.failure_rate = 0.0
        shop.run(healthy_s)
    shop.run(90, until=lambda: set(orders) <= shop.world.served_at.keys())
    assert set(orders) <= shop.world.served_at.keys()
