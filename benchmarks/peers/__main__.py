"""Compare Orderwright's throughput and CPU time with a Celery chain on RabbitMQ, and DBOS and Temporal workflows.

Client threads submit the same orders to each running system, one order per call. Timing runs from the first stored
order to the last closed order. Each system has two workers and the same PostgreSQL settings. Orderwright runs with
default settings and calls the HTTP simulator; `job.py` lists the work that the other systems skip. Temporal
runs on its development server, which stores in SQLite. It is skipped unless the program `temporal` is on PATH.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from urllib.parse import quote

import psycopg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from benchmarks.deployed import CLOSED_ORDERS, Deployment, deploy
from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from benchmarks.peers import temporal_server
from benchmarks.peers.environment import PACKAGES, ROOT, peer_python
from benchmarks.peers.job import SCHEMA, SKUS, make_order, submit_all
from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright import OrderProducer
from tests.kit.faults.rabbitmq import pid_of
from tests.kit.servers.rabbitmq import RabbitNode, find_server_script

ORDERWRIGHT = "Orderwright"
WORKERS = 2
TIMEOUT_S = 900.0
STOP_TIMEOUT_S = 10.0
LATENCIES_MS = (0, 300)
SYSTEMS = ("celery", "dbos", "temporal")
CELERY, DBOS, TEMPORAL = (f"benchmarks.peers.with_{system}" for system in SYSTEMS)
CELERY_WORKER = (
    f"celery -A {CELERY} worker --loglevel ERROR --without-gossip --without-mingle --without-heartbeat "
    "--concurrency {concurrency}"
)


@dataclass(frozen=True, slots=True)
class Peer:
    """A system to compare with. `work` and `send` are the `python -m` arguments of its worker and its client.

    `concurrency` gives the tasks per worker for each latency. It is high enough that the CPU limits the throughput.
    """

    name: str
    work: str
    send: str
    concurrency: Mapping[int, int]

    @property
    def system(self) -> str:
        return self.name.partition(",")[0].lower()


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The result of one run. `cpu_ms` is per order, for all processes except the client and the simulator."""

    per_s: float
    cpu_ms: float


PEERS = (
    Peer("Celery, gevent", f"{CELERY_WORKER} --pool gevent", CELERY, {0: 32, 300: 200}),
    Peer("Celery, prefork", f"{CELERY_WORKER} --prefetch-multiplier 64", CELERY, {0: 8}),
    Peer("DBOS, transactions", f"{DBOS} work", f"{DBOS} with_transactions", {0: 16, 300: 200}),
    Peer("DBOS, steps only", f"{DBOS} work", f"{DBOS} with_steps", {0: 16, 300: 200}),
    Peer("Temporal, activities", f"{TEMPORAL} work", f"{TEMPORAL} with_activities", {0: 100, 300: 200}),
    Peer("Temporal, local activities", f"{TEMPORAL} work", f"{TEMPORAL} with_local_activities", {0: 100, 300: 200}),
)


def measure_orderwright(orders: int, clients: int, latency_ms: int) -> Result:
    with deploy(Deployment(orders=orders, latency_ms=latency_ms)) as pipeline:
        stock = pipeline.simulator.folder / "peer-stock.csv"
        stock.write_text("warehouse,sku,quantity\n" + "".join(f"MAIN,SKU{n},1000000\n" for n in range(SKUS)))
        pipeline.cli("stock", "receive", "--file", str(stock), "--delivery", "peers")
        with OrderProducer.connect(_url(pipeline.dsn, str(conninfo_to_dict(pipeline.dsn)["dbname"]))) as producer:
            result = pipeline.process_orders(
                lambda: submit_all(lambda number: producer.submit(_submission(number)), orders, clients)
            )
    return Result(per_s=result.orders_per_s, cpu_ms=sum(result.cpu_ms.values()) - result.cpu_ms["simulator"])


def _submission(number: int) -> dict[str, object]:
    order = make_order(number)
    return {
        **{name: order[name] for name in ("order_id", "customer_id", "ship_to")},
        **{name: order[name]["amount"] for name in ("shipping", "total")},
        "currency": order["total"]["currency"],
        "lines": [{name: line[name] for name in ("sku", "quantity", "amount")} for line in order["lines"]],
        "payment": {"token": order["payment_token"]},
    }


def measure_peer(peer: Peer, orders: int, clients: int, latency_ms: int) -> Result:
    """Run a peer once on a fresh database, with a fresh server if it needs one."""
    with ExitStack() as stack:
        dsn, concurrency = _database(stack.enter_context(fresh_database())), peer.concurrency[latency_ms]
        environment, servers = dict(os.environ), [postmaster_of(dsn)]
        if peer.system in SERVERS:
            variable, run_server = SERVERS[peer.system]
            environment[variable], pid = stack.enter_context(run_server())
            servers.append(pid)
        environment |= {
            "DATABASE_URL": _url(dsn, "job"),
            "SYSTEM_URL": _url(dsn, "system"),
            "LATENCY_MS": str(latency_ms),
            "CONCURRENCY": str(concurrency),
        }

        def start(arguments: str) -> int:
            return stack.enter_context(_process([str(peer_python()), "-m", *arguments.split()], environment)).pid

        workers = [start(peer.work.format(concurrency=concurrency)) for _ in range(WORKERS)]
        monitor = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        start(f"{peer.send} {orders} {clients}")
        meter = CpuMeter({"all": [*workers, *servers]})
        seconds = _wait_until_closed(monitor, orders)
        return Result(per_s=orders / seconds, cpu_ms=meter.used()["all"] / orders * 1000)


