"""Benchmark the release of backorders: many orders wait for one SKU, and a single delivery covers them all.

Timing runs from the delivery to the last `OrderClosed`. The ratio is relative to the same number of in-stock orders.
Commits are those that append events after the delivery. The services run in the worker's thread, or with `--latency-ms`
in the HTTP simulator.

With `--promises`, it first times `get_order` for the first and the last order, with and without their promise dates.
"""

import argparse
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from datetime import timedelta

import psycopg

from benchmarks.flow import Case, _order_id, _place, _simulator, _wait_until_closed, _worker, fresh_database, measure
from benchmarks.resource_usage import CpuMeter, peak_mb, postmaster_of
from orderwright.application.back_office.api.context import Context
from orderwright.application.back_office.api.orders import get_order
from orderwright.application.back_office.stock.commands import ReceiveStock
from orderwright.application.back_office.stock.incoming_stock import ExpectStock
from orderwright.application.back_office.stock.promises import PromiseQuery
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain.process import OrderView
from orderwright.domain.process.stock.promise_dates import Promise
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.entrypoints.bootstrap.web import api_backend
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.postgres.projections import catch_up

TIMEOUT_S = 600.0
CALL_THREADS = 16
COMMITS_AFTER_DELIVERY = """
    SELECT DISTINCT xmin::text FROM events WHERE position > (SELECT position FROM events WHERE type = 'StockReceived')
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackorderResult:
    """Results measured from the delivery. `cost_us` is the CPU time per order of the worker and of PostgreSQL."""

    per_s: float
    cost_us: tuple[float, float]
    worker_mb: float
    commits: int


def measure_backorders(case: Case, *, promises: bool = False) -> BackorderResult:
    """Run the benchmark once on a fresh database."""
    with ExitStack() as stack:
        dsn = stack.enter_context(fresh_database())
        runtime = stack.enter_context(Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]))
        for first in range(0, case.orders, 500):
            numbers = range(first, min(first + 500, case.orders))
            orders = [_place(50 * number, runtime.storage.store()) for number in numbers]  # all of SKU0
            runtime.storage.store().append(orders)
        gateway = stack.enter_context(_simulator(case.latency_ms)) if case.latency_ms is not None else ""
        worker = stack.enter_context(_worker(dsn, gateway, case))
        runtime.messaging.wake_ups().send(("risk", _order_id(50 * number)) for number in range(case.orders))
        _wait_until_queued(dsn, case.orders)
        if promises:
            _report_get_order(runtime, dsn, case.orders)
        meter, started = CpuMeter({"worker": [worker.pid], "postgres": [postmaster_of(dsn)]}), time.monotonic()
        runtime.handler().execute(ReceiveStock("MAIN", "SKU0", 2 * case.orders, delivery="truck"), actor="bench")
        _wait_until_closed(dsn, case.orders)
        seconds = time.monotonic() - started
        worker_us, postgres_us = (used / case.orders * 1e6 for used in meter.used().values())
        with psycopg.connect(dsn) as connection:
            commits = connection.execute(COMMITS_AFTER_DELIVERY).rowcount
        return BackorderResult(
            per_s=case.orders / seconds,
            cost_us=(worker_us, postgres_us),
            worker_mb=peak_mb(worker.pid),
            commits=commits,
        )


class _NoPromises(PromiseQuery):
    def of_orders(self, views: Sequence[OrderView]) -> list[Promise]:
        return [Promise()] * len(views)


def _report_get_order(runtime: Runtime, dsn: str, orders: int) -> None:
    day = runtime.queries.now().date() + timedelta(days=7)
    runtime.handler().execute(ExpectStock("MAIN", "SKU0", 2 * orders, delivery="truck", date=day), actor="bench")
    catch_up(dsn, models=["stock_levels"])
    with psycopg.connect(dsn) as connection:
        queue = [name for (name,) in connection.execute("SELECT order_id FROM stock_queue_v1 ORDER BY place")]
    backend = api_backend(runtime)
    dates = backend.promises
    plain = replace(backend, promises=_NoPromises(models=dates.models, rules=dates.rules, now=dates.now))
    contexts = [Context(backend=item, actor="bench", scopes=frozenset()) for item in (backend, plain)]
    for name, order_id in (("first", queue[0]), ("last", queue[-1])):
        assert get_order(contexts[0], order_id=order_id).expected_on == day
        samples = [[_seconds(context, order_id) for context in contexts] for _ in range(1_000)]
        dated, undated = (min(column) for column in zip(*samples, strict=True))  # least affected by other load
        sys.stdout.write(f"get_order, {name} of {orders}: {dated * 1e3:.2f} ms, {dated / undated:.2f}x without dates\n")


def _seconds(context: Context, order_id: str) -> float:
    started = time.perf_counter()
    get_order(context, order_id=order_id)
    return time.perf_counter() - started


def _wait_until_queued(dsn: str, count: int) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    with psycopg.connect(dsn, autocommit=True) as connection:
        query = "SELECT count(*) FROM events WHERE type = 'StockBackordered'"
        while connection.execute(query).fetchone() != (count,):
            assert time.monotonic() < deadline, "timed out waiting for all orders to be backordered"
            time.sleep(0.1)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.backorders", description=__doc__)
    parser.add_argument("--orders", type=int, default=10_000)
    parser.add_argument("--promises", action="store_true")
    parser.add_argument("--latency-ms", type=int)
    arguments = parser.parse_args()
    threads = 0 if arguments.latency_ms is None else CALL_THREADS
    case = Case(name="waiting", orders=arguments.orders, latency_ms=arguments.latency_ms, threads=threads)
    result = measure_backorders(case, promises=arguments.promises)
    new = measure(case).flow_per_s
    sys.stdout.write(
        f"{case.orders} backorders: {result.per_s:.0f} orders/s, {result.per_s / new:.2f}x in-stock ({new:.0f}/s),"
        f" {result.commits} commits, {result.worker_mb:.0f} MB\n"
    )


if __name__ == "__main__":
    main()
