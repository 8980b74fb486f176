"""Test that batch processing isolates corrupt or stale orders and always conserves stock."""

from collections.abc import Sequence
from datetime import timedelta

import pytest
from msgspec.structs import replace

from orderwright.application.back_office.orders.commands import HoldOrder, ReleaseOrder
from orderwright.application.pipeline.engine.batch_processor import BatchProcessor
from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain import outside
from orderwright.domain.process.core.jobs import DesiredJob, JobKey, Step
from orderwright.workers.step_worker.worker import StepWorker
from tests.kit.orders import CUPS, POT
from tests.kit.shop.faulty_stores import BEFORE
from tests.kit.shop.pipeline import PostgresPipeline, drive, loop_until, step_once

INSERT_UNKNOWN_EVENT = (
    "INSERT INTO events (stream, version, type, schema, data, meta)"
    " VALUES (%s, %s, 'Unheard', 1, '{}', '{\"command_id\": \"x\"}')"
)


@pytest.fixture
def orders(shop: PostgresPipeline) -> list[str]:
    shop.receive("cup")
    shop.receive("pot")
    orders = [f"o{number}" for number in range(6)]
    shop.place(*orders)
    return orders


@pytest.fixture
def no_stock_prefetch(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable stock prefetching, so that allocation happens in a later batch than authorization."""
    monkeypatch.setattr(BatchProcessor, "prefetch_stock", lambda *_: None)


def test_corrupt_order_is_dead_lettered_without_affecting_its_batch(shop: PostgresPipeline, orders: list[str]) -> None:
    shop.store.sql(INSERT_UNKNOWN_EVENT, "order-o3", 2)
    worker = shop.worker()
    shop.wake(worker, *orders)
    drive(shop, lambda: shop.closed(*[order_id for order_id in orders if order_id != "o3"]))
    assert [dead_letter.order_id for dead_letter in shop.store.dead_letters()] == ["o3"]
    assert [(row.key.order_id, row.state) for row in shop.store.runs()] == [("o3", "dead")]
    event_names = [type(recorded.event).__name__ for recorded in shop.store.read({"process-o3": 0})]
    assert event_names == ["StepFailed"], "the failure is recorded even though the order cannot be loaded"
    assert len(shop.world.requests(outside.AssessRisk)) == 5, "no other order in the batch lost an attempt"
    assert (worker.counters.fenced, shop.untracked_runs(worker)) == (0, [])


def test_order_corrupted_during_processing_does_not_affect_its_batch(shop: PostgresPipeline, orders: list[str]) -> None:
    worker = shop.worker()
    shop.world.after_call[outside.AuthorizePayment] = lambda: shop.store.sql(INSERT_UNKNOWN_EVENT, "process-o0", 1)
    shop.wake(worker, *orders)
    drive(shop, lambda: shop.closed(*orders[1:]) and len(shop.store.runs()) == 1)
    assert [dead_letter.order_id for dead_letter in shop.store.dead_letters()] == ["o0"]
    assert shop.world.captures() == {f"{order_id}+1": 1 for order_id in orders[1:]}


def test_corrupt_stock_blocks_only_orders_that_need_it(shop: PostgresPipeline, orders: list[str]) -> None:
    shop.place("b1", "b2")
    bad = replace(CUPS, sku="bad")
    shop.place_lines("b3", bad, POT)
    shop.store.sql(INSERT_UNKNOWN_EVENT, "stock-north+bad", 1)
    worker = shop.worker()
    shop.wake(worker, "b3", *orders, "b1", "b2")
    drive(shop, lambda: shop.closed(*orders, "b1", "b2"))
    assert [(dead_letter.order_id, dead_letter.step) for dead_letter in shop.store.dead_letters()] == [
        ("b3", "allocate")
    ]
    assert (worker.counters.fenced, shop.untracked_runs(worker)) == (0, [])


def test_committed_part_is_not_repeated_when_the_next_part_fails(shop: PostgresPipeline, orders: list[str]) -> None:
    worker = shop.worker()
    shop.wake(worker, *orders)
    keep_running = loop_until(lambda: any("Authorized" in shop.event_types(order_id) for order_id in orders))
    while keep_running():
        step_once(worker)
    shop.place("late")
    shop.wake(worker, "late")
    shop.store.faults.queued["transaction"] = [BEFORE]
    drive(shop, lambda: shop.closed(*orders))
    assert worker.counters.fenced == 0
    assert not any(inquired for _, inquired in shop.world.calls)


@pytest.mark.usefixtures("no_stock_prefetch")
def test_stock_is_conserved_when_one_append_of_a_batch_conflicts(shop: PostgresPipeline, orders: list[str]) -> None:
    shop.receive("pot")
    worker = shop.worker()
    shop.wake(worker, *orders)
    keep_running = loop_until(lambda: any(run.key.step == "allocate" for run in worker.loop.in_flight.held.values()))
    while keep_running():
        step_once(worker)
    shop.handler.execute(HoldOrder("o2"), key="h", actor="ada")
    others = [order_id for order_id in orders if order_id != "o2"]
    drive(shop, lambda: shop.closed(*others))
    assert worker.counters.conflicts > 0
    stock = shop.stock("cup")
    assert (stock.on_hand, stock.allocated) == (1_000 - 3 * 5, 0)
    shop.handler.execute(ReleaseOrder("o2"), key="r", actor="ada")
    drive(shop, lambda: shop.closed("o2"))
    assert shop.stock("cup").on_hand == 1_000 - 3 * 6


def test_two_parcels_of_one_order_that_share_a_stock_are_handed_over(shop: PostgresPipeline) -> None:
    shop.receive("cup", 2)
    shop.receive("pot")
    shop.place("o1")
    worker = shop.worker()
    shop.wake(worker, "o1")
    drive(shop, lambda: "HandedOver" in shop.event_types("o1") or bool(shop.view("o1").handed_over()))
    shop.receive("cup", 1)
    drive(shop, lambda: shop.closed("o1"))
    assert shop.world.captures() == {"o1+1": 1, "o1+2": 1}
    assert (shop.stock().on_hand, shop.stock().backordered, shop.stock("pot").on_hand) == (0, 0, 999)


def test_stock_cache_is_bounded(shop: PostgresPipeline, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("orderwright.application.pipeline.engine.stock_cache.MAX_STREAMS", 1)
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    worker = shop.worker()
    shop.wake(worker, "o1")
    drive(shop, lambda: shop.closed("o1"))
    assert len(worker.loop.batch.stock) == 1


def authorized_and_planned_together(shop: PostgresPipeline, order_id: str) -> bool:
    """Process an order until it closes. Return whether authorization and allocation shared one append."""
    shop.place(order_id)
    shop.wake(shop.worker(), order_id)
    drive(shop, lambda: shop.closed(order_id))
    events = shop.store.read_orders([order_id])
    names = ("Authorized", "FulfillmentPlanned")
    return len({event.meta.command_id for event in events if type(event.event).__name__ in names}) == 1


def test_authorization_and_allocation_share_one_append(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    assert authorized_and_planned_together(shop, "o1")


@pytest.mark.usefixtures("no_stock_prefetch")
def test_authorization_does_not_wait_for_uncached_stock(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    assert not authorized_and_planned_together(shop, "o1")


def test_authorization_is_recorded_when_stock_is_unreadable(shop: PostgresPipeline) -> None:
    shop.place_lines("o1", replace(CUPS, sku="bad"))
    shop.store.sql(INSERT_UNKNOWN_EVENT, "stock-north+bad", 1)
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: bool(shop.store.dead_letters()))
    assert [dead_letter.step for dead_letter in shop.store.dead_letters()] == ["allocate"]
    assert "Authorized" in shop.event_types("o1")


def test_call_without_events_needs_no_append(shop: PostgresPipeline) -> None:
    shop.place("o1")
    worker = shop.worker()
    shop.wake(worker, "o1")
    before = shop.store.faults.calls["append"]
    keep_running = loop_until(lambda: bool(shop.world.requests(outside.AssessRisk)))
    while keep_running():
        step_once(worker)
    assert shop.store.faults.calls["append"] == before


def test_all_jobs_of_a_corrupt_order_are_released_when_one_is_fenced(
    shop: PostgresPipeline, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop.place("o1")
    shop.store.enqueue_missing([DesiredJob(JobKey("o1", Step.LABEL, 1))])
    shop.store.sql(INSERT_UNKNOWN_EVENT, "order-o1", 2)
    worker = shop.worker(sweep=timedelta(hours=1))
    read = shop.store.read_orders

    def steal_and_read(order_ids: Sequence[str]) -> Sequence[RecordedEvent]:
        shop.store.sql("UPDATE step_runs SET epoch = 999999 WHERE step = 'risk'")
        return read(order_ids)

    monkeypatch.setattr(shop.store, "read_orders", steal_and_read)
    shop.wake(worker, "o1")
    keep_running = loop_until(lambda: worker.counters.fenced > 0)
    while keep_running():
        step_once(worker)
    assert len(worker.loop.in_flight) == 0
    step_once(worker)
    assert [row.key.step for row in shop.store.runs() if row.state == "running"] == []


@pytest.mark.usefixtures("no_stock_prefetch")
def test_conflict_evicts_only_the_affected_stock(shop: PostgresPipeline, monkeypatch: pytest.MonkeyPatch) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place_lines("o1", CUPS)
    shop.place_lines("o2", POT)
    worker = shop.worker()
    shop.wake(worker, "o1", "o2")
    keep_running = loop_until(lambda: len(allocating(worker)) == 2)
    while keep_running():
        step_once(worker)
    shop.handler.execute(HoldOrder("o2"), key="h", actor="ada")
    step_once(worker)
    cache = worker.loop.batch.stock
    assert "FulfillmentPlanned" in shop.event_types("o1")
    assert ("stock-north+cup" in cache, "stock-north+pot" in cache) == (True, False)


@pytest.mark.usefixtures("no_stock_prefetch")
def test_failed_transaction_halves_the_part_size(shop: PostgresPipeline, orders: list[str]) -> None:
    worker = shop.worker()
    shop.wake(worker, *orders)
    keep_running = loop_until(lambda: len(allocating(worker)) == 6)
    while keep_running():
        step_once(worker)
    shop.store.faults.queued["transaction"] = [BEFORE]
    step_once(worker)
    before = shop.store.faults.calls["transaction"]
    keep_running = loop_until(lambda: all("FulfillmentPlanned" in shop.event_types(order_id) for order_id in orders))
    while keep_running():
        step_once(worker)
    assert shop.store.faults.calls["transaction"] - before == 2, "three orders, then the others"


@pytest.mark.usefixtures("no_stock_prefetch")
def test_batch_is_split_when_too_much_stock_is_uncached(
    shop: PostgresPipeline, orders: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("orderwright.application.pipeline.engine.batch_processor.MAX_UNCACHED_STREAMS", 1)
    shop.receive("jug")
    shop.place_lines("big", replace(CUPS, sku="jug"))
    worker = shop.worker()
    shop.wake(worker, *orders, "big")
    keep_running = loop_until(lambda: len(allocating(worker)) == 7)
    while keep_running():
        step_once(worker)
    before = shop.store.faults.calls["transaction"]
    step_once(worker)
    assert all("FulfillmentPlanned" in shop.event_types(order_id) for order_id in (*orders, "big"))
    assert shop.store.faults.calls["transaction"] - before == 2, (
        "the first order, then all orders that need at most one more stock stream"
    )


def allocating(worker: StepWorker) -> list[str]:
    """Return the orders that the worker is about to allocate."""
    return [run.key.order_id for run in worker.loop.in_flight.held.values() if run.key.step is Step.ALLOCATE]
