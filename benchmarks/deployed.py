"""Measure the throughput of a deployment with default settings, from the first submission to the last closed order.

Two workers, a relay and a projector run as separate processes, with a durable PostgreSQL server and the HTTP simulator.
`orderwright submit` sends the Northwind sample orders, repeated under new IDs. All their lines are in stock. The
carrier returns a label file of `LABEL_BYTES` for each order.

In the cases `rate-limit` and `concurrency-limit`, the payment service accepts 100 requests per second or 20 at once. It
rejects further requests with 429 and `Retry-After: 1`. The service's utilization is measured from its first to its last
request.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from itertools import cycle, islice
from pathlib import Path
from statistics import median
from typing import Any, LiteralString

import orjson
import psycopg

from benchmarks.flow import LABEL_BYTES
from benchmarks.resource_usage import CpuMeter, peak_mb, postmaster_of
from orderwright.entrypoints.demo import northwind
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.faults.signals import children_of
from tests.kit.servers.simulator import Simulator

PROCESSES = (("worker",), ("worker",), ("relay",), ("projector",))
TIMEOUT_S = 900.0
CLOSED_ORDERS = """
    SELECT count(*) FILTER (WHERE type = 'OrderClosed'), extract(epoch FROM
        max(recorded_at) FILTER (WHERE type = 'OrderClosed') - min(recorded_at) FILTER (WHERE type = 'OrderPlaced')
    )::float FROM events"""
UNTIL_LAST_EVENT = """
    SELECT extract(epoch FROM max(recorded_at) - min(recorded_at) FILTER (WHERE type = 'OrderPlaced'))::float FROM events"""
# A backorder's next check is an hour away.
IS_IDLE = "SELECT NOT EXISTS (SELECT FROM step_runs WHERE state <> 'dead' AND due_at < now() + interval '30 minutes')"
PAYMENT_CALLS = """
    SELECT count(*), count(fault), (max(at) - min(at)) / 1000.0 FROM calls
    WHERE operation IN ('authorize', 'capture')"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Deployment:
    """The configuration of one measurement.

    - `label_bytes`: the size of each label file, or 0 for a carrier that returns none.
    - `payment_capacity`: the limits of the payment service, `per_s` and `concurrent`.
    - `executable`: the `orderwright` command to measure. The simulator always comes from this checkout.
    - `environment`: additional environment variables for all commands.
    - `setup`: the arguments of commands to run before the processes start.
    - `processes`: the arguments of each long-running process.
    """

    orders: int
    latency_ms: int = 0
    label_bytes: int = LABEL_BYTES
    payment_capacity: Mapping[str, int] = field(default_factory=dict)
    executable: Path = Path(sys.executable).with_name("orderwright")  # noqa: RUF009 - immutable
    environment: Mapping[str, str] = field(default_factory=dict)
    setup: Sequence[Sequence[str]] = ()
    processes: Sequence[Sequence[str]] = PROCESSES


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The figures of one measurement. `cpu_ms` and `wal_bytes` are per order; `worker_mb` is peak memory."""

    orders_per_s: float
    cpu_ms: Mapping[str, float]
    wal_bytes: float
    worker_mb: float
    payment_calls_per_s: float
    rejected_share: float
    breaker_openings: int


def measure(deployment: Deployment) -> Result:
    """Process the orders on a new database. Fail unless every order is captured once and closed."""
    with deploy(deployment) as pipeline:
        return pipeline.process_orders()


@contextmanager
def deploy(deployment: Deployment) -> Iterator["Pipeline"]:
    """Start the servers and processes, with stock for all orders."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        database_directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="ow-bench-")))
        dsn = stack.enter_context(EmbeddedPostgres(database_directory)).dsn
        capacity = {"payments": deployment.payment_capacity} if deployment.payment_capacity else {}
        latency = {"fixed_ms": deployment.latency_ms}
        simulator = Simulator(directory, latency=latency, capacity_of=capacity, label_bytes=deployment.label_bytes)
        stack.callback(simulator.kill)
        yield Pipeline(deployment, dsn, simulator, stack)


