"""Compare Orderwright with PGQueuer, Celery and DBOS on the same work: throughput, a lone order and a crash.

Clients submit the same orders to each running system through its Python library, one order per call. Each run has two
workers and a new PostgreSQL server with the same settings. Orderwright has default settings, and its clients write to
the database. Only the crash case shortens its leases, and PGQueuer's timeouts, so it does not compare recovery times.
The rounds are interleaved. `measurements.py` defines the figures.

Every system calls the HTTP simulator and stores the label files. After each run, the benchmark checks the stored files,
and compares the key and body of every request with Orderwright's. `job.py` lists the work that the peers omit.

A run begins and ends with seconds in which few steps can run, so every system gets the same number of orders.

Each peer runs in the fastest configuration that we found. To save time, `8-clients-300ms` and `1-client` run only the
fastest peer by default. `--peers` selects the peers of all cases, including slower configurations and Temporal, whose
development server stores in SQLite and does not show what a production cluster carries.
"""

import argparse
import shutil
import signal
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, replace
from pathlib import Path

from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from benchmarks.peers import temporal_server
from benchmarks.peers.environment import PACKAGES
from benchmarks.peers.measurements import (
    Call,
    Figures,
    check_calls,
    check_stored,
    crash,
    lone_order,
    received_calls,
    throughput,
)
from benchmarks.peers.systems import Peer, Server, System, Workload, rabbitmq_server, start_orderwright, start_peer
from benchmarks.result_tables import median_and_range, ratios
from benchmarks.saved_results import save_results
from tests.kit.servers.rabbitmq import find_server_script

CELERY, DBOS, PGQUEUER, TEMPORAL = (
    f"benchmarks.peers.with_{system}" for system in ("celery", "dbos", "pgqueuer", "temporal")
)
CELERY_WORKER = (
    f"celery -A {CELERY} worker --loglevel ERROR --without-gossip --without-mingle --without-heartbeat "
    "--concurrency {concurrency}"
)
PEERS = {
    "pgqueuer-one-task": Peer(f"{PGQUEUER} work whole_order", f"{PGQUEUER} send", {0: 0, 300: 0}),
    "pgqueuer-steps": Peer(f"{PGQUEUER} work one_step", f"{PGQUEUER} send", {0: 0, 300: 0}),
    "celery-one-task": Peer(f"{CELERY_WORKER} --pool gevent", f"{CELERY} one_task", {0: 32, 300: 400}),
    "celery-gevent": Peer(f"{CELERY_WORKER} --pool gevent", f"{CELERY} chain", {0: 32, 300: 200}),
    "celery-prefork": Peer(CELERY_WORKER, f"{CELERY} chain", {0: 4}),
    "dbos-steps": Peer(f"{DBOS} work", f"{DBOS} with_steps", {0: 32, 300: 100}),
    "dbos-transactions": Peer(f"{DBOS} work", f"{DBOS} with_transactions", {0: 32, 300: 100}),
    "temporal-activities": Peer(f"{TEMPORAL} work", f"{TEMPORAL} with_activities", {0: 100, 300: 200}),
    "temporal-local": Peer(f"{TEMPORAL} work", f"{TEMPORAL} with_local_activities", {0: 100, 300: 200}),
}
RUN_WORKERS = {"run-2-workers": 2, "run-1-worker": 1}  # `orderwright run` instead of separate processes
FASTEST_PEER = "pgqueuer-one-task"
DEFAULT_PEERS = (FASTEST_PEER, "celery-one-task", "pgqueuer-steps", "celery-gevent", "dbos-steps")


@dataclass(frozen=True, slots=True)
class Case:
    """A measurement with its workload, and its default peers and rounds."""

    measure: Callable[[System, Workload], Figures]
    workload: Workload
    peers: Sequence[str] = DEFAULT_PEERS
    rounds: int = 3


CASES = {
    "8-clients": Case(throughput, Workload(clients=8), rounds=9),
    "8-clients-300ms": Case(throughput, Workload(clients=8, latency_ms=300), peers=[FASTEST_PEER]),
    "1-client": Case(throughput, Workload(clients=1), peers=[FASTEST_PEER], rounds=9),
    "run": Case(throughput, Workload(clients=8), peers=[*RUN_WORKERS, FASTEST_PEER]),
    "lone": Case(lone_order, Workload(orders=15, counts_statements=True), rounds=1),
    "crash": Case(crash, Workload(orders=40, latency_ms=300, redelivery_s=3), rounds=1),
}


