"""An order finishes on PostgreSQL after an open circuit breaker and after an expired lease."""

import pytest

from orderwright.application.pipeline.breakers.model import Limits, State
from orderwright.application.pipeline.breakers.operator_actions import BreakerControl
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.domain import outside
from orderwright.domain.errors import Unavailable
from orderwright.infrastructure.postgres.breakers import PostgresBreakers
from tests.kit.shop.pipeline import drive


@pytest.fixture(autouse=True)
def _order(shop):
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")


def test_a_gateway_outage_opens_the_breaker_and_the_orders_resume_by_themselves(shop):
    limits = Limits(minimum_calls=2, open_s=0.01, open_cap_s=0.01, release_floor=100)
    breakers = SharedBreakers(PostgresBreakers(shop.store._database), process="w", limits=limits, refresh_interval_s=0)
    shop.worker(breakers=breakers)
    shop.place("o2", "o3")

    shop.world.faults[outside.AuthorizePayment] = [Unavailable("connection refused")] * 1_000
    drive(shop, lambda: breakers.cached("payment").has_opened(), wake_ready_jobs=True)
    assert shop.world.captures() == {}

    shop.world.faults.clear()
    drive(shop, lambda: shop.closed("o1", "o2", "o3") and not breakers.limited())
    assert shop.world.captures() == {"o1+1": 1, "o2+1": 1, "o3+1": 1}


def test_an_order_waits_for_an_open_breaker_and_resumes_when_it_closes(shop):
    store = PostgresBreakers(shop.store._database)
    control = BreakerControl(store, Limits(), process="cli")
    control.force("payment", State.OPEN, duration=None, who="test", why="maintenance")
    shop.worker(breakers=SharedBreakers(store, process="w", refresh_interval_s=0))
    drive(shop, lambda: control.view(["payment"])[0].waiting == 1, wake_ready_jobs=True)
    shop.place("o2")  # its progress shows that the worker has had time for the first order
    drive(shop, lambda: control.view(["payment"])[0].waiting == 2, wake_ready_jobs=True)
    assert shop.world.requests(outside.AuthorizePayment) == []

    control.force("payment", State.CLOSED, duration=None, who="test", why="done")
    drive(shop, lambda: shop.closed("o1", "o2"), wake_ready_jobs=True)
    assert shop.world.captures() == {"o1+1": 1, "o2+1": 1}


def test_another_worker_takes_over_a_job_whose_lease_has_expired(shop):
    stalled = shop.worker()
    drive(shop, lambda: bool(shop.world.requests(outside.AuthorizePayment)), stalled, wake_ready_jobs=True)
    assert shop.store.requeue_orphans() == 0

    shop.store.sql("UPDATE holders SET expires_at = clock_timestamp() - interval '1 h'")
    assert shop.store.requeue_orphans() > 0
    drive(shop, lambda: shop.closed("o1"), shop.worker(), wake_ready_jobs=True)
    assert shop.world.captures() == {"o1+1": 1}