class Pipeline:
    """A running deployment. Its processes end when `stack` closes."""

    def __init__(self, deployment: Deployment, dsn: str, simulator: Simulator, stack: ExitStack) -> None:
        self.dsn = dsn
        self.simulator = simulator
        self._deployment = deployment
        self._directory = simulator.folder
        self._environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("ORDERWRIGHT_")},
            "DATABASE_URL": dsn,
            "ORDERWRIGHT_GATEWAY_URL": simulator.url,
            **deployment.environment,
        }
        self._connection = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        self._log = stack.enter_context((self._directory / "processes.log").open("a+"))
        _write_input_files(self._directory, deployment.orders)
        self.cli("migrate", "up")
        self.cli("stock", "receive", "--file", "stock.csv", "--delivery", "benchmark")
        for arguments in deployment.setup:
            self.cli(*arguments)
        self._processes = [(arguments[0], self._start(arguments, stack)) for arguments in deployment.processes]
        workers = sum(role == "worker" for role, _ in self._processes)
        self._wait_until("SELECT count(*) >= %s FROM holders WHERE starts_with(name, 'worker')", workers)

    def cli(self, *arguments: str) -> str:
        """Run an `orderwright` command and return its output."""
        command = [str(self._deployment.executable), *arguments]
        process = subprocess.run(
            command, cwd=self._directory, env=self._environment, capture_output=True, text=True, check=False
        )
        assert process.returncode == 0, f"{command} failed: {process.stdout}{process.stderr}"
        return process.stdout

    def pids(self, role: str) -> list[int]:
        """Return the processes of a role, with their children."""
        return [
            pid for name, process in self._processes if name == role for pid in (process.pid, *children_of(process.pid))
        ]

    def process_orders(self, submit: Callable[[], object] | None = None, *, backordered: int = 0) -> Result:
        """Submit the orders and wait until all are closed or `backordered`. `submit` replaces the order file."""
        orders = self._deployment.orders
        pids = defaultdict(list, postgres=[postmaster_of(self.dsn)], simulator=[self.simulator.pid])
        for role, process in self._processes:
            pids[role].append(process.pid)
        (wal_start,) = self.row("SELECT pg_current_wal_insert_lsn()")
        meter = CpuMeter(pids)
        if submit:
            submit()
        else:
            self.cli("submit", "orders.jsonl")
        self._wait_until(IS_IDLE)
        used = meter.used()
        (wal_bytes,) = self.row("SELECT (pg_current_wal_insert_lsn() - %s::pg_lsn)::float", wal_start)
        closed, elapsed_s = self.row(CLOSED_ORDERS)
        (dead,) = self.row("SELECT count(*) FROM step_runs WHERE state = 'dead'")
        shipped = orders - backordered
        assert (closed, dead) == (shipped, 0), f"{closed} of {shipped} orders are closed, with {dead} dead letters"
        if backordered:
            (elapsed_s,) = self.row(UNTIL_LAST_EVENT)
        assert self.simulator.rows("SELECT count(*), count(DISTINCT order_id) FROM captures") == [(shipped, shipped)]
        label_bytes = self._deployment.label_bytes
        (labels,) = self.row("SELECT count(*) FROM label_documents WHERE length(ciphertext) >= %s", label_bytes)
        assert labels == (shipped if label_bytes else 0), f"{labels} label files are stored for {shipped} orders"
        ((calls, rejected, calling_s),) = self.simulator.rows(PAYMENT_CALLS)
        return Result(
            orders_per_s=orders / elapsed_s,
            cpu_ms={role: seconds / orders * 1000 for role, seconds in used.items()},
            wal_bytes=wal_bytes / orders,
            worker_mb=max(map(peak_mb, pids["worker"] + pids["run"])),
            payment_calls_per_s=(calls - rejected) / calling_s,
            rejected_share=rejected / calls,
            breaker_openings=self.row("SELECT count(*) FROM breaker_transitions WHERE after = 'open'")[0],
        )

    def _start(self, arguments: Sequence[str], stack: ExitStack) -> subprocess.Popen[bytes]:
        command = [str(self._deployment.executable), *arguments]
        process = stack.enter_context(
            subprocess.Popen(command, cwd=self._directory, env=self._environment, stdout=self._log, stderr=self._log)
        )
        stack.callback(process.kill)
        return process

    def _wait_until(self, query: LiteralString, *values: object) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while not self.row(query, *values)[0]:
            for role, process in self._processes:
                assert process.poll() is None, f"{role} exited: {Path(self._log.name).read_text('utf-8')[-2000:]}"
            assert time.monotonic() < deadline, f"timed out waiting for: {query}"
            time.sleep(0.2)

    def row(self, query: LiteralString, *values: object) -> tuple[Any, ...]:
        return self._connection.execute(query, values).fetchall()[0]


