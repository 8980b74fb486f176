"""Measure order latency under light load, from acceptance to handover to the carrier.

Orders arrive one at a time. The external services are the HTTP simulator with no added latency.
"""

import time
from contextlib import ExitStack
from statistics import quantiles

import psycopg

from benchmarks.flow import Case, _order_id, _place, _simulator, _stock_up, _wait_until_done, _worker, fresh_database
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.keys import MASTER_KEY_ENV

RATE = 5.0
WARMUP_ORDERS = 10  # the first orders of a worker that has just started are not counted
TIMES = """
    SELECT extract(epoch FROM h.recorded_at - p.recorded_at)::float * 1000
    FROM events p
    JOIN events h ON h.stream = replace(p.stream, 'order-', 'fulfillment-') || '+1' AND h.type = 'HandedOver'
    WHERE p.type = 'OrderPlaced' ORDER BY p.position"""


def times_ms(orders: int) -> tuple[float, float]:
    """Return the p50 and p99 latency at RATE orders per second."""
    with ExitStack() as stack:
        dsn = stack.enter_context(fresh_database())
        runtime = stack.enter_context(Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]))
        store, wake_ups = runtime.storage.store(), runtime.messaging.wake_ups()
        _stock_up(store)
        gateway = stack.enter_context(_simulator(0))
        stack.enter_context(_worker(dsn, gateway, Case(name="", orders=orders, threads=16)))
        started = time.monotonic()
        for number in range(WARMUP_ORDERS + orders):
            time.sleep(max(0.0, started + number / RATE - time.monotonic()))
            store.append([_place(number, store)])
            wake_ups.send([("risk", _order_id(number))])
        connection = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        _wait_until_done(connection)
        latencies = [float(row[0]) for row in connection.execute(TIMES)][WARMUP_ORDERS:]
    assert len(latencies) == orders, f"{len(latencies)} of {orders} orders were handed over"
    percentiles = quantiles(latencies, n=100, method="inclusive")
    return percentiles[49], percentiles[98]
