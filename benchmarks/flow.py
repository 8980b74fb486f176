"""The whole flow: orders accepted, then carried by real worker processes from acceptance to close.

The clock runs from the first wake-up to the last `OrderClosed`. Every order has one line; everything is in stock. The processors' time is
that of the workers and of PostgreSQL: it holds where others use the machine, too.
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

from benchmarks.processors import Meter, peak_mb, postmaster_of
from orderwright.application.ports.encryption import unsealed
from orderwright.application.ports.store import AppendRequest, Meta
from orderwright.application.settings.model import load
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

SKUS = 50
CUSTOMERS = 1000
ADDRESS = Address(name="Ada Example", street="Main Street 1", city="Berlin", country="DE", postal_code="10115")
PATIENCE_S = 900.0
HOLD = "UPDATE step_runs SET due_at = 'infinity', wake_at = 'infinity'"
LET_GO = "UPDATE step_runs SET due_at = clock_timestamp(), wake_at = clock_timestamp()"
SINCE = """
    SELECT count(*), count(*) FILTER (WHERE type = 'OrderClosed'),
        extract(epoch FROM min(recorded_at) FILTER (WHERE type = 'FulfillmentPlanned') - %(began)s)::float
    FROM events WHERE position > %(position)s"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """One row: how many orders, which outside world, how many workers with how many call threads (0: on the spot); and whether people are sealed."""

    name: str
    orders: int
    workers: int = 1
    latency_ms: int | None = None
    threads: int = 0
    batch: int = 200
    broker_url: str = "pgmq://"
    sealed: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """What a case came to. `planned_s`: from the wake-up to the first planned order; `worker_mb`: a worker's largest size."""

    intake_per_s: float
    flow_per_s: float
    worker_us: float
    postgres_us: float
    events_per_order: float
    planned_s: float
    worker_mb: float


@contextmanager
def fresh_database() -> Iterator[str]:
    """A durable server of its own in a temporary folder."""
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as folder, EmbeddedPostgres(Path(folder)) as server:
        migrate.up(server.dsn)
        yield server.dsn


def measure(case: Case) -> Figures:
    """Run one case on a fresh database."""
    with fresh_database() as dsn:
        with Runtime(load({"database_url": dsn}, environment={})[0]) as runtime:
            _stock_up(runtime.storage.store())
        return carry(dsn, case)


