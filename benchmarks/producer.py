"""Measure the entrances side by side, and optionally compare them with another commit.

The orders and processes are those of `benchmarks.peers`, but the workers get no warm-up, and timing ends with the last
closed order. CPU time includes the client, PostgreSQL and RabbitMQ.

The default cases run on RabbitMQ. Each names one of `benchmarks.entrances` and its client threads, such as `kombu-8`.
`--cases` selects others, which submit through the database and run on PGMQ:

- `1`, `8` and `64` have that many client threads.
- `300ms` has eight clients and services that take 300 ms, and `step` has eight clients and an instant custom step.
- `lone` is the median time from `Client.submit` until `wait_for` returns the authorized order, in an idle pipeline.
- `connect` counts the round trips of `Client.connect` and the first `submit`, with and without those of the logins.

The rounds are interleaved, and each run has its own processes and database. Both commits use this environment's packages, and take turns to go first.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from itertools import product
from pathlib import Path
from statistics import median

import psycopg

from benchmarks.commit_comparison import ROOT, copy_of
from benchmarks.deployed import Deployment, deploy
from benchmarks.entrances import ROLES
from benchmarks.peers.systems import Workload, start_orderwright
from benchmarks.result_tables import median_and_range, ratios
from orderwright import Client
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.corpus import document
from tests.kit.servers.embedded_tcp import tcp_settings
from tests.kit.servers.hosted import hosted_server
from tests.kit.servers.postgres import PostgresServer

ENTRANCES = {
    f"{entrance}-{clients}": Workload(
        clients=clients, entrance=entrance, rabbitmq=True, orders=1200 if clients > 1 else 600
    )
    for entrance in ROLES
    for clients in (1, 8)
}
WORKLOADS = {
    **ENTRANCES,
    "1": Workload(clients=1, orders=500),
    "8": Workload(clients=8, orders=1500),
    "64": Workload(clients=64, orders=1500),
    "300ms": Workload(clients=8, latency_ms=300, orders=2400),
    "step": Workload(clients=8, orders=1500),
}
CASES = (*WORKLOADS, "lone", "connect")
INSTANT_STEP = {"ORDERWRIGHT_CUSTOM_STEPS": "benchmarks.worker:INSTANT"}
LONE_ORDERS = 11
IDLE_S = 0.4


def measure(case: str) -> None:
    """Run one case, and print its figures as JSON."""
    if case == "lone":
        figures = _lone_order()
    elif case == "connect":
        figures = _round_trips()
    else:
        figures = _throughput(WORKLOADS[case], environment=INSTANT_STEP if case == "step" else {})
    print(json.dumps(figures))


def _throughput(workload: Workload, *, environment: dict[str, str]) -> dict[str, float]:
    with start_orderwright(workload, environment=environment) as system:

        def submit_orders() -> None:
            system.submit(workload.orders, clients=workload.clients)
            system.pipeline.wait_until("SELECT count(*) = %s FROM events WHERE type = 'OrderPlaced'", workload.orders)

        result = system.pipeline.process_orders(submit_orders)
    cpu_ms = sum(ms for role, ms in result.cpu_ms.items() if role != "simulator")
    return {"orders/s": result.orders_per_s, "CPU ms per order": cpu_ms, "a worker's MB": result.peak_mb["worker"]}


def _lone_order() -> dict[str, float]:
    seconds = []
    with deploy(Deployment(orders=LONE_ORDERS)) as pipeline, Client.connect(pipeline.dsn) as client:
        for line in (pipeline.simulator.folder / "orders.jsonl").read_bytes().splitlines():
            time.sleep(IDLE_S)
            started = time.monotonic()
            client.wait_for(client.submit(line).order_id, "authorized")
            seconds.append(time.monotonic() - started)
    return {"ms until authorized": median(seconds) * 1000}


def _round_trips() -> dict[str, float]:
    with (
        tempfile.TemporaryDirectory(prefix="ow-bench-") as folder,
        EmbeddedPostgres(Path(folder), settings=tcp_settings()) as postgres,
        hosted_server(PostgresServer(postgres.dsn)) as server,
        server.database() as database,
    ):
        with Client.connect(database.direct_dsn) as client:
            client.submit(document() | {"order_id": "creates-the-queues"})
        proxy = database.proxy
        with psycopg.connect(database.dsn):
            per_login = proxy.round_trips
            with Client.connect(database.dsn) as client:
                client.submit(document())
                return {
                    "round trips": proxy.round_trips - per_login,
                    "without logins": proxy.round_trips - per_login * proxy.accepted,
                }


def _measure_in(checkout: Path, case: str) -> dict[str, float]:
    """Run this benchmark in a new process that imports Orderwright from the checkout, as its children do."""
    environment = os.environ | {"PYTHONPATH": f"{checkout / 'src'}{os.pathsep}{ROOT}", "PYTHONDONTWRITEBYTECODE": ""}
    command = [sys.executable, "-c", f"from benchmarks.producer import measure; measure({case!r})"]
    return dict(json.loads(subprocess.check_output(command, env=environment, cwd=ROOT)))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.producer", description=__doc__)
    parser.add_argument("commit", nargs="?", help="a commit to compare with")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(ENTRANCES))
    options = parser.parse_args()
    figures: dict[tuple[str, str], dict[Path, list[float]]] = defaultdict(lambda: defaultdict(list))
    with ExitStack() as stack:
        checkouts = [ROOT, stack.enter_context(copy_of(options.commit))] if options.commit else [ROOT]
        for number, case in product(range(options.rounds), options.cases):
            for checkout in checkouts if number % 2 else checkouts[::-1]:
                for name, value in _measure_in(checkout, case).items():
                    figures[case, name][checkout].append(value)
    titles = ["current", options.commit, "ratio"] if options.commit else ["current"]
    print(f"{'median (range)':34}" + "".join(f"{title:>24}" for title in titles))
    for (case, name), sides in figures.items():
        columns = [sides[checkout] for checkout in checkouts]
        if options.commit:
            columns.append(ratios(*columns))
        print(f"{case:12}{name:22}" + "".join(f"{median_and_range(cell):>24}" for cell in columns))


if __name__ == "__main__":
    main()
