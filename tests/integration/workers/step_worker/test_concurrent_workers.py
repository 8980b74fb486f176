"""Tests that concurrent workers process each order exactly once."""

from datetime import timedelta

from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain.process import stock_stream
from orderwright.domain.stock import StockReceived
from tests.kit.orders import NOON
from tests.kit.shop.pipeline import PostgresPipeline, drive, loop_until, running_workers
from tests.kit.waiting import await_that

COUNT_LOCK_WAITERS = (
    "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"
    " AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
)


def test_two_workers_that_are_woken_for_the_same_orders_close_each_once(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    orders = [f"o{number}" for number in range(60)]
    shop.place(*orders)
    first, second = shop.worker(batch=7, threads=2), shop.worker(batch=7)
    with running_workers(first, second) as drained:
        for start in range(0, 60, 5):
            for worker in (first, second, first):
                shop.wake(worker, *orders[start : start + 5])
        await_that(lambda: shop.is_idle() and shop.closed(*orders))
    assert drained == [True, True]
    assert shop.world.captures() == {f"{order_id}+1": 1 for order_id in orders}
    assert (shop.stock("cup").on_hand, shop.stock("pot").on_hand) == (1_000 - 180, 1_000 - 60)
    assert shop.store.dead_letters() == []
    assert sorted(set(shop.settled)) == sorted(orders)


def test_two_workers_allocate_same_sku_without_conflicts(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    first_orders, second_orders = [f"m{number}" for number in range(40)], [f"y{number}" for number in range(40)]
    shop.place(*first_orders, *second_orders)
    first, second = shop.worker(batch=10), shop.worker(batch=10)
    with running_workers(first, second):
        for start in range(0, 40, 10):
            shop.wake(first, *first_orders[start : start + 10])
            shop.wake(second, *second_orders[start : start + 10])
        await_that(lambda: shop.is_idle() and shop.closed(*first_orders, *second_orders))
    assert first.counters.conflicts + second.counters.conflicts == 0
    assert shop.stock("cup").on_hand == 1_000 - 240


def test_allocation_waits_for_concurrent_stock_change(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    worker = shop.worker()
    stream = stock_stream("north", "cup")
    received = StockReceived(quantity=5, delivery="d2", at=NOON)
    request = AppendRequest(
        lock=stream, expected={stream: 1}, events=[(stream, received)], meta=Meta(command_id="more")
    )
    with running_workers(worker):
        with shop.store.transaction() as transaction:
            transaction.lock([stream])
            shop.wake(worker, "o1")
            await_that(lambda: shop.store.sql(COUNT_LOCK_WAITERS) == [(1,)], "the worker waits for the stock")
            transaction.append([request])
        await_that(lambda: shop.closed("o1"))
    assert worker.counters.conflicts == 0
    assert shop.stock("cup").on_hand == 1_005 - 3


def test_two_workers_do_not_overallocate_scarce_stock(shop: PostgresPipeline) -> None:
    shop.receive("cup", 30)
    shop.receive("pot")
    orders = [f"o{number}" for number in range(20)]
    shop.place(*orders)
    first, second = shop.worker(batch=3), shop.worker(batch=3)
    with running_workers(first, second):
        for number, order_id in enumerate(orders):
            shop.wake((first, second)[number % 2], order_id)
        await_that(lambda: sum(shop.closed(order_id) for order_id in orders) == 10)
        await_that(lambda: shop.stock("cup").on_hand == 0)
        await_that(lambda: len(shop.stock("cup").backorders) == 10)
    stock = shop.stock("cup")
    assert (stock.allocated, stock.backordered, len(stock.backorders)) == (0, 30, 10)


def test_orders_of_killed_worker_are_taken_over(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    orders = [f"o{number}" for number in range(10)]
    shop.place(*orders)
    killed = shop.worker()
    shop.wake(killed, *orders)
    pending = loop_until(lambda: killed.counters.batches >= 3)
    while pending():
        killed.loop.run_once(timeout_s=0.0)
    assert len(killed.loop.in_flight) > 0
    shop.store.abandon(killed.lease.current)
    successor = shop.worker()
    drive(shop, lambda: shop.is_idle() and shop.closed(*orders), successor)
    assert shop.world.captures() == {f"{order_id}+1": 1 for order_id in orders}
    assert shop.stock("cup").on_hand == 1_000 - 30


def test_suspended_worker_is_fenced_after_takeover(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    frozen = shop.worker(resync_interval=timedelta(hours=1))
    shop.wake(frozen, "o1")
    pending = loop_until(lambda: bool(shop.world.calls))
    while pending():
        frozen.loop.run_once(timeout_s=0.0)
    shop.store.sql("UPDATE holders SET expires_at = clock_timestamp() - interval '1 h'")
    successor = shop.worker()
    drive(shop, lambda: shop.closed("o1"), successor)
    frozen.loop.run_once(timeout_s=0.0)
    assert frozen.counters.fenced == 1
    assert shop.event_types("o1").count("RiskAssessed") == 1
    assert shop.world.captures() == {"o1+1": 1}