def carry(dsn: str, case: Case, first: int = 0) -> Figures:
    """Run one case in this store, where the goods are there and no order has a number from `first` on."""
    numbers = range(first, first + case.orders)
    with ExitStack() as stack:
        told = {"database_url": dsn, "broker_url": case.broker_url}
        runtime = stack.enter_context(Runtime(load(told, environment={})[0]))
        watch = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        intake_s = _accept_all(runtime.storage.store(), numbers, sealed=case.sealed)
        # A worker takes what is due, woken or not: the first one would begin before the others are there.
        watch.execute(HOLD)
        watch.execute("VACUUM step_runs")
        gateway = stack.enter_context(_simulator(case.latency_ms)) if case.latency_ms is not None else ""
        workers = [stack.enter_context(_worker(dsn, gateway, case)) for _ in range(case.workers)]
        pids = [worker.pid for worker in workers]
        position, began = _row(watch, "SELECT max(position), clock_timestamp() FROM events")
        meter = Meter({"workers": pids, "postgres": [postmaster_of(dsn)]})
        started = time.monotonic()
        watch.execute(LET_GO)
        runtime.messaging.wake_ups().announce(("risk", _order_id(number)) for number in numbers)
        _wait_until_done(watch)
        flow_s, used = time.monotonic() - started, meter.used()
        worker_mb = max(map(peak_mb, pids))
        events, closed, planned_s = _row(watch, SINCE, {"position": position, "began": began})
    assert closed == case.orders, f"{closed} of {case.orders} orders are closed, and nothing is left to do"
    return Figures(
        intake_per_s=case.orders / intake_s,
        flow_per_s=case.orders / flow_s,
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
    """Those of all customers."""
    safe = EnvelopeKeyStore(store.person_keys, MasterKeys([]))
    return safe.keys_of([CustomerIdentity(customer_id=f"C{number}") for number in range(CUSTOMERS)])


def _placed(number: int, store: PostgresStore, *, sealed: bool) -> OrderPlaced:
    key, person = _keys(store)[number % CUSTOMERS], Person(customer_id=f"C{number % CUSTOMERS}", ship_to=ADDRESS)
    return OrderPlaced(
        order_id=_order_id(number),
        customer=key.owner,
        person=key.seal_person(person) if sealed else unsealed(person),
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
    """Stock and orders; returns the seconds that the orders took."""
    _stock_up(store)
    return _accept_all(store, range(count))


def _stock_up(store: PostgresStore) -> None:
    at = store.now()
    units = []
    for number in range(SKUS):
        stream = processes.stock_stream("MAIN", f"SKU{number}")
        event = stocks.StockReceived(quantity=10_000_000, delivery="bench", at=at)
        meta = Meta(command_id=f"receive:{number}")
        units.append(AppendRequest(lock=stream, expected={stream: 0}, events=[(stream, event)], meta=meta))
    store.append(units)


def _accept_all(store: PostgresStore, numbers: Sequence[int], *, sealed: bool = True) -> float:
    started = time.monotonic()
    for first in range(0, len(numbers), 500):
        store.append([_place(number, store, sealed=sealed) for number in numbers[first : first + 500]])
    return time.monotonic() - started


def _place(number: int, store: PostgresStore, *, sealed: bool = True) -> AppendRequest:
    placed = _placed(number, store, sealed=sealed)
    stream = processes.order_stream(placed.order_id)
    events: Sequence[orders.OrderEvent] = [placed]
    view = processes.extend(OrderView(order_id=placed.order_id), stream, events)
    return AppendRequest(
        lock=placed.order_id,
        expected={stream: 0},
        events=[(stream, placed)],
        meta=Meta(command_id=f"place:{placed.order_id}", correlation_id=placed.order_id),
        wanted=list(processes.react(view, Policy())),
    )


@contextmanager
def _worker(dsn: str, gateway: str, case: Case) -> Iterator[subprocess.Popen[str]]:
    options = ["--gateway", gateway, "--threads", str(case.threads), "--batch", str(case.batch)]
    process = subprocess.Popen(
        [sys.executable, "-m", "benchmarks.worker", *options],
        env={**os.environ, "DATABASE_URL": dsn, "ORDERWRIGHT_BROKER_URL": case.broker_url},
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


def _end(worker: subprocess.Popen[str]) -> float:
    worker.terminate()
    assert worker.stdout is not None
    used = float(worker.stdout.readline())
    worker.wait()
    return used


@contextmanager
def _simulator(latency_ms: int) -> Iterator[str]:
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as folder:
        port_file = Path(folder) / "port"
        options = [
            "--ledger",
            f"{folder}/ledger.sqlite",
            "--port-file",
            str(port_file),
            "--latency-ms",
            str(latency_ms),
        ]
        process = subprocess.Popen(
            [sys.executable, "-m", "orderwright.infrastructure.simulator", *options],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        try:
            deadline = time.monotonic() + 20
            while not port_file.exists() or not port_file.read_text().strip():
                assert time.monotonic() < deadline, "the simulator did not start"
                time.sleep(0.02)
            yield f"http://127.0.0.1:{port_file.read_text().strip()}"
        finally:
            process.terminate()
            process.wait()


def _wait_until_done(connection: psycopg.Connection[tuple[Any, ...]]) -> None:
    """Until nothing is left on the work list. That is cheap to ask, however many events there are."""
    deadline = time.monotonic() + PATIENCE_S
    while _row(connection, "SELECT EXISTS (SELECT FROM step_runs)")[0]:
        assert time.monotonic() < deadline, "there is work left"
        time.sleep(0.02)


def _row(
    connection: psycopg.Connection[tuple[Any, ...]], query: LiteralString, values: Mapping[str, object] | None = None
) -> tuple[Any, ...]:
    row = connection.execute(query, values).fetchone()
    assert row is not None
    return row


def _wait_until_closed(dsn: str, count: int) -> int:
    """Returns how many events there are when all orders are closed."""
    with psycopg.connect(dsn, autocommit=True) as connection:
        _wait_until_done(connection)
        closed, events = _row(connection, "SELECT count(*) FILTER (WHERE type = 'OrderClosed'), count(*) FROM events")
    assert closed == count, f"{closed} of {count} orders are closed, and nothing is left to do"
    return int(events)
