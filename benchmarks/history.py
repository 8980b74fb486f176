"""Benchmark how quickly a newly started worker allocates stock to orders when the database holds years of history.

Each order has 26 SKUs, as in a gift shop, so a batch touches the stock of nearly every SKU. The worker starts twice on
the same database: first without stock snapshots, then with those written by the first run.
"""

import argparse
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime

import psycopg

from benchmarks.flow import ADDRESS, Case, _stop_worker, _worker, fresh_database
from orderwright.application.pipeline.ports.encryption import wrap_unencrypted
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain import process as processes
from orderwright.domain.order import OrderPlaced, ShippingPolicy
from orderwright.domain.personal import Person
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.values import Money, OrderLine
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.keys import MASTER_KEY_ENV

SKUS = 2_000
LINES = 26
TIMEOUT_S = 900.0

_DELIVERIES = """
INSERT INTO events (stream, version, type, schema, data, meta)
SELECT 'stock-MAIN+SKU' || a, 1, 'StockReceived', 1,
    jsonb_build_object('quantity', 100000000, 'delivery', 'bench', 'at', '2026-01-01T00:00:00Z'),
    jsonb_build_object('command_id', 'receive:' || a)
FROM generate_series(0, %(skus)s - 1) AS a"""

# Copy all events of one completed order under new order IDs.
_ORDERS = """
INSERT INTO events (stream, version, type, schema, data, meta)
SELECT replace(t.stream, 'PATTERN', 'OLD' || n), t.version, t.type, t.schema,
    replace(t.data::text, 'PATTERN', 'OLD' || n)::jsonb, replace(t.meta::text, 'PATTERN', 'OLD' || n)::jsonb
FROM generate_series(%(first)s::integer, %(last)s::integer) AS n
CROSS JOIN (SELECT * FROM events e WHERE e.stream ~ '^(order|payment|process|fulfillment)-PATTERN') AS t
ORDER BY n, t.position"""

_STOCK = """
INSERT INTO events (stream, version, type, schema, data, meta)
SELECT s.stream, stream_version(s.stream) + row_number() OVER (PARTITION BY s.stream ORDER BY s.n, s.type), s.type, 1,
    jsonb_build_object('fulfillment_id', 'OLD' || s.n || '+1', 'quantity', 2)
        || CASE s.type WHEN 'StockAllocated' THEN jsonb_build_object('order_id', 'OLD' || s.n) ELSE '{}' END,
    jsonb_build_object('command_id', 'OLD' || s.n || '/' || s.type)
FROM (
    SELECT n, t.type, 'stock-MAIN+SKU' || (n * %(lines)s + line) %% %(skus)s AS stream
    FROM generate_series(%(first)s::integer, %(last)s::integer) AS n
    CROSS JOIN generate_series(0, %(lines)s - 1) AS line
    CROSS JOIN (VALUES ('StockAllocated'), ('StockShipped')) AS t(type)) AS s
ORDER BY s.n, s.type"""


@dataclass(frozen=True, slots=True, kw_only=True)
class StartupResult:
    """Results of one worker start: time to the first plan, throughput from then on, and CPU time per order."""

    name: str
    planned_s: float
    per_s: float
    worker_s: float


def measure(orders: int, events: int) -> Iterator[StartupResult]:
    """Measure two consecutive worker starts on one database."""
    with fresh_database() as dsn, Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
        with psycopg.connect(dsn, autocommit=True) as connection:
            connection.execute(_DELIVERIES, {"skus": SKUS})
            _process_orders(dsn, runtime, "", ["PATTERN"])
            _fill(connection, events)
        for start in ("first", "second"):
            yield _process_orders(dsn, runtime, start, [f"{start}{number:05d}" for number in range(orders)])


def _fill(connection: psycopg.Connection, events: int) -> None:
    batch_size = 500
    for first in range(1, events, batch_size):
        head = connection.execute("SELECT max(position) FROM events").fetchone()
        if head and head[0] >= events:
            break
        numbers = {"first": first, "last": first + batch_size - 1}
        connection.execute(_ORDERS, numbers)
        connection.execute(_STOCK, {**numbers, "lines": LINES, "skus": SKUS})
    connection.execute("VACUUM ANALYZE events")


def _process_orders(dsn: str, runtime: Runtime, name: str, order_ids: list[str]) -> StartupResult:
    store = runtime.storage.store()
    for first in range(0, len(order_ids), 200):
        numbers = range(first, min(first + 200, len(order_ids)))
        store.append([_place(order_ids[number], number, store.now()) for number in numbers])
    runtime.messaging.wake_ups().send(("risk", order_id) for order_id in order_ids)
    with (
        _worker(dsn, "", Case(name="history", orders=len(order_ids))) as worker,
        _event_counter(dsn, store.head()) as count,
    ):
        started = time.monotonic()
        while not count("FulfillmentPlanned"):
            _pause(started)
        planned = time.monotonic()
        while count("OrderClosed") < len(order_ids):
            _pause(started)
        closed = time.monotonic()
        cost = _stop_worker(worker)
    orders = len(order_ids)
    return StartupResult(
        name=name, planned_s=planned - started, per_s=orders / (closed - planned), worker_s=cost / orders
    )


@contextmanager
def _event_counter(dsn: str, since: int) -> Iterator[Callable[[str], int]]:
    """Yield a function that counts the events of a type after position `since`."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        query = "SELECT count(*) FROM events WHERE position > %s AND type = %s"
        yield lambda kind: connection.execute(query, [since, kind]).fetchall()[0][0]


def _pause(started: float) -> None:
    assert time.monotonic() - started < TIMEOUT_S, "timed out waiting for the orders to progress"
    time.sleep(0.1)


def _place(order_id: str, number: int, at: datetime) -> AppendRequest:
    skus = [(number * LINES + line) % SKUS for line in range(LINES)]
    placed = OrderPlaced(
        order_id=order_id,
        customer=f"C{number}",
        person=wrap_unencrypted(Person(customer_id=f"C{number}", ship_to=ADDRESS)),
        country=ADDRESS.country,
        lines=tuple(OrderLine(number=n, sku=f"SKU{a}", quantity=2, amount=300) for n, a in enumerate(skus, 1)),
        shipping=Money(amount=490, currency="EUR"),
        total=Money(amount=490 + 300 * LINES, currency="EUR"),
        payment_token="tok_ok",
        policy=ShippingPolicy.PARTIAL,
        content_hash=order_id,
        placed_at=at,
    )
    stream = processes.order_stream(order_id)
    view = processes.extend(OrderView(order_id=order_id), stream, [placed])
    return AppendRequest(
        lock=order_id,
        expected={stream: 0},
        events=[(stream, placed)],
        meta=Meta(command_id=f"place:{order_id}", correlation_id=order_id),
        new_jobs=list(processes.react(view, Policy())),
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.history", description=__doc__)
    parser.add_argument("--orders", type=int, default=600, help="new orders for each start")
    parser.add_argument("--events", type=int, default=1_500_000, help="number of events to preload")
    options = parser.parse_args()
    for start in measure(options.orders, options.events):
        sys.stdout.write(
            f"{start.name} start: planned after {start.planned_s:.1f} s, then {start.per_s:.0f} orders/s;"
            f" {start.worker_s * 1000:.1f} ms of worker CPU time per order\n"
        )
        sys.stdout.flush()


if __name__ == "__main__":
    main()