def compare(case: Case, *, broker: Server | None = None) -> dict[str, list[Figures]]:
    """Run and verify the case, print each run, and return each system's rounds."""
    results: dict[str, list[Figures]] = defaultdict(list)
    peers = [name for name in case.peers if name in RUN_WORKERS or case.workload.latency_ms in PEERS[name].concurrency]
    reference: list[Call] = []
    for name in ["orderwright", *peers] * case.rounds:
        with _start(name, case.workload, broker) as system:
            figures = case.measure(system, case.workload)
            check_stored(system)
            calls = received_calls(system.simulator)
        reference = reference or calls
        check_calls(calls, orders=system.submitted, reference=reference)
        results[name].append({"orders": case.workload.orders, **figures})
        print(f"{name:20}" + "; ".join(f"{figure} {value:.4g}" for figure, value in figures.items()), flush=True)
    return results


@contextmanager
def _start(name: str, workload: Workload, broker: Server | None) -> Iterator[System]:
    with ExitStack() as stack:
        if name == "orderwright":
            yield stack.enter_context(start_orderwright(workload))
            return
        if name in RUN_WORKERS:
            run = ("run", "--without=web", f"--workers={RUN_WORKERS[name]}")
            yield stack.enter_context(start_orderwright(workload, processes=[run]))
            return
        server = broker if name.startswith("celery") else None
        if name.startswith("temporal"):
            server = Server("TEMPORAL_ADDRESS", *stack.enter_context(temporal_server.temporal_server()))
        yield stack.enter_context(start_peer(workload, peer=PEERS[name], server=server))


def _print_table(results: dict[str, list[Figures]]) -> None:
    """Print each figure's median and range, and the ratio of Orderwright's rate or latency to each system's."""
    ours = results["orderwright"]
    print()
    _print_row("median (range)", list(results))
    for figure in ours[0]:
        columns = [[run[figure] for run in runs] for runs in results.values()]
        _print_row(figure, [median_and_range(column) for column in columns])
        if figure in {"orders_per_s", "payment_ms"}:
            _print_row("  orderwright / this", [median_and_range(ratios(columns[0], column)) for column in columns])


def _print_row(name: str, cells: Sequence[str]) -> None:
    print(f"{name:24}" + "".join(f"{cell:>22}" for cell in cells), flush=True)


def _with_options(case: Case, options: argparse.Namespace) -> Case:
    if options.orders and case.measure is throughput:
        case = replace(case, workload=replace(case.workload, orders=options.orders))
    peers = case.peers if options.peers is None else options.peers
    return replace(case, peers=peers, rounds=options.rounds or case.rounds)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.peers", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--rounds", type=int, help="by default 9, 3 with slow services, and 1 for the other cases")
    parser.add_argument("--orders", type=int, help="orders per run of the throughput cases")
    parser.add_argument("--cases", nargs="+", choices=list(CASES), default=list(CASES))
    parser.add_argument("--peers", nargs="*", choices=list(PEERS))
    parser.add_argument("--save", type=Path, metavar="FILE", help="save the rounds as JSON")
    options = parser.parse_args()
    cases = {name: _with_options(CASES[name], options) for name in options.cases}
    peers = {name for case in cases.values() for name in case.peers}
    needs_rabbitmq = any(name.startswith("celery") for name in peers)
    needs_temporal = any(name.startswith("temporal") for name in peers)
    if needs_rabbitmq and find_server_script() is None:
        parser.exit(1, "RabbitMQ is not installed (Debian: apt install rabbitmq-server)\n")
    if needs_temporal and shutil.which(temporal_server.PROGRAM) is None:
        parser.exit(1, f"{temporal_server.NOT_INSTALLED}\n")
    with fresh_database() as dsn:
        machine = describe(dsn)
    print(*machine, sep="\n")
    print("peers:  ", ", ".join(PACKAGES))
    if needs_temporal:
        print("        ", temporal_server.describe_server())
    measured = {}
    with rabbitmq_server() if needs_rabbitmq else nullcontext() as broker:
        for name, case in cases.items():
            print(f"\n{name}", flush=True)
            measured[name] = compare(case, broker=broker)
            _print_table(measured[name])
    if options.save:
        save_results(options.save, machine=machine, cases=measured)


if __name__ == "__main__":
    main()
