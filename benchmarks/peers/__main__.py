"""Compare Orderwright's throughput and CPU time with a Celery chain on RabbitMQ and with a DBOS workflow.

All orders are accepted in advance. Timing runs from the first dispatch to the last close. Orderwright and DBOS use two
workers; Celery uses one with many child processes. All use the same PostgreSQL settings, and rounds are interleaved.
`job.py` lists the work that the other systems skip.
"""

import argparse
import os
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

from benchmarks.flow import Case, fresh_database, measure
from benchmarks.machine import describe
from benchmarks.peers.environment import ROOT, python_with, version_of
from benchmarks.peers.job import SCHEMA, Job, make_order
from benchmarks.resource_usage import CpuMeter, postmaster_of
from tests.faults.rabbitmq import pid_of
from tests.servers.rabbitmq import RabbitNode, find_server_script

ORDERWRIGHT = "orderwright"
WORKERS = 2
CELERY_CONCURRENCY = 16  # faster than 2 or 8, because each child mostly waits for the broker and the database
TIMEOUT_S = 900.0
STOP_TIMEOUT_S = 30.0
CLOSED = """
    SELECT count(*), extract(epoch FROM max(recorded_at) - %s)::float, (SELECT count(*) FROM events)
    FROM events WHERE type = 'OrderClosed'"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Peer:
    """A system to compare with, and the Python arguments that start a worker (`work`) or dispatch N orders (`send`)."""

    package: str
    work: Sequence[str]
    send: Sequence[str]
    processes: int = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The result of one run. `cost_us` is the CPU time per order of the workers, PostgreSQL and the broker."""

    per_s: float
    cost_us: float


CELERY_WORKER = (
    f"-m celery -A benchmarks.peers.with_celery worker --pool prefork "
    f"--concurrency {CELERY_CONCURRENCY} --loglevel ERROR"
)
PEERS = (
    Peer(
        package="celery",
        work=[*CELERY_WORKER.split(), "--without-gossip", "--without-mingle", "--without-heartbeat"],
        send=["-m", "benchmarks.peers.with_celery"],
    ),
    Peer(
        package="dbos",
        work=["-m", "benchmarks.peers.with_dbos", "work"],
        send=["-m", "benchmarks.peers.with_dbos"],
        processes=WORKERS,
    ),
)


def measure_orderwright(orders: int) -> Result:
    results = measure(Case(name="", orders=orders, workers=WORKERS))
    return Result(per_s=results.flow_per_s, cost_us=results.worker_us + results.postgres_us)


def measure_peer(peer: Peer, orders: int, node: RabbitNode) -> Result:
    """Run a peer once on a fresh database."""
    with ExitStack() as stack:
        dsn = _database(stack.enter_context(fresh_database()))
        Job(dsn).place(map(make_order, range(orders)))
        environment = {**os.environ, "DATABASE_URL": dsn, "SYSTEM_URL": _url(dsn, "system"), "BROKER_URL": node.url}
        python = str(python_with(peer.package))
        workers = [stack.enter_context(_process([python, *peer.work], environment)) for _ in range(peer.processes)]
        monitor = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        pids = [*(worker.pid for worker in workers), postmaster_of(dsn), pid_of(node)]
        stack.enter_context(_process([python, *peer.send, str(orders)], environment))
        meter, started = CpuMeter({"all": pids}), monitor.execute("SELECT clock_timestamp()").fetchone()
        assert started is not None
        seconds = _wait_until_closed(monitor, orders, started[0])
        return Result(per_s=orders / seconds, cost_us=meter.used()["all"] / orders * 1e6)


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
        process.wait(STOP_TIMEOUT_S)


def _wait_until_closed(monitor: psycopg.Connection[tuple[object, ...]], orders: int, started: object) -> float:
    """Wait until all orders are closed, verify the event count, and return the seconds from `started` to the end."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        row = monitor.execute(CLOSED, [started]).fetchone()
        assert row is not None
        if row[0] == orders:
            assert row[2] == 17 * orders, f"{row[2]} events of {orders} orders"
            return float(str(row[1]))
        assert time.monotonic() < deadline, f"{row[0]} of {orders} orders are closed"
        time.sleep(0.25)


def _show(name: str, runs: Sequence[Result], ours: Sequence[Result]) -> None:
    """Print one row. Ratios are computed per round."""
    ratios = [baseline.per_s / run.per_s for baseline, run in zip(ours, runs, strict=True)]
    cost_ratios = [run.cost_us / baseline.cost_us for baseline, run in zip(ours, runs, strict=True)]
    rate, cost = median(run.per_s for run in runs), median(run.cost_us for run in runs) / 1000
    spread = f"{min(ratios):.1f} - {max(ratios):.1f}"
    sys.stdout.write(
        f"{name:28}{rate:>9.0f}{median(ratios):>14.1f}   {spread:14}{cost:>14.1f}{median(cost_ratios):>16.1f}\n"
    )


def _measure(rounds: int, orders: int, script: Path) -> dict[str, list[Result]]:
    """Return the results by system name, with Orderwright first."""
    results: dict[str, list[Result]] = {ORDERWRIGHT: []} | {peer.package: [] for peer in PEERS}
    with tempfile.TemporaryDirectory(prefix="ow-bench-") as directory:
        node = RabbitNode(Path(directory), script)
        node.start()
        try:
            for _ in range(rounds):
                results[ORDERWRIGHT].append(measure_orderwright(orders))
                for peer in PEERS:
                    results[peer.package].append(measure_peer(peer, orders, node))
        finally:
            node.stop()
    return results


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(prog="python -m benchmarks.peers", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--orders", type=int, default=1000)
    options = parser.parse_args()
    script = find_server_script()
    if script is None:
        parser.exit(1, "RabbitMQ is not installed (Debian: apt install rabbitmq-server)\n")
    with fresh_database() as dsn:
        sys.stdout.write("".join(f"{line}\n" for line in describe(dsn)))
    names = {ORDERWRIGHT: ORDERWRIGHT} | {peer.package: f"{peer.package} {version_of(peer.package)}" for peer in PEERS}
    results = _measure(options.rounds, options.orders, script)
    head = f"{'orders/s':>9}{'our speedup':>14}   {'spread':14}{'ms per order':>14}{'CPU vs. ours':>16}"
    sys.stdout.write(f"\n{'':28}{head}\n")
    for name, runs in results.items():
        _show(names[name], runs, results[ORDERWRIGHT])


if __name__ == "__main__":
    main()
