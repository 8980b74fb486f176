"""Test how long healthy orders wait for their payment beside outages, pauses, rate limits, kills and failing orders.

All times are simulated.
"""

import pytest

from orderwright.application.pipeline.breakers.model import State
from orderwright.domain.process.core.jobs import Step
from tests.integration.workers.step_worker.busy_shop import BusyShop


def outage(shop, seconds, *, orders_per_s):
    shop.world.is_down = True
    orders = shop.run(seconds, orders_per_s=orders_per_s)
    shop.world.is_down = False
    return orders


def kill_during_authorization(shop, order_id):
    for _ in range(600):
        if any(job.key.step is Step.AUTHORIZE and job.state == "running" for job in shop.store.runs(order_id)):
            return shop.kill()
        shop.run(0.1)
    raise AssertionError("no worker started the authorization")


def longest_wait_s(shop, orders):
    assert set(orders) <= shop.world.paid_at.keys()
    return max(map(shop.wait_s, orders))


def states(shop):
    return [transition.after for transition in reversed(shop.breaker_store.transitions("payment"))]


def test_payments_that_fail_in_a_short_outage_keep_their_place():
    shop = BusyShop()
    shop.run(10, orders_per_s=4)
    failed = outage(shop, 8, orders_per_s=4)
    shop.run(20, orders_per_s=4)
    assert State.OPEN in states(shop)
    assert longest_wait_s(shop, failed) < 20


def test_new_customers_do_not_wait_for_the_backlog_of_a_long_outage():
    shop = BusyShop()
    shop.run(10, orders_per_s=2)
    backlog = outage(shop, 40, orders_per_s=2)
    shop.run(30, orders_per_s=2)
    customers = shop.run(10, orders_per_s=2)
    shop.run(2)
    assert 0 < len(shop.world.paid_at.keys() & backlog) < len(backlog)
    assert longest_wait_s(shop, customers) < 2


def test_orders_that_always_fail_delay_healthy_ones_only_briefly():
    shop = BusyShop()
    shop.run(10, orders_per_s=2)
    shop.accept("bad", 100)
    healthy = shop.run(30, orders_per_s=2)
    shop.run(2)
    assert longest_wait_s(shop, healthy) < 8
    assert states(shop).count(State.OPEN) == 1


@pytest.mark.parametrize(("pause_s", "passes"), [(2, False), (15, True)])
def test_a_checkout_passes_the_orders_of_a_long_pause(pause_s, passes):
    shop = BusyShop(workers=1)
    shop.pause(Step.AUTHORIZE)
    paused = shop.accept("paused", 128)
    shop.run(pause_s)
    shop.pause()
    shop.run(0.1)
    [checkout] = shop.accept("checkout")
    shop.run(3)
    assert (shop.world.paid_at[checkout] < shop.world.paid_at[paused[-1]]) is passes


@pytest.mark.parametrize("is_recovering", [False, True])
def test_crash_suspects_of_a_limited_service_do_not_wait_for_an_idle_worker(is_recovering):
    shop = BusyShop(workers=1, rates={"payment": 10})
    if is_recovering:
        shop.accept("backlog", 60)
        outage(shop, 20, orders_per_s=0)
        while states(shop)[-1] is not State.RECOVERING:
            shop.run(1)
    [suspect] = shop.accept("suspect")
    for _ in range(2):
        kill_during_authorization(shop, suspect)
    shop.run(10, orders_per_s=6)
    assert suspect in shop.world.paid_at


@pytest.mark.parametrize(
    ("seed", "within_s"), [(2, 125), *(pytest.param(seed, 240, marks=pytest.mark.night) for seed in range(3, 10))]
)
def test_every_healthy_order_is_paid_after_a_mix_of_faults_while_new_orders_keep_coming(seed, within_s):
    """New customers pass the backlog of an outage or a pause, which drains at the spare rate of the recovery."""
    shop = BusyShop(seed=seed, rates={"payment": 12})

    def pause():
        shop.pause(Step.AUTHORIZE)
        shop.run(shop.rng.uniform(3, 15), orders_per_s=2)
        shop.pause()

    def kill_twice():
        [order_id] = shop.accept("good")
        for _ in range(2):
            kill_during_authorization(shop, order_id)

    faults = [
        lambda: outage(shop, shop.rng.uniform(3, 12), orders_per_s=2),
        lambda: shop.accept("bad", 100),
        pause,
        kill_twice,
    ]
    shop.run(14, orders_per_s=2)
    for fault in shop.rng.sample(faults, len(faults)):
        fault()
        shop.run(shop.rng.uniform(0, 4), orders_per_s=2)
    shop.run(20, orders_per_s=2)
    earlier = [order_id for order_id in shop.accepted_at if order_id.startswith("good")]
    later = shop.run(10, orders_per_s=2)
    while shop.seconds < 300 and not shop.world.paid_at.keys() >= set(earlier):
        later += shop.run(5, orders_per_s=2)
    assert longest_wait_s(shop, earlier) < within_s
    assert max(map(shop.wait_s, later)) < 10
    assert all(letter.order_id.startswith("bad") for letter in shop.store.dead_letters())
