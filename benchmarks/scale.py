"""Benchmark how throughput scales with 1, 2 and 4 worker processes, on RabbitMQ and on pgmq.

At 50 ms service latency with few threads, each worker is limited to threads / latency, which shows whether workers
scale linearly. At 0 ms the workload is CPU-bound, which shows the machine's limit. CPU use is reported per component,
so that a saturated machine or simulator is not mistaken for a limit of the workers.

Orders are submitted while fewer than MAX_OPEN_ORDERS are open, which keeps waiting times comparable. Results are
medians of interleaved rounds, so background load affects all rows equally. Every run verifies that each order closed
once and that no event is out of sequence.
"""

import argparse
import os
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import psycopg
from kombu import Connection

from benchmarks.fairness import Fairness, check_event_order, measure_fairness
from benchmarks.flow import LABEL_BYTES, Case, _accept, _order_id, _place, _stop_worker, _worker, fresh_database
from benchmarks.machine import describe
from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright.application.pipeline.ports.messaging import DEAD_QUEUE
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.messaging.wakeups import QUEUES
from tests.kit.faults.rabbitmq import pid_of
from tests.kit.keys import MASTER_KEY_ENV
from tests.kit.servers.rabbitmq import RabbitNode, find_server_script
from tests.kit.servers.simulator import Simulator

WORKERS = (1, 2, 4)
MAX_OPEN_ORDERS = 240
SUBMIT_BATCH = 20
TIMEOUT_S = 300.0
COMPONENTS = ("workers", "postgres", "broker", "simulator")


@dataclass(frozen=True, slots=True, kw_only=True)
class Workload:
    """Service latency, concurrent calls per service and worker, and number of orders."""

    latency_ms: int
    threads: int
    orders: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Broker:
    """A message broker. `pids` is empty unless it runs as a separate server."""

    name: str
    url: str
    pids: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Row:
    """One configuration. Its baseline is the first row with the same workload and broker."""

    workload: Workload
    broker: Broker
    workers: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """The results of one run, or medians of several. `cores` is the CPU use per component."""

    per_s: float
    cores: Mapping[str, float]
    fairness: Fairness


def measure(row: Row) -> Figures:
    """Run once on a fresh database. Fail unless every order closed once with its events in sequence."""
    workload = row.workload
    case = Case(name="", orders=workload.orders, threads=workload.threads, broker_url=row.broker.url)
    with ExitStack() as stack:
        dsn = stack.enter_context(fresh_database())
        _delete_queues(row.broker)
        settings, _ = load({"database_url": dsn, "broker_url": row.broker.url}, environment=MASTER_KEY_ENV)
        runtime = stack.enter_context(Runtime(settings))
        _accept(runtime.storage.store(), 0)
        runtime.messaging.wake_ups()
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        simulator = Simulator(directory, latency={"fixed_ms": workload.latency_ms}, label_bytes=LABEL_BYTES)
        stack.callback(simulator.kill)
        workers = [stack.enter_context(_worker(dsn, simulator.url, case)) for _ in range(row.workers)]
        pids = [worker.pid for worker in workers]
        meter = CpuMeter(
            dict(zip(COMPONENTS, (pids, [postmaster_of(dsn)], row.broker.pids, [simulator.pid]), strict=True))
        )
        elapsed_s = _process_orders(runtime, dsn, workload.orders)
        cores = {name: used / elapsed_s for name, used in meter.used().items()}
        for worker in workers:
            _stop_worker(worker)
        check_event_order(dsn, workload.orders)
        assert simulator.rows("SELECT count(*), count(DISTINCT order_id) FROM captures") == [(workload.orders,) * 2]
        return Figures(per_s=workload.orders / elapsed_s, cores=cores, fairness=measure_fairness(dsn))


def _process_orders(runtime: Runtime, dsn: str, orders: int) -> float:
    """Submit orders as others close. Return the seconds until all are closed."""
    started, placed, closed = time.monotonic(), 0, 0
    with psycopg.connect(dsn, autocommit=True) as connection:
        while closed < orders:
            while placed < min(orders, closed + MAX_OPEN_ORDERS):
                placed += _submit(runtime, placed, min(SUBMIT_BATCH, orders - placed))
            threading.Event().wait(0.05)
            row = connection.execute("SELECT count(*) FROM events WHERE type = 'OrderClosed'").fetchone()
            closed = row[0] if row else 0
            assert time.monotonic() < started + TIMEOUT_S, f"{closed} of {orders} orders are closed"
    return time.monotonic() - started


