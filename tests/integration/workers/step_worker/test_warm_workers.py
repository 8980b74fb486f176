"""Workers share the calls of a service that becomes slow after it has answered quickly."""

from contextlib import closing

import pytest

from orderwright import StepResult
from orderwright.domain import outside
from orderwright.domain.process.core.jobs import Step
from orderwright.workers.step_worker.settings import WorkerSettings
from orderwright.workers.step_worker.worker import StepWorker
from tests.integration.workers.step_worker.gated_calls import GatedCalls
from tests.kit.shop.pipeline import NO_REAL_TIMERS, drive, step_once
from tests.kit.shop.shop import Shop

WORKERS = 4
THREADS = 4
JOBS_PER_CALL = 2

warm_up_sizes = pytest.mark.parametrize("warm_up", [2, 20], ids=["after a few orders", "after a fast burst"])


@pytest.fixture
def shop():
    with closing(Shop.with_custom_steps()) as shop:
        shop.receive("cup", 10_000)
        shop.receive("pot", 10_000)
        shop.close()
        shop.workers.clear()
        yield shop


def add_workers(shop, *, adaptive):
    for number in range(WORKERS):
        settings = WorkerSettings(
            name=f"w{number}",
            threads=THREADS,
            adaptive=adaptive,
            policy=shop.policy,
            warehouses=shop.warehouses,
            **NO_REAL_TIMERS,
        )
        shop.workers.append(StepWorker(shop.store, shop.world, shop.send_wakeups, settings, ceilings={"payment": 256}))


def accept(shop, orders):
    shop.place(*orders)
    shop.send_wakeups((Step.RISK, order_id) for order_id in orders)


def assert_workers_share_a_burst(shop, step, service, request_type, warm_up):
    """Warm each worker, block the step's calls, and let the first worker see the burst before the others do."""
    for worker in shop.workers:
        orders = [f"{worker.loop.settings.name}-{number}" for number in range(warm_up)]
        accept(shop, orders)
        drive(
            shop,
            lambda: all(job.state == "ready" and job.due_at > shop.store.now() for job in shop.store.runs()),
            worker,
        )

    limits = [worker.calls.concurrency(service) for worker in shop.workers]  # an adaptive limit may have grown
    burst = [f"o{number}" for number in range(JOBS_PER_CALL * sum(limits) + 10)]

    def jobs():
        return [job for job in shop.store.runs() if job.key.step is step and job.key.order_id in burst]

    gate = GatedCalls(shop.world, request_type)
    gate.close()
    try:
        accept(shop, burst)
        drive(shop, lambda: len(jobs()) == len(burst), shop.workers[0])
        for worker in shop.workers * 5:
            step_once(worker)
        held = [sum(job.holder == worker.lease.current.id for job in jobs()) for worker in shop.workers]
        assert held == [JOBS_PER_CALL * limit for limit in limits]
        drive(shop, lambda: len(gate.blocked) == sum(limits))
    finally:
        gate.open()
    drive(shop, lambda: all(shop.parcels(order_id) for order_id in burst))


@warm_up_sizes
def test_workers_share_a_custom_step_that_was_fast(shop, warm_up):
    shop.add_step(before="authorize", result=StepResult.done())
    add_workers(shop, adaptive=False)
    assert_workers_share_a_burst(shop, Step.CUSTOM, "step:erp", outside.CallCustomStep, warm_up)


@warm_up_sizes
def test_workers_share_a_service_whose_adaptive_limit_can_still_grow(shop, warm_up):
    add_workers(shop, adaptive=True)
    assert_workers_share_a_burst(shop, Step.AUTHORIZE, "payment", outside.AuthorizePayment, warm_up)
