"""Measure stock reservations per second, beside one SQL `UPDATE ... WHERE available >= n` as the baseline.

The baseline records no cart, has no end and wakes no backorder, so it is the most that the database can do. Each case has a
new database. Before it is timed, it makes its open and its expired reservations of the popular SKU.
"""

import argparse
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

import psycopg

from benchmarks.api import api_client
from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from orderwright import Client
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.concurrency.waiting import wait_until
from orderwright.commands import ReceiveDelivery, ReserveStock
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.keys import MASTER_KEY_ENV

UNITS = 1_000_000
UPDATE = "UPDATE baseline SET available = available - 1 WHERE sku = %s AND available >= 1"


class Case(NamedTuple):
    name: str
    skus: int = 1
    callers: int = 16
    open: int = 1_000
    expired: int = 0
    over_http: bool = False


CASES = (
    Case("One SKU"),
    Case("One SKU, 10,000 open", open=10_000),
    Case("One SKU, 10,000 expired", expired=10_000),
    Case("500 SKUs", skus=500),
    Case("One caller", callers=1),
    Case("One caller, 10,000 open", callers=1, open=10_000),
    Case("One SKU over HTTP", over_http=True),
)


def measure(case: Case, requests: int) -> tuple[float, float]:
    """Return the reservations per second, and the baseline's updates per second."""
    skus = [f"SKU{number}" for number in range(case.skus)]
    with ExitStack() as stack:
        dsn = stack.enter_context(fresh_database())
        runtime = stack.enter_context(Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]))
        handler = runtime.handler()
        handler.execute(ReceiveDelivery("truck", [("MAIN", sku, UNITS) for sku in skus]), actor="bench")

        def prepare(prefix: str, count: int, duration: timedelta) -> None:
            _rate(
                lambda number: handler.execute(_cart(f"{prefix}{number}", skus[0], duration), actor="bench"), count, 32
            )

        def has_expired_all() -> bool:
            runtime.reservation_handler().expire(lambda _steps: None)
            return not runtime.storage.store().stock.reservations.open(1)

        prepare("expired", case.expired, timedelta(seconds=5))
        assert wait_until(has_expired_all, timeout_s=600, interval_s=0.001)
        prepare("open", case.open, timedelta(hours=1))
        if case.over_http:
            client, _ = stack.enter_context(api_client(dsn))
        else:
            client = stack.enter_context(Client.connect(dsn))
        client.execute(_cart("warm", skus[0], timedelta(hours=1)))

        def reserve(number: int) -> None:
            assert client.execute(_cart(f"cart{number}", skus[number % len(skus)], timedelta(hours=1))).applied

        return _rate(reserve, requests, case.callers), _baseline(dsn, skus, requests, case.callers)


def _cart(reference: str, sku: str, duration: timedelta) -> ReserveStock:
    return ReserveStock(reference, {sku: 1}, datetime.now(UTC) + duration)


def _baseline(dsn: str, skus: list[str], requests: int, callers: int) -> float:
    with ExitStack() as stack:
        connections = [stack.enter_context(psycopg.connect(dsn, autocommit=True)) for _ in range(callers)]
        connections[0].execute("CREATE TABLE baseline (sku text PRIMARY KEY, available integer)")
        connections[0].execute("INSERT INTO baseline SELECT unnest(%s::text[]), %s", [skus, UNITS])
        own = threading.local()

        def update(number: int) -> None:
            if not hasattr(own, "connection"):
                own.connection = connections.pop()
            assert own.connection.execute(UPDATE, [skus[number % len(skus)]]).rowcount == 1

        return _rate(update, requests, callers)


def _rate(call: Callable[[int], object], count: int, callers: int) -> float:
    started = time.perf_counter()
    with ThreadPoolExecutor(callers) as threads:
        list(threads.map(call, range(count)))
    return count / (time.perf_counter() - started)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.reservations", description=__doc__)
    parser.add_argument("--requests", type=int, default=2_000, help="timed reservations in each case")
    options = parser.parse_args()
    os.environ.update(MASTER_KEY_ENV, ORDERWRIGHT_WAREHOUSES="MAIN")  # for the client
    with fresh_database() as dsn:
        print(*describe(dsn), sep="\n")
    print("| Case | Callers | Reservations per second | Baseline | Ratio |\n|---|--:|--:|--:|--:|")
    for case in CASES:
        ours, baseline = measure(case, options.requests)
        print(f"| {case.name} | {case.callers} | {ours:,.0f} | {baseline:,.0f} | {ours / baseline:.2f} |", flush=True)


if __name__ == "__main__":
    main()