@contextmanager
def _rabbitmq() -> Iterator[tuple[str, int]]:
    """Start an empty broker, and yield its URL and process ID."""
    script = find_server_script()
    assert script is not None
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        node = RabbitNode(Path(directory), script)
        node.start()
        try:
            yield node.url, pid_of(node)
        finally:
            node.stop()


SERVERS = {"celery": ("BROKER_URL", _rabbitmq), "temporal": ("TEMPORAL_ADDRESS", temporal_server.temporal_server)}
"""The environment variable for the address of a system's server, and the function that runs the server."""


def _database(server: str) -> str:
    """Create databases for the job and for the peer's internal state. Return the job's DSN."""
    with psycopg.connect(server, autocommit=True) as connection:
        for name in ("job", "system"):
            connection.execute(f"CREATE DATABASE {name}".encode())
    dsn = make_conninfo(server, dbname="job")
    with psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute(SCHEMA)
    return dsn


def _url(dsn: str, database: str) -> str:
    params = {name: quote(str(value), safe="") for name, value in conninfo_to_dict(dsn).items()}
    return f"postgresql://{params['user']}:{params['password']}@/{database}?host={params['host']}&port={params['port']}"


@contextmanager
def _process(command: Sequence[str], environment: Mapping[str, str]) -> Iterator[subprocess.Popen[str]]:
    """Start a worker or sender and wait until it prints `ready`. Stop it and its children on exit."""
    process = subprocess.Popen(command, env=environment, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    assert process.stdout is not None
    try:
        assert any(line == "ready\n" for line in process.stdout), f"did not start: {command}"
        yield process
    finally:
        process.terminate()
        try:
            process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:  # a Temporal worker waits for its running activities
            process.kill()
            process.wait()


def _wait_until_closed(monitor: psycopg.Connection, orders: int) -> float:
    """Wait until all orders are closed, verify the event count, and return the seconds that they took."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        ((closed, seconds),) = monitor.execute(CLOSED_ORDERS)
        if closed == orders:
            assert monitor.execute("SELECT count(*) FROM events").fetchone() == (17 * orders,)
            return seconds
        assert time.monotonic() < deadline, f"{closed} of {orders} orders are closed"
        time.sleep(1)


def _show(name: str, runs: Sequence[Result], ours: Sequence[Result]) -> None:
    """Print one row. Ratios are computed per round."""
    ratio = median(baseline.per_s / run.per_s for baseline, run in zip(ours, runs, strict=True))
    rate, cost = median(run.per_s for run in runs), median(run.cpu_ms for run in runs)
    print(f"{name:28}{rate:>10.0f}{ratio:>14.1f}{cost:>20.1f}", flush=True)


def _compare(rounds: int, orders: int, clients: int, latency_ms: int, systems: Sequence[str]) -> None:
    peers = [peer for peer in PEERS if peer.system in systems and latency_ms in peer.concurrency]
    results: dict[str, list[Result]] = {ORDERWRIGHT: []} | {peer.name: [] for peer in peers}
    for _ in range(rounds):
        results[ORDERWRIGHT].append(measure_orderwright(orders, clients, latency_ms))
        for peer in peers:
            results[peer.name].append(measure_peer(peer, orders, clients, latency_ms))
    print(f"\n{f'latency {latency_ms} ms':28}{'orders/s':>10}{'our speedup':>14}{'CPU ms per order':>20}")
    for name, runs in results.items():
        _show(name, runs, results[ORDERWRIGHT])


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(prog="python -m benchmarks.peers", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--orders", type=int, default=1000)
    parser.add_argument("--clients", type=int, default=8, help="threads that submit orders")
    parser.add_argument("--peers", nargs="*", choices=SYSTEMS, default=SYSTEMS, help="systems to compare with")
    parser.add_argument(
        "--latencies", nargs="+", type=int, choices=LATENCIES_MS, default=LATENCIES_MS, help="service latencies in ms"
    )
    options = parser.parse_args()
    systems = list(options.peers)
    if "celery" in systems and find_server_script() is None:
        parser.exit(1, "RabbitMQ is not installed (Debian: apt install rabbitmq-server)\n")
    with fresh_database() as dsn:
        sys.stdout.write("".join(f"{line}\n" for line in describe(dsn)))
    print("peers:  ", ", ".join(PACKAGES))
    if "temporal" in systems and shutil.which(temporal_server.PROGRAM):
        print("        ", temporal_server.describe_server())
    elif "temporal" in systems:
        print("        ", temporal_server.NOT_INSTALLED)
        systems = [system for system in systems if system != "temporal"]
    for latency_ms in options.latencies:
        _compare(options.rounds, options.orders, options.clients, latency_ms, systems)


if __name__ == "__main__":
    main()
