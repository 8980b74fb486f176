"""Test which customers get scarce stock while the payment service's circuit breaker limits the calls."""

import pytest

from orderwright.application.pipeline.breakers.model import State
from orderwright.domain import outside
from orderwright.domain.errors import RateLimited
from orderwright.domain.values import OrderLine
from tests.integration.workers.step_worker.low_traffic_shop import LowTrafficShop

CUSTOMERS = 30


def run_until(shop, state):
    while not any(change.after is state for change in shop.breaker_store.transitions("payment")):
        assert shop.seconds < 120, f"the breaker did not become {state}"
        shop.run(minutes=0.001, tick_s=0.1)


def sell(shop, units, *, interval_s):
    """Let each customer order one unit, and return the numbers of the customers who get one."""
    shop.receive("vase", units)
    for number in range(CUSTOMERS):
        shop.place_lines(f"c{number}", OrderLine(number=1, sku="vase", quantity=1, amount=1000))
        shop.run(minutes=0.001, tick_s=interval_s)
    shop.run(minutes=1, tick_s=0.25)
    return [number for number in range(CUSTOMERS) if f"c{number}+1" in shop.world.captures()]


@pytest.mark.parametrize("pause_s", [3, 15])
def test_the_earliest_customers_get_the_stock_after_a_429(pause_s):
    shop = LowTrafficShop(outside.AuthorizePayment, RateLimited("status 429", retry_after_s=pause_s))
    run_until(shop, State.RECOVERING)
    shop.world.failing.clear()
    assert sell(shop, 6, interval_s=pause_s / CUSTOMERS) == list(range(6))


def test_the_earliest_new_customers_get_the_stock_after_an_outage():
    shop = LowTrafficShop(outside.AuthorizePayment)
    shop.world.failing = {"o"}
    shop.place(*(f"old{number}" for number in range(40)))
    run_until(shop, State.OPEN)
    shop.run(minutes=0.25, tick_s=1)
    shop.world.failing.clear()
    run_until(shop, State.RECOVERING)
    assert sell(shop, 6, interval_s=0.1) == list(range(6))


def test_the_first_customers_keep_their_place_if_their_failures_open_the_breaker():
    shop = LowTrafficShop(outside.AuthorizePayment)
    shop.world.failing = {"c"}
    shop.receive("vase", 20)
    for number in range(100):
        shop.place_lines(f"c{number}", OrderLine(number=1, sku="vase", quantity=1, amount=1000))
    run_until(shop, State.OPEN)
    shop.world.failing.clear()
    shop.run(minutes=2, tick_s=0.25)
    assert {f"c{number}+1" for number in range(5)} <= set(shop.world.captures())
