"""Compare a program that submits through the database with the same program in another commit.

- `1`, `8` and `64` are the client threads in the workload of `benchmarks.peers`, with separate processes.
- `300ms` has eight clients and services that take 300 ms, and `step` has eight clients and an instant custom step.
- `lone` is the median time from `Client.submit` until `wait_for` returns the authorized order, in an idle pipeline.
- `connect` counts the round trips of `Client.connect` and the first `submit`, with and without those of the logins.

Each run has its own processes and database. Both commits use this environment's packages, and take turns to go first.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path
from statistics import median

import psycopg

from benchmarks.commit_comparison import ROOT, copy_of
from benchmarks.deployed import PROCESSES, Deployment, deploy
from benchmarks.peers.__main__ import Case, measure_orderwright
from benchmarks.result_tables import median_and_range, ratios
from orderwright import Client
from orderwright.infrastructure.embedded import EmbeddedPostgres
from tests.kit.corpus import document
from tests.kit.servers.embedded_tcp import tcp_settings
from tests.kit.servers.hosted import hosted_server
from tests.kit.servers.postgres import PostgresServer

WORKLOADS = {
    "1": Case(clients=1, latency_ms=0, peer_orders=0, our_orders=500),
    "8": Case(clients=8, latency_ms=0, peer_orders=0, our_orders=1500),
    "64": Case(clients=64, latency_ms=0, peer_orders=0, our_orders=1500),
    "300ms": Case(clients=8, latency_ms=300, peer_orders=0, our_orders=2400),
    "step": Case(clients=8, latency_ms=0, peer_orders=0, our_orders=1500),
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
        result = measure_orderwright(WORKLOADS[case], PROCESSES, **(INSTANT_STEP if case == "step" else {}))
        figures = {"orders/s": result.per_s, "CPU ms per order": result.cpu_ms, "a worker's MB": result.worker_mb}
    print(json.dumps(figures))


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
    parser.add_argument("commit", help="the commit to compare with")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES)
    options = parser.parse_args()
    print(f"{'median (range)':28}{'current':>24}{options.commit:>24}{'ratio':>24}")
    with copy_of(options.commit) as baseline:
        for case in options.cases:
            figures: dict[str, dict[Path, list[float]]] = defaultdict(lambda: defaultdict(list))
            for number in range(options.rounds):
                for checkout in (ROOT, baseline) if number % 2 else (baseline, ROOT):
                    for name, value in _measure_in(checkout, case).items():
                        figures[name][checkout].append(value)
            for name, sides in figures.items():
                columns = (sides[ROOT], sides[baseline], ratios(sides[ROOT], sides[baseline]))
                print(f"{case:8}{name:20}" + "".join(f"{median_and_range(cell):>24}" for cell in columns), flush=True)


if __name__ == "__main__":
    main()
