"""The first customers get scarce stock, even if their authorization fails once or their worker is killed."""

import pytest

from orderwright.domain import outside
from orderwright.domain.errors import RateLimited, Unavailable
from orderwright.domain.process.core.jobs import Step
from tests.integration.workers.step_worker.gated_calls import GatedCalls
from tests.kit.shop.pipeline import drive, step_once

CUSTOMERS = [f"o{number:02}" for number in reversed(range(20))]  # the IDs do not sort in the sequence of acceptance
SERVED = 10
CUPS_PER_ORDER = 3
END_RETRY_DELAYS = "UPDATE step_runs SET due_at = least(due_at, now()) WHERE step = 'authorize' AND state = 'ready'"


@pytest.fixture
def gate(shop):
    gate = GatedCalls(shop.world, outside.AuthorizePayment)
    gate.close()
    yield gate
    gate.open()


both_queues = pytest.mark.parametrize("is_checkout", [True, False], ids=["checkouts", "file"])


def start_sale(shop, gate, is_checkout):
    """Return a worker that makes one call at a time, once every customer waits for the authorization."""
    shop.receive("cup", SERVED * CUPS_PER_ORDER)
    shop.receive("pot")
    shop.place(*CUSTOMERS, is_checkout=is_checkout)
    worker = shop.worker(threads=1)
    drive(shop, lambda: gate.blocked and len(authorizations(shop)) == len(CUSTOMERS), worker)
    return worker


def authorizations(shop):
    return [job for job in shop.store.runs() if job.key.step is Step.AUTHORIZE]


def finish_sale(shop, gate, worker):
    """Answer one authorization at a time, and return the customers who get the cups."""
    while True:
        drive(shop, lambda: gate.blocked or not authorizations(shop), worker)
        if not gate.blocked:
            break
        shop.store.sql(END_RETRY_DELAYS)  # or the sale could end within a delay
        step_once(worker)
        gate.let_one_through()
    drive(shop, lambda: len(shop.stock("cup").backorders) == len(CUSTOMERS) - SERVED, worker)
    return [order_id for order_id in CUSTOMERS if not shop.view(order_id).order.backorders]


@pytest.mark.parametrize("error", [Unavailable("status 503"), RateLimited("status 429", retry_after_s=0.001)], ids=str)
@both_queues
def test_a_failed_call_does_not_cost_a_customer_the_stock(shop, gate, error, is_checkout):
    shop.world.faults[outside.AuthorizePayment] += [error, error]
    worker = start_sale(shop, gate, is_checkout)
    assert finish_sale(shop, gate, worker) == CUSTOMERS[:SERVED]


@both_queues
def test_a_killed_worker_does_not_cost_its_customers_the_stock(shop, gate, is_checkout):
    killed = start_sale(shop, gate, is_checkout)
    killed.calls.cancel()
    shop.store.abandon(killed.lease.current)
    shop.store.requeue_orphans()
    assert finish_sale(shop, gate, shop.worker(threads=1)) == CUSTOMERS[:SERVED]