def _submit(runtime: Runtime, first: int, count: int) -> int:
    numbers = range(first, first + count)
    store = runtime.storage.store()
    store.append([_place(number, store) for number in numbers])
    runtime.messaging.wake_ups().send(("risk", _order_id(number)) for number in numbers)
    return count


def _delete_queues(broker: Broker) -> None:
    """Delete the queues that an earlier run left in a standalone broker."""
    if broker.pids:
        with Connection(broker.url) as connection:
            for queue in (*QUEUES, DEAD_QUEUE):
                connection.default_channel.queue_delete(queue)


@contextmanager
def rabbitmq() -> Iterator[Broker | None]:
    """Start a temporary RabbitMQ node. Yield None if RabbitMQ is not installed."""
    script = find_server_script()
    if script is None:
        yield None
        return
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        node = RabbitNode(Path(directory), script)
        try:
            yield Broker(name="RabbitMQ", url=node.start(), pids=(pid_of(node),))
        finally:
            node.stop()


def medians(results: Sequence[Figures]) -> Figures:
    """Return the median of each field."""
    return Figures(
        per_s=median(run.per_s for run in results),
        cores={name: median(run.cores[name] for run in results) for name in COMPONENTS},
        fairness=Fairness(
            jain=median(run.fairness.jain for run in results),
            slowest=median(run.fairness.slowest for run in results),
            overtaken=round(median(run.fairness.overtaken for run in results)),
            median_s=median(run.fairness.median_s for run in results),
        ),
    )


def show(results: Mapping[Row, Sequence[Figures]]) -> None:
    """Print the table. Ratios are computed per round, against one worker with the same workload and broker."""
    head = f"{'latency':9}{'broker':13}{'workers':>8}{'orders/s':>10}{'ratio':>7}   {'spread':13}"
    sys.stdout.write(
        head + "".join(f"{name:>10}" for name in COMPONENTS) + f"{'Jain':>7}{'slowest':>9}{'overtaken':>11}\n"
    )
    for row, runs in results.items():
        first = results[Row(workload=row.workload, broker=row.broker, workers=WORKERS[0])]
        ratios = [run.per_s / base.per_s for run, base in zip(runs, first, strict=True)]
        figures, spread = medians(runs), f"{min(ratios):.2f} - {max(ratios):.2f}"
        cells = "".join(f"{figures.cores[name]:>10.2f}" for name in COMPONENTS)
        fair = figures.fairness
        sys.stdout.write(
            f"{row.workload.latency_ms:>2} ms    {row.broker.name:13}{row.workers:>8}"
            f"{figures.per_s:>10.0f}{median(ratios):>7.2f}   {spread:13}"
            f"{cells}{fair.jain:>7.2f}{fair.slowest:>9.1f}{fair.overtaken:>11}\n"
        )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.scale", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--orders", type=int, default=1200, help="orders per run at 0 ms; halved at 50 ms")
    options = parser.parse_args()
    workloads = (
        Workload(latency_ms=50, threads=4, orders=options.orders // 2),
        Workload(latency_ms=0, threads=16, orders=options.orders),
    )
    with ExitStack() as stack:
        sys.stdout.write("".join(f"{line}\n" for line in describe(stack.enter_context(fresh_database()))))
        brokers = [Broker(name="pgmq", url="pgmq://"), stack.enter_context(rabbitmq())]
        rows = [Row(workload=w, broker=b, workers=n) for w in workloads for b in brokers if b for n in WORKERS]
        results: dict[Row, list[Figures]] = {row: [] for row in rows}
        for number in range(options.rounds):
            for row in rows:
                results[row].append(measure(row))
            sys.stdout.write(f"round {number + 1}, load {os.getloadavg()[0]:.1f}\n")
            sys.stdout.flush()
    show(results)
    sys.stdout.write("verified in each run: every order was captured and closed once, with its events in sequence\n")


if __name__ == "__main__":
    main()
