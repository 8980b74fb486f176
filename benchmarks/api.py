"""Benchmark the HTTP API through `Client`: the rate of batch submission and the response time of `get_order`.

`get_order` reads the event log, so every preloaded order has its full history. A million orders need about 8 GB of disk
space and several minutes to load.
"""

import argparse
import time
from collections.abc import Iterator
from contextlib import contextmanager
from random import Random
from statistics import median, quantiles

import psycopg

from benchmarks.dashboard import web_process
from benchmarks.flow import Case, _order_id, _stock_up, fresh_database, process_orders
from benchmarks.machine import describe
from benchmarks.preloaded_database import COPY_ORDERS, TEMPLATE_ORDERS
from benchmarks.resource_usage import CpuMeter, postmaster_of
from benchmarks.submission import order_lines, submitted_per_s
from orderwright import Accepted, Client
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.keys import MASTER_KEY_ENV

COPIES_PER_STATEMENT = 50  # few enough to sort in memory


@contextmanager
def api_client(dsn: str) -> Iterator[tuple[Client, CpuMeter]]:
    """Start the API in a subprocess. Yield a client, and a CPU meter for the API and PostgreSQL."""
    with Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
        token = runtime.api_tokens().create("benchmark", ["read", "submit"], actor="benchmark")
    with (
        web_process(dsn, "api", ORDERWRIGHT_API_RATE_LIMIT="1000000") as (port, pid),
        Client.connect(f"http://127.0.0.1:{port}", token=token) as client,
    ):
        yield client, CpuMeter({"all": [pid, postmaster_of(dsn)]})


def batch_submit(orders: int) -> tuple[float, float]:
    """Return the orders per second of one sequential client, and the servers' CPU milliseconds per order."""
    documents = list(order_lines(orders))
    with fresh_database() as dsn, api_client(dsn) as (client, meter):
        started = time.perf_counter()
        outcomes = client.submit_many(documents)
        seconds = time.perf_counter() - started
        assert sum(isinstance(outcome, Accepted) for outcome in outcomes) == orders
        return orders / seconds, meter.used()["all"] * 1000 / orders


def preload(dsn: str, copies: int) -> None:
    """Process the template orders, then copy their events under the IDs `COPY.TEMPLATE`."""
    with Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
        _stock_up(runtime.storage.store())
        process_orders(dsn, Case(name="", orders=TEMPLATE_ORDERS))
        last = runtime.storage.store().head()
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute("SET work_mem = '256MB'")
        for first in range(1, copies + 1, COPIES_PER_STATEMENT):
            end = min(copies, first + COPIES_PER_STATEMENT - 1)
            connection.execute(COPY_ORDERS, {"first": first, "copies": end, "last": last})
        connection.execute("VACUUM ANALYZE events")
        connection.execute("CHECKPOINT")


def get_order(dsn: str, copies: int, requests: int) -> tuple[list[float], float]:
    """Return the response times for random orders and the servers' CPU time per request, in milliseconds."""
    random, times = Random(1), []
    with api_client(dsn) as (client, meter):
        for _ in range(requests):
            order_id = f"{random.randint(1, copies)}.{_order_id(random.randrange(TEMPLATE_ORDERS))}"
            started = time.perf_counter()
            order = client.get_order(order_id)
            times.append((time.perf_counter() - started) * 1000)
            assert order.parcels[0].shipped_at
        return times, meter.used()["all"] * 1000 / requests


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.api", description=__doc__)
    parser.add_argument("--stored", type=int, default=1_000_000, help="orders to preload for get_order; 0 skips it")
    parser.add_argument("--requests", type=int, default=2_000, help="number of get_order calls")
    parser.add_argument("--submit", type=int, default=15_000, help="orders to submit per round; 0 skips it")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if options.submit:
        rounds = [(submitted_per_s(options.submit), *batch_submit(options.submit)) for _ in range(options.rounds)]
        cli, api, cpu = map(median, zip(*rounds, strict=True))
        print(f"orderwright submit: {cli:,.0f} orders/s")
        print(f"batch submit over HTTP: {api:,.0f} orders/s, ratio {api / cli:.2f}, CPU time {cpu:.3f} ms per order")
    if copies := options.stored // TEMPLATE_ORDERS:
        with fresh_database() as dsn:
            preload(dsn, copies)
            print(*describe(dsn), sep="\n")
            times, cpu = get_order(dsn, copies, options.requests)
        cuts, stored = quantiles(times, n=20, method="inclusive"), copies * TEMPLATE_ORDERS
        print(f"get_order of {stored:,} orders: p50 {cuts[9]:.1f} ms, p95 {cuts[18]:.1f} ms, CPU time {cpu:.1f} ms")


if __name__ == "__main__":
    main()
