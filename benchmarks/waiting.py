"""`python -m benchmarks.waiting [--orders N]`: orders that wait for one article, and a delivery that suffices for all of them.

The clock runs from the delivery to the last `OrderClosed`; the ratio is to as many new orders whose goods are there.
"""

import argparse
import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass

import psycopg

from benchmarks.flow import Case, _order_id, _place, _wait_until_closed, _worker, fresh_database, measure
from benchmarks.processors import Meter, peak_mb, postmaster_of
from orderwright.application.commands.stock import ReceiveStock
from orderwright.application.settings.model import load
from orderwright.entrypoints.bootstrap import Runtime

PATIENCE_S = 600.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Served:
    """From the delivery on; `cost_us`: processor time an order, of the worker and of PostgreSQL."""

    per_s: float
    cost_us: tuple[float, float]
    worker_mb: float


def serve_all(case: Case) -> Served:
    """One run on a fresh database."""
    with ExitStack() as stack:
        dsn = stack.enter_context(fresh_database())
        runtime = stack.enter_context(Runtime(load({"database_url": dsn}, environment={})[0]))
        for first in range(0, case.orders, 500):
            numbers = range(first, min(first + 500, case.orders))
            orders = [_place(50 * number, runtime.storage.store()) for number in numbers]  # all of SKU0
            runtime.storage.store().append(orders)
        worker = stack.enter_context(_worker(dsn, "", case))
        runtime.messaging.wake_ups().announce(("risk", _order_id(50 * number)) for number in range(case.orders))
        _wait_until_queued(dsn, case.orders)
        meter, started = Meter({"worker": [worker.pid], "postgres": [postmaster_of(dsn)]}), time.monotonic()
        runtime.handler().execute(ReceiveStock("MAIN", "SKU0", 2 * case.orders, delivery="truck"), actor="bench")
        _wait_until_closed(dsn, case.orders)
        seconds = time.monotonic() - started
        worker_us, postgres_us = (used / case.orders * 1e6 for used in meter.used().values())
        return Served(per_s=case.orders / seconds, cost_us=(worker_us, postgres_us), worker_mb=peak_mb(worker.pid))


def _wait_until_queued(dsn: str, count: int) -> None:
    deadline = time.monotonic() + PATIENCE_S
    with psycopg.connect(dsn, autocommit=True) as connection:
        query = "SELECT count(*) FROM events WHERE type = 'StockBackordered'"
        while connection.execute(query).fetchone() != (count,):
            assert time.monotonic() < deadline, "not all orders wait"
            time.sleep(0.1)


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m benchmarks.waiting", description=__doc__)
    parser.add_argument("--orders", type=int, default=10_000)
    case = Case(name="waiting", orders=parser.parse_args().orders)
    served = serve_all(case)
    new = measure(case).flow_per_s
    sys.stdout.write(
        f"{case.orders} waiting: {served.per_s:.0f} orders/s, {served.per_s / new:.2f} of new ones ({new:.0f}/s),"
        f" {served.worker_mb:.0f} MB\n"
    )


if __name__ == "__main__":
    main()
