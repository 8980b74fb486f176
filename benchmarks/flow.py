"""End-to-end throughput benchmark: real worker processes take accepted orders through to close.

Timing runs from the first message that tells a worker about a job to the last `OrderClosed`. Every order has one line,
which is in stock. CPU time covers only the workers and PostgreSQL, so it remains meaningful on a shared machine.

An order has 17 events and 7 service calls, with `fsync` and `synchronous_commit` on and notifications over `pgmq://`.
The HTTP simulator returns a label file, and in-process gateways return none.
Orders use 50 SKUs. A Python built without `--enable-optimizations` halves the rate of function calls, which lowers
throughput by a seventh with in-process gateways and by a fifth over HTTP.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, LiteralString

import psycopg

from benchmarks.resource_usage import CpuMeter, peak_mb, postmaster_of
from orderwright.application.pipeline.ports.encryption import wrap_unencrypted
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.application.pipeline.settings.loader import load
from orderwright.domain import order as orders
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.order import OrderPlaced, ShippingPolicy
from orderwright.domain.personal import CustomerIdentity, Person
from orderwright.domain.process import OrderView, Policy
from orderwright.domain.values import Address, Money, OrderLine
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.embedded import EmbeddedPostgres
from orderwright.infrastructure.encryption.key_store import EnvelopeKeyStore
from orderwright.infrastructure.encryption.master_key import MasterKeys
from orderwright.infrastructure.encryption.person_key import PersonKey
from orderwright.infrastructure.postgres import migrate
from orderwright.infrastructure.postgres.store import PostgresStore
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.servers.simulator import Simulator

SKUS = 50
CUSTOMERS = 1000
ADDRESS = Address(name="Ada Example", street="Main Street 1", city="Berlin", country="DE", postal_code="10115")
LABEL_BYTES = 26_000
"""The size of a label file. The public repository friendlycart/friendly_shipping has recorded UPS replies in
`spec/cassettes/ups_json/labels` (commit 9f0a93f). Their six GIF labels have 25,909 to 32,379 bytes and do not compress.
Its ZPL labels, for thermal printers, have 6,000 to 10,000 bytes.
"""
TIMEOUT_S = 900.0
POSTPONE_RUNS = "UPDATE step_runs SET due_at = 'infinity', wake_at = 'infinity'"
RELEASE_RUNS = "UPDATE step_runs SET due_at = clock_timestamp(), wake_at = clock_timestamp()"
HAS_JOBS = "SELECT EXISTS (SELECT FROM step_runs WHERE right(order_id, 1) <> %(ignored)s)"
EVENT_STATS = """
    SELECT count(*), count(*) FILTER (WHERE type = 'OrderClosed' AND right(stream, 1) <> %(ignored)s),
        extract(epoch FROM min(recorded_at) FILTER (WHERE type = 'FulfillmentPlanned') - %(began)s)::float
    FROM events WHERE position > %(position)s"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """The parameters of one benchmark run.

    `latency_ms` is the HTTP simulator's latency, or None for in-process gateways. `threads` is the number of concurrent
    calls, or 0 for inline calls. `encrypted` controls the encryption of personal data. `step` names a custom step in
    `benchmarks.worker`. The run does not wait for the orders whose IDs end in the digit `ignored`.
    """

    name: str
    orders: int
    workers: int = 1
    latency_ms: int | None = None
    threads: int = 0
    batch: int = 200
    broker_url: str = "pgmq://"
    encrypted: bool = True
    step: str = ""
    ignored: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """The results of one run. `planned_s` is the time to the first planned order; `worker_mb` is peak worker memory."""

    intake_per_s: float
    flow_per_s: float
    worker_us: float
    postgres_us: float
    events_per_order: float
    planned_s: float
    worker_mb: float


@contextmanager
def fresh_database() -> Iterator[str]:
    """Start a durable, migrated PostgreSQL server in a temporary directory and yield its DSN."""
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory, EmbeddedPostgres(Path(directory)) as server:
        migrate.up(server.dsn)
        yield server.dsn


def measure(case: Case) -> Figures:
    """Run one case on a fresh database."""
    with fresh_database() as dsn:
        with Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
            _stock_up(runtime.storage.store())
        return process_orders(dsn, case)


def process_orders(dsn: str, case: Case, first: int = 0) -> Figures:
    """Run one case on a database that has stock and no orders numbered `first` or higher."""
    numbers = range(first, first + case.orders)
    with ExitStack() as stack:
        flags = {"database_url": dsn, "broker_url": case.broker_url}
        runtime = stack.enter_context(Runtime(load(flags, environment=MASTER_KEY_ENV)[0]))
        monitor = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        intake_s = _accept_all(runtime.storage.store(), numbers, encrypted=case.encrypted)
        # Workers claim due runs even without a wake-up, so postpone the runs until all workers have started.
        monitor.execute(POSTPONE_RUNS)
        monitor.execute("VACUUM step_runs")
        gateway = stack.enter_context(_simulator(case.latency_ms)) if case.latency_ms is not None else ""
        workers = [stack.enter_context(_worker(dsn, gateway, case)) for _ in range(case.workers)]
        pids = [worker.pid for worker in workers]
        position, began = _row(monitor, "SELECT max(position), clock_timestamp() FROM events")
        meter = CpuMeter({"workers": pids, "postgres": [postmaster_of(dsn)]})
        started = time.monotonic()
        monitor.execute(RELEASE_RUNS)
        runtime.messaging.wake_ups().send(("risk", _order_id(number)) for number in numbers)
        _wait_until_done(monitor, case.ignored)
        flow_s, used = time.monotonic() - started, meter.used()
        worker_mb = max(map(peak_mb, pids))
        values = {"position": position, "began": began, "ignored": case.ignored}
        events, closed, planned_s = _row(monitor, EVENT_STATS, values)
    expected = sum(not (case.ignored and _order_id(number).endswith(case.ignored)) for number in numbers)
    assert closed == expected, f"{closed} of {expected} orders are closed, but the job queue is empty"
    return Figures(
        intake_per_s=case.orders / intake_s,
        flow_per_s=closed / flow_s,
        worker_us=used["workers"] / case.orders * 1e6,
        postgres_us=used["postgres"] / case.orders * 1e6,
        events_per_order=1 + events / case.orders,
        planned_s=planned_s,
        worker_mb=worker_mb,
    )


def _order_id(number: int) -> str:
    return f"B{number:07d}"


@cache
def _keys(store: PostgresStore) -> Sequence[PersonKey]:
    """Return the encryption keys of all customers."""
    key_store = EnvelopeKeyStore(store.person_keys, MasterKeys([]))
    return key_store.get_or_create_keys([CustomerIdentity(customer_id=f"C{number}") for number in range(CUSTOMERS)])


def _placed(number: int, store: PostgresStore, *, encrypted: bool) -> OrderPlaced:
    key, person = _keys(store)[number % CUSTOMERS], Person(customer_id=f"C{number % CUSTOMERS}", ship_to=ADDRESS)
    return OrderPlaced(
        order_id=_order_id(number),
        customer=key.owner,
        person=key.encrypt_person(person) if encrypted else wrap_unencrypted(person),
        country=ADDRESS.country,
        lines=(OrderLine(number=1, sku=f"SKU{number % SKUS}", quantity=2, amount=4_990),),
        shipping=Money(amount=490, currency="EUR"),
        total=Money(amount=5_480, currency="EUR"),
        payment_token="tok_ok",
        policy=ShippingPolicy.PARTIAL,
        content_hash=f"{number:x}",
        placed_at=store.now(),
    )


def _accept(store: PostgresStore, count: int) -> float:
    """Add stock and orders. Return the seconds taken to store the orders."""
    _stock_up(store)
    return _accept_all(store, range(count))


def _stock_up(store: PostgresStore) -> None:
    at = store.now()
    requests = []
    for number in range(SKUS):
        stream = processes.stock_stream("MAIN", f"SKU{number}")
        event = stocks.StockReceived(quantity=10_000_000, delivery="bench", at=at)
        meta = Meta(command_id=f"receive:{number}")
        requests.append(AppendRequest(lock=stream, expected={stream: 0}, events=[(stream, event)], meta=meta))
    store.append(requests)


def _accept_all(store: PostgresStore, numbers: Sequence[int], *, encrypted: bool = True) -> float:
    started = time.monotonic()
    for first in range(0, len(numbers), 500):
        store.append([_place(number, store, encrypted=encrypted) for number in numbers[first : first + 500]])
    return time.monotonic() - started


def _place(number: int, store: PostgresStore, *, encrypted: bool = True) -> AppendRequest:
    placed = _placed(number, store, encrypted=encrypted)
    stream = processes.order_stream(placed.order_id)
    events: Sequence[orders.OrderEvent] = [placed]
    view = processes.extend(OrderView(order_id=placed.order_id), stream, events)
    return AppendRequest(
        lock=placed.order_id,
        expected={stream: 0},
        events=[(stream, placed)],
        meta=Meta(command_id=f"place:{placed.order_id}", correlation_id=placed.order_id),
        new_jobs=list(processes.react(view, Policy())),
        is_checkout=True,
    )


@contextmanager
def _worker(dsn: str, gateway: str, case: Case) -> Iterator[subprocess.Popen[str]]:
    options = ["--gateway", gateway, "--threads", str(case.threads), "--batch", str(case.batch), "--step", case.step]
    process = subprocess.Popen(
        [sys.executable, "-m", "benchmarks.worker", *options],
        env={**os.environ, **MASTER_KEY_ENV, "DATABASE_URL": dsn, "ORDERWRIGHT_BROKER_URL": case.broker_url},
        stdout=subprocess.PIPE,
        text=True,
    )
    try:
        assert process.stdout is not None
        assert process.stdout.readline() == "ready\n", "the worker did not start"
        yield process
    finally:
        process.kill()
        process.communicate()


def _stop_worker(worker: subprocess.Popen[str]) -> float:
    worker.terminate()
    assert worker.stdout is not None
    used = float(worker.stdout.readline())
    worker.wait()
    return used


@contextmanager
def _simulator(latency_ms: int) -> Iterator[str]:
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        simulator = Simulator(Path(directory), latency={"fixed_ms": latency_ms}, label_bytes=LABEL_BYTES)
        try:
            yield simulator.url
        finally:
            simulator.kill()


def _wait_until_done(connection: psycopg.Connection[tuple[Any, ...]], ignored: str = "") -> None:
    """Wait until the job queue is empty. The cost of this query does not depend on the number of events."""
    deadline = time.monotonic() + TIMEOUT_S
    while _row(connection, HAS_JOBS, {"ignored": ignored})[0]:
        assert time.monotonic() < deadline, "timed out waiting for the job queue to drain"
        time.sleep(0.02)


def _row(
    connection: psycopg.Connection[tuple[Any, ...]], query: LiteralString, values: Mapping[str, object] | None = None
) -> tuple[Any, ...]:
    row = connection.execute(query, values).fetchone()
    assert row is not None
    return row


def _wait_until_closed(dsn: str, count: int) -> int:
    """Wait until all orders are closed, and return the number of events."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        _wait_until_done(connection)
        closed, events = _row(connection, "SELECT count(*) FILTER (WHERE type = 'OrderClosed'), count(*) FROM events")
    assert closed == count, f"{closed} of {count} orders are closed, but the job queue is empty"
    return int(events)
