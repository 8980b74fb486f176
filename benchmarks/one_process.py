"""Compare `orderwright run` with the same roles as eight separate processes.

Both have one worker, serve the dashboard, the API, incoming webhooks and the customer's page, and have neither a shop
nor alerts. The CPU time to start is counted until every role is ready. Memory is the proportional set size (PSS), which
divides shared pages among the processes. Then eight clients submit orders as in `benchmarks.checkout`.
"""

import argparse
import asyncio
import time
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from statistics import median

from benchmarks.checkout import Load, _requests, _send_all
from benchmarks.deployed import Deployment, Pipeline, deploy
from benchmarks.resource_usage import cpu_seconds, pss_mb
from orderwright.application.diagnostics.heartbeat_probes import evaluate_probe
from tests.kit.waiting import await_that

CLIENTS = 8
IDLE_S = 10.0
MAIN_PORT = ("--port", "0", "--port-file", "web.port")
PROCESSES: dict[str, Sequence[Sequence[str]]] = {
    "separate": (
        *((role,) for role in ("worker", "relay", "projector", "intake", "dlq-consumer", "webhook-sender")),
        ("web", "--serve", "dashboard,api,webhooks", *MAIN_PORT),
        ("web", "--serve", "customer", "--port", "0", "--port-file", "customer.port"),
    ),
    "run": (("run", *MAIN_PORT, "--customer-port", "0"),),
}
HEARTBEAT_FILES = {"separate": 7, "run": 8}  # the two `web` processes write the same file
ENVIRONMENT = {
    "ORDERWRIGHT_API_RATE_LIMIT": "1000000",
    "ORDERWRIGHT_CUSTOMER_URL": "http://127.0.0.1:8083",
    "ORDERWRIGHT_CUSTOMER_LINK_KEYS": "k" * 32,
    "ORDERWRIGHT_SERVICE_TOKEN": "t" * 32,
    "ORDERWRIGHT_RUNTIME_DIR": "heartbeats",
}
CONNECTIONS = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"


def measure(name: str, orders: int) -> dict[str, float]:
    """Start one of the two deployments on a new database, and return its figures."""
    processes = PROCESSES[name]
    with deploy(Deployment(orders=orders, environment=ENVIRONMENT, processes=processes)) as pipeline:
        await_that(lambda: _is_ready(name, pipeline.simulator.folder), within_s=120, interval_s=0.1)
        pids = [pid for role in {arguments[0] for arguments in processes} for pid in pipeline.pids(role)]
        figures = {"CPU seconds to start": sum(map(cpu_seconds, pids))}
        time.sleep(IDLE_S)
        figures["idle: MB (PSS)"] = sum(map(pss_mb, pids))
        figures["idle: connections"] = pipeline.row(CONNECTIONS)[0]
        figures |= _submit(pipeline, orders)
        figures["afterwards: MB (PSS)"] = sum(map(pss_mb, pids))
        figures["afterwards: connections"] = pipeline.row(CONNECTIONS)[0]
        return figures


def _is_ready(name: str, directory: Path) -> bool:
    files = list((directory / "heartbeats").glob("*.heartbeat"))
    port_files = [word for arguments in PROCESSES[name] for word in arguments if word.endswith(".port")]
    if len(files) < HEARTBEAT_FILES[name] or not all((directory / file).exists() for file in port_files):
        return False
    return all(evaluate_probe(file, "ready", time.monotonic())[0] for file in files)


def _submit(pipeline: Pipeline, orders: int) -> dict[str, float]:
    load = Load(orders=orders, clients=CLIENTS)
    response_ms: dict[int, list[float]] = defaultdict(list)
    with _requests(pipeline, load) as (port, requests):
        result = pipeline.process_orders(lambda: asyncio.run(_send_all(port, requests, load, response_ms)))
    return {
        "8 clients: orders/s": result.orders_per_s,
        "8 clients: median response in ms": median(response_ms[201]),
        "8 clients: CPU ms per order": sum(
            ms for role, ms in result.cpu_ms.items() if role not in {"postgres", "simulator"}
        ),
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.one_process", description=__doc__)
    parser.add_argument("--orders", type=int, default=3000)
    options = parser.parse_args()
    separate = measure("separate", options.orders)
    run = measure("run", options.orders)
    print(f"{'':36}{'separate':>10}{'run':>10}{'ratio':>8}")
    for figure, value in separate.items():
        print(f"{figure:36}{value:10.1f}{run[figure]:10.1f}{run[figure] / value:8.2f}")


if __name__ == "__main__":
    main()
