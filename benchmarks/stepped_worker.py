"""Run intake and a worker in one thread, and print the counts of `benchmarks.counts` as JSON.

The arguments are the DSN of an empty database and the URL of the HTTP simulator. `benchmarks.counts` runs this module
with a stopped monotonic clock, possibly in another checkout's environment, so it imports no other benchmark.
"""

import inspect
import json
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from types import CodeType, FrameType
from typing import Any
from unittest.mock import patch

import psycopg

import orderwright
from orderwright.application.back_office.stock.commands import ReceiveStock
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.pipeline.submission.parse import parse_order
from orderwright.application.support.concurrency.randomness import default_rng
from orderwright.application.support.diagnostics import logs
from orderwright.domain.process.core.jobs import Step
from orderwright.entrypoints.bootstrap import Runtime, processes
from orderwright.entrypoints.bootstrap.order_intake import intake
from orderwright.infrastructure.postgres import migrate
from orderwright.workers.step_worker.mailbox import WakeUp
from tests.kit.keys import MASTER_KEY_ENV

LONE_ORDERS = 10
BATCH = 200
PERIOD_S = 3.0  # long enough for a sweep, and for the circuit breakers to store their results
MAX_ITERATIONS = 1_000
PACKAGE = str(Path(orderwright.__file__).parent)
STATEMENT_METHODS = {psycopg.Cursor.execute.__qualname__, psycopg.Cursor.executemany.__qualname__}
VERSION_DEPENDENT = {"<listcomp>", "<setcomp>", "<dictcomp>", "__annotate__"}
DUE_JOBS = """
    SELECT step, array_agg(order_id ORDER BY order_id) FROM step_runs
    WHERE state = 'ready' AND due_at <= clock_timestamp() GROUP BY step ORDER BY step"""
TOTALS = """
    SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint, count(*) FROM events WHERE type = 'OrderClosed'"""


class SteppedWorker:
    """The production intake and worker loop. A query that is not counted replaces the broker."""

    def __init__(
        self, runtime: Runtime, monitor: psycopg.Connection[tuple[Any, ...]], advance_clock: Callable[[float], None]
    ) -> None:
        self._advance_clock = advance_clock
        self._runtime = runtime
        self._monitor = monitor
        self._intake = intake(runtime)
        self._worker = processes.step_worker(runtime).worker
        self._numbers = count()
        self._calls: list[CodeType] = []

    def receive(self, sku: str) -> None:
        self._runtime.handler().execute(ReceiveStock("MAIN", sku, 10_000, delivery="truck"), actor="bench")

    def process(self, sku: str, *, orders: int, times: int = 1) -> None:
        """Accept `orders` orders together, and process them as far as possible."""
        for _ in range(times):
            bodies = [_order(next(self._numbers), sku) for _ in range(orders)]
            with self._counting():
                self._intake.accept([parse_order(body.encode()) for body in bodies], is_checkout=orders == 1)
            self.run_until_idle()

    def run_until_idle(self) -> None:
        loop = self._worker.loop
        for _ in range(MAX_ITERATIONS):
            if not loop.in_flight.held and not loop.is_busy():
                due = self._monitor.execute(DUE_JOBS).fetchall()
                if not due:
                    return
                for step, order_ids in due:
                    self._worker.mailbox.put(WakeUp(order_ids, lambda: None, steps=[Step(step)]))
            with self._counting():
                loop.run_once()
        raise AssertionError("the worker did not finish")

    def run_periodic_work(self) -> None:
        self._advance_clock(PERIOD_S)
        with self._counting():
            self._worker.loop.run_once()

    def measure(self, work: Callable[[], None], *, orders: int) -> dict[str, int]:
        """Return the totals for `work`, which must close `orders` orders."""
        self._calls.clear()
        first_transaction, closed_before = self._monitor.execute(TOTALS).fetchall()[0]
        work()
        self.run_periodic_work()
        next_transaction, closed = self._monitor.execute(TOTALS).fetchall()[0]
        assert closed - closed_before == orders, f"{closed - closed_before} of {orders} orders are closed"
        return {
            "Python calls": sum(map(_is_own_function, self._calls)),
            "statements": sum(code.co_qualname in STATEMENT_METHODS for code in self._calls),
            "commits": next_transaction - first_transaction,
        }

    @contextmanager
    def _counting(self) -> Iterator[None]:
        """Count the calls of this thread. Since Python 3.12, `cProfile` includes other threads."""

        def record(frame: FrameType, _event: str, _argument: object) -> None:
            self._calls.append(frame.f_code)

        sys.settrace(record)
        try:
            yield
        finally:
            sys.settrace(None)


def _is_own_function(code: CodeType) -> bool:
    is_generator = code.co_flags & inspect.CO_GENERATOR
    return code.co_filename.startswith(PACKAGE) and not is_generator and code.co_name not in VERSION_DEPENDENT


def _order(number: int, sku: str) -> str:
    address = {"name": "Customer", "street": "Main Street 1", "city": "Berlin", "country": "DE", "postal_code": "10115"}
    return json.dumps(
        {
            "order_id": f"B{number:07d}",
            "customer_id": f"C{number}",
            "ship_to": address,
            "lines": [{"sku": sku, "quantity": 2, "amount": 4_990}],
            "currency": "EUR",
            "shipping": 490,
            "total": 5_480,
            "payment": {"token": "tok_ok"},
        }
    )


def _measure_cases(worker: SteppedWorker) -> dict[str, float]:
    worker.receive("STOCKED")
    worker.process("STOCKED", orders=1, times=2)  # fills the caches and completes the imports
    worker.run_periodic_work()
    lone = worker.measure(lambda: worker.process("STOCKED", orders=1, times=LONE_ORDERS), orders=LONE_ORDERS)
    batch = worker.measure(lambda: worker.process("STOCKED", orders=BATCH), orders=BATCH)
    names = ("Python calls", "statements", "commits")
    return {
        **{f"lone order: {name}": lone[name] / LONE_ORDERS for name in names},
        **{f"full batch: {name} per order": batch[name] / BATCH for name in names},
    }


def main(advance_clock: Callable[[float], None]) -> None:
    dsn, gateway_url = sys.argv[1:]
    logs.configure(pretty=False, level="error")
    default_rng.seed(0)
    migrate.up(dsn)
    flags = {"database_url": dsn, "gateway_url": gateway_url, "call_threads": 0, "lease_s": 600}
    with (
        Runtime(load(flags, environment=MASTER_KEY_ENV)[0]) as runtime,
        psycopg.connect(dsn, autocommit=True) as monitor,
        patch("orderwright.infrastructure.messaging.wakeups.WakeUps.send"),
    ):
        monitor.execute("ALTER SYSTEM SET autovacuum = off")  # its transactions would count as commits
        monitor.execute("SELECT pg_reload_conf()")
        print(json.dumps(_measure_cases(SteppedWorker(runtime, monitor, advance_clock))))
