"""A warehouse service that is down or hangs delays no other warehouse."""

import threading
from dataclasses import replace

import pytest
from msgspec import structs
from prometheus_client import CollectorRegistry

from orderwright.application.pipeline.breakers.model import Limits, State
from orderwright.application.pipeline.breakers.operator_actions import BreakerControl
from orderwright.application.pipeline.breakers.shared_breakers import SharedBreakers
from orderwright.domain.process import Policy
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.core.warehouse_selection import Warehouse, WarehouseSetup
from orderwright.infrastructure.encryption.decrypting_gateway import DecryptingGateway
from orderwright.infrastructure.monitoring.worker_metrics import PrometheusWorkerMetrics
from orderwright.infrastructure.postgres import restores
from orderwright.infrastructure.postgres.breakers import PostgresBreakers
from tests.kit.orders import an_order
from tests.kit.shop.pipeline import drive, order_placed_request

WAREHOUSES = tuple(Warehouse(id=name, countries=(name,)) for name in ("DE", "FR", "IT", "NO"))
EXTERNAL = WarehouseSetup(sender="service", own_service=True)
POLICY = Policy(
    sender="service",
    warehouse_setups={"DE": EXTERNAL, "FR": EXTERNAL, "IT": WarehouseSetup(sender="person", own_service=True)},
)


def prepare(shop, **adapters):
    """Stock each warehouse. An order is routed to the one that is named after its country."""
    services, shop.policy = shop.world.services, POLICY
    services.behave(pick_ms=86_400_000)
    router = replace(
        services.gateways(), own_warehouses={"DE": services.warehouse, "FR": services.warehouse, **adapters}
    )
    shop.world._outside = DecryptingGateway(router, shop.world.key_store)
    for warehouse in WAREHOUSES:
        shop.receive("cup", warehouse=warehouse.id)
        shop.receive("pot", warehouse=warehouse.id)


def place(shop, country, *order_ids):
    orders = [structs.replace(an_order(order_id=order_id), country=country) for order_id in order_ids]
    shop.store.append([order_placed_request(order, shop.store, shop.policy) for order in orders])


def is_picking(shop, *order_ids):
    return all(any(parcel.picking for parcel in shop.view(name).fulfillments.values()) for name in order_ids)


@pytest.mark.parametrize(("dependency", "blocked"), [("warehouse:DE", "DE"), ("warehouse", "NO")])
def test_an_open_breaker_leaves_only_its_own_picks_in_the_queue(shop, dependency, blocked):
    prepare(shop)
    store = PostgresBreakers(shop.store._database)
    control = BreakerControl(store, Limits(), process="cli", named=["warehouse:DE", "warehouse:FR"])
    control.force(dependency, State.OPEN, duration=None, who="test", why="maintenance")
    shop.worker(warehouses=WAREHOUSES, breakers=SharedBreakers(store, process="w", refresh_interval_s=0))
    for warehouse in WAREHOUSES:
        place(shop, warehouse.id, warehouse.id)

    drive(shop, lambda: is_picking(shop, *{"DE", "FR", "IT", "NO"} - {blocked}), wake_ready_jobs=True)

    assert [(job.key.step, job.attempts) for job in shop.store.runs(blocked)] == [(Step.PICK, 0)]
    assert [(view.dependency, view.waiting) for view in control.view() if view.forced] == [(dependency, 1)]
    [picks] = [stats for stats in shop.store.by_step() if stats.step is Step.PICK]
    assert list(picks.waits_by_service("warehouse")) == [dependency]
    control.force(dependency, State.CLOSED, duration=None, who="test", why="done")
    drive(shop, lambda: is_picking(shop, blocked), wake_ready_jobs=True)
    with shop.store._database.connection() as connection:
        controls = restores._controls(connection, shop.store.head())
    assert {name: key for name, key in controls.items() if name.startswith("warehouse")} == {
        "warehouse": "NO+1:pick:1",
        "warehouse:DE": "DE+1:pick:1",
        "warehouse:FR": "FR+1:pick:1",
    }


def test_a_hanging_service_takes_neither_all_threads_nor_all_job_slots(shop):
    class Hanging:
        def pick(self, request):
            started.set()
            answer.wait(60)
            return shop.world.services.warehouse.pick(request)

    started, answer = threading.Event(), threading.Event()
    prepare(shop, DE=Hanging())
    shop.worker(warehouses=WAREHOUSES, threads=2, in_flight=6)
    slow = [f"slow{number}" for number in range(12)]
    place(shop, "DE", *slow)
    try:
        drive(shop, lambda: sum(job.key.step is Step.PICK for job in shop.store.runs()) == 12, wake_ready_jobs=True)
        assert started.wait(60)
        place(shop, "FR", "quick")
        drive(shop, lambda: is_picking(shop, "quick"), wake_ready_jobs=True)
        assert not any(is_picking(shop, name) for name in slow)
    finally:
        answer.set()


def test_a_named_service_has_its_own_metrics():
    registry, limits = CollectorRegistry(), {"warehouse": 16}
    metrics = PrometheusWorkerMetrics(registry)
    metrics.export_limits(lambda: limits)
    limits["warehouse:DE"] = 4
    metrics.record_call("warehouse:DE", Step.PICK, "ok", 0.1)
    metrics.record_commit([], 0.1)

    calls = {"service": "warehouse:DE", "step": "pick", "outcome": "ok"}
    assert registry.get_sample_value("orderwright_calls_total", calls) == 1
    assert registry.get_sample_value("orderwright_concurrency_limit", {"service": "warehouse:DE"}) == 4