def _write_input_files(directory: Path, count: int) -> None:
    originals = islice(cycle(northwind.submissions()), count)
    orders = [{**order, "order_id": f"B{number:07d}"} for number, order in enumerate(originals)]
    (directory / "orders.jsonl").write_bytes(b"".join(orjson.dumps(order) + b"\n" for order in orders))
    stock = "".join(f"MAIN,{sku},{2 * units}\n" for sku, units in northwind.demand(orders).items())
    (directory / "stock.csv").write_text(f"warehouse,sku,quantity\n{stock}", encoding="utf-8")


def _cases(orders: int) -> dict[str, Deployment]:
    return {
        **{f"{latency}ms": Deployment(orders=orders, latency_ms=latency) for latency in (0, 50, 300)},
        "rate-limit": Deployment(orders=orders // 4, latency_ms=50, payment_capacity={"per_s": 100}),
        "concurrency-limit": Deployment(orders=orders // 4, latency_ms=200, payment_capacity={"concurrent": 20}),
    }


def _describe(deployment: Deployment, result: Result) -> str:
    rate = f"{result.orders_per_s:5.0f} orders/s"
    if capacity := deployment.payment_capacity:
        per_s = capacity.get("per_s") or capacity["concurrent"] * 1000 / deployment.latency_ms
        return (
            f"{rate}, {result.payment_calls_per_s / per_s:.0%} of capacity, {result.rejected_share:.1%} of calls "
            f"rejected, {result.breaker_openings} breaker openings"
        )
    cpu = ", ".join(f"{role} {ms:.2f}" for role, ms in result.cpu_ms.items())
    return (
        f"{rate}, {result.worker_mb:.0f} MB per worker; per order: {result.wal_bytes / 1000:.1f} kB WAL, CPU ms {cpu}"
    )


def _median_ratio(rates: Sequence[float], baselines: Sequence[float]) -> float:
    return median(rate / baseline for rate, baseline in zip(rates, baselines, strict=True))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.deployed", description=__doc__)
    parser.add_argument("--orders", type=int, default=8000, help="orders per case; a quarter for a limited service")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--cases", nargs="+", choices=list(_cases(0)), default=list(_cases(0)))
    parser.add_argument("--compare", type=Path, metavar="EXECUTABLE", help="another checkout's `orderwright` command")
    options = parser.parse_args()
    rates: dict[tuple[str, str], list[float]] = defaultdict(list)
    for name in options.cases * options.rounds:
        deployments = {"this": _cases(options.orders)[name]}
        if options.compare:
            deployments["other"] = replace(deployments["this"], executable=options.compare.absolute())
        for checkout, deployment in deployments.items():
            result = measure(deployment)
            rates[name, checkout].append(result.orders_per_s)
            sys.stdout.write(f"{name:18}{checkout:6}{_describe(deployment, result)}\n")
            sys.stdout.flush()
    sys.stdout.write(f"\n{'median':18}{'orders/s':>10}{'to 0 ms':>10}{'to other':>10}\n")
    for name in options.cases:
        own, baselines = rates[name, "this"], (rates["0ms", "this"], rates[name, "other"])
        ratios = "".join(f"{_median_ratio(own, base):10.2f}" if base else f"{'-':>10}" for base in baselines)
        sys.stdout.write(f"{name:18}{median(own):10.0f}{ratios}\n")


if __name__ == "__main__":
    main()
