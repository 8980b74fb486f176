"""Measure the throughput, CPU time and memory of a deployment, in interleaved rounds with medians and ranges.

The deployment is that of `benchmarks.deployed`. For HTTP clients it also runs `orderwright web --serve api`, with its
rate limit raised. Each client has one connection, sends one order per `POST /orders` and waits for each response.

The default cases are these:

- `file`: the orders arrive through `orderwright submit`.
- `1`, `8`, `64`: that many clients submit as fast as they can. One client sends a quarter of the orders.
- `run-file`, `run-1`, `run-8`, `run-64`: the same with all roles in one process, `orderwright run`.
- `file-no-labels`, `64-no-labels`: the carrier returns no label files.

`--cases` selects others:

- `rabbitmq-file`, `rabbitmq-8`: the cases `file` and `8` on RabbitMQ instead of PGMQ.
- `backlog`: a file with ten times as many orders.
- `paced`, `run-paced`: 30 orders per second, for the CPU time per order and the time from acceptance to the label.
- `lone`: five orders per second, so that each is alone in the pipeline.
- `flash`: 64 clients order one unit each of a SKU that has a tenth as many. An order counts when it is closed or
  backordered. Its baseline `flash-stocked` has enough units.
- `overload`: 1,000 clients, which is more than the API admits. Those that get a 503 retry after `Retry-After`.
- `50ms`, `300ms`: a file, with services that respond after that time. The run includes the seconds in which the
  workers adapt their concurrency, so a small `--orders` understates the rate.
- `rate-limit`, `concurrency-limit`: a file, with a payment service that accepts 100 requests per second or 20 at once.
  It rejects further requests with 429 and `Retry-After: 1`. Its utilization counts from its first to its last request.

With `--compare`, each case also runs on another checkout. Every ratio is computed within a round.
"""

import argparse
import asyncio
import re
import signal
import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

import orjson

from benchmarks.deployed import ONE_PROCESS, PROCESSES, Deployment, Pipeline, Result, deploy
from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from benchmarks.result_tables import median_and_range, ratios
from tests.kit.waiting import await_that

PACED_PER_S = 30
LONE_PER_S = 5
FLASH_SKU = "FLASH"
WEB = ("web", "--serve", "api", "--port", "0", "--port-file", "web.port")
LABEL_MS = """
    SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY extract(epoch FROM h.recorded_at - p.recorded_at)::float * 1000)
    FROM events p
    JOIN events h ON h.stream = replace(p.stream, 'order-', 'fulfillment-') || '+1' AND h.type = 'LabelPurchased'
    WHERE p.type = 'OrderPlaced'"""
DEFAULT_CASES = ("file-no-labels", "file", "run-file", "1", "run-1", "8", "run-8", "64-no-labels", "64", "run-64")
BASELINES = {
    "file": "file-no-labels",
    "64": "64-no-labels",
    "backlog": "file",
    "flash": "flash-stocked",
    "overload": "64",
    "50ms": "file",
    "300ms": "file",
    **{f"run-{name}": name for name in ("file", "1", "8", "64", "paced")},
}
OTHER = ", other checkout"


@dataclass(frozen=True, slots=True)
class Case:
    """A deployment and how its orders arrive.

    Without `clients`, the orders come as one file. `units` replaces their lines with one SKU that has this much stock.
    """

    deployment: Deployment
    clients: int = 0
    per_s: float = float("inf")
    units: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """The figures of one run. `response_ms` has the response times for each HTTP status."""

    result: Result
    response_ms: dict[int, list[float]]
    label_ms: float


def cases(orders: int) -> dict[str, Case]:
    """Return all cases by name."""
    full = Deployment(orders=orders)
    quarter = Deployment(orders=orders // 4)
    no_labels = replace(full, label_bytes=0)
    separate = {
        "file": Case(full),
        "1": Case(quarter, clients=1),
        "8": Case(full, clients=8),
        "64": Case(full, clients=64),
        "paced": Case(quarter, clients=8, per_s=PACED_PER_S),
    }
    return {
        **separate,
        **{f"run-{name}": _with(case, processes=ONE_PROCESS) for name, case in separate.items()},
        **{f"rabbitmq-{name}": _with(separate[name], rabbitmq=True) for name in ("file", "8")},
        "lone": Case(Deployment(orders=orders // 24), clients=1, per_s=LONE_PER_S),
        "file-no-labels": Case(no_labels),
        "64-no-labels": Case(no_labels, clients=64),
        "backlog": Case(Deployment(orders=10 * orders)),
        "flash-stocked": Case(full, clients=64, units=orders),
        "flash": Case(full, clients=64, units=orders // 10),
        "overload": Case(full, clients=1000),
        "50ms": Case(replace(full, latency_ms=50)),
        "300ms": Case(replace(full, latency_ms=300)),
        "rate-limit": Case(replace(quarter, latency_ms=50, payment_capacity={"per_s": 100})),
        "concurrency-limit": Case(replace(quarter, latency_ms=200, payment_capacity={"concurrent": 20})),
    }


def measure(case: Case, web_options: Sequence[str] = ()) -> Figures:
    """Process the orders on a new database. Fail unless each is captured once or, past the stock, backordered."""
    deployment = replace(case.deployment, environment={"ORDERWRIGHT_API_RATE_LIMIT": "1000000"})
    if case.clients and deployment.processes != ONE_PROCESS:
        deployment = replace(deployment, processes=(*PROCESSES, (*WEB, *web_options)))
    times: dict[int, list[float]] = defaultdict(list)
    with deploy(deployment) as pipeline:
        if case.clients:
            requests = api_requests(pipeline, case)
            port = api_port(pipeline)
            backordered = deployment.orders - (case.units or deployment.orders)
            result = pipeline.process_orders(
                lambda: asyncio.run(send_all(port, requests, case, times)), backordered=backordered
            )
        else:
            result = pipeline.process_orders()
        return Figures(result=result, response_ms=times, label_ms=pipeline.row(LABEL_MS)[0])


def _with(case: Case, **changes: object) -> Case:
    return replace(case, deployment=replace(case.deployment, **changes))


def api_requests(pipeline: Pipeline, case: Case) -> list[bytes]:
    output = pipeline.cli("tokens", "create", "checkout", "--scope", "submit")
    [token] = re.findall(r"ow_[0-9a-f]{64}", output)
    bodies = (pipeline.simulator.folder / "orders.jsonl").read_bytes().splitlines()
    if case.units is not None:
        pipeline.cli("stock", "receive", "MAIN", FLASH_SKU, str(case.units), "--delivery", "flash")
        line = {"lines": [{"sku": FLASH_SKU, "quantity": 1, "amount": 2500}], "shipping": 0, "total": 2500}
        bodies = [orjson.dumps(orjson.loads(body) | line) for body in bodies]
    head = (
        f"POST /api/v1/orders HTTP/1.1\r\nHost: shop\r\nAuthorization: Bearer {token}\r\nContent-Type: application/json"
    )
    return [f"{head}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body for body in bodies]


def api_port(pipeline: Pipeline) -> int:
    port_file = pipeline.simulator.folder / "web.port"
    await_that(port_file.exists, within_s=60)
    return int(port_file.read_text(encoding="ascii"))


async def send_all(port: int, requests: Sequence[bytes], case: Case, times: dict[int, list[float]]) -> None:
    """Send every request once. The clients are minimal, because they share the cores with the deployment."""
    pending, started = enumerate(requests), time.monotonic()

    async def client() -> None:
        connection = None
        for number, request in pending:
            if (wait_s := started + number / case.per_s - time.monotonic()) > 0:
                await asyncio.sleep(wait_s)
            while True:
                sent, connection = time.monotonic(), connection or await asyncio.open_connection("127.0.0.1", port)
                status, retry_after_s = await exchange(*connection, request)
                times[status].append((time.monotonic() - sent) * 1000)
                if status in {200, 201}:
                    break
                assert status in {0, 503}, f"the API responded with status {status}"
                connection[1].close()
                connection = None
                await asyncio.sleep(retry_after_s)
        if connection:
            connection[1].close()

    await asyncio.gather(*(client() for _ in range(case.clients)))


async def exchange(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, request: bytes) -> tuple[int, int]:
    """Return the status and the seconds to wait. The status is 0 if the server closed the connection."""
    writer.write(request)
    try:
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        headers = dict(re.findall(rb"(content-length|retry-after): (\d+)", head))
        await reader.readexactly(int(headers[b"content-length"]))
    except (asyncio.IncompleteReadError, ConnectionError):
        return 0, 1
    status = int(head[9:12])
    return status, int(headers[b"retry-after"]) if status == 503 else 0


def _describe(case: Case, figures: Figures) -> str:
    result = figures.result
    parts = [f"{result.orders_per_s:5.0f} orders/s"]
    for status, times in sorted(figures.response_ms.items()):
        parts.append(f"{len(times)} x {status or 'closed'} in {median(times):.1f} ms")
    if capacity := case.deployment.payment_capacity:
        per_s = capacity.get("per_s") or capacity["concurrent"] * 1000 / case.deployment.latency_ms
        parts.append(f"{result.payment_calls_per_s / per_s:.0%} of capacity")
        parts.append(f"{result.rejected_share:.1%} of calls rejected")
        parts.append(f"{result.breaker_openings} breaker openings")
    parts.append("CPU ms per order: " + ", ".join(f"{role} {ms:.2f}" for role, ms in result.cpu_ms.items()))
    parts.append("peak MB: " + ", ".join(f"{role} {mb:.0f}" for role, mb in result.peak_mb.items()))
    parts.append(f"{result.wal_bytes / 1000:.1f} kB WAL per order")
    return "; ".join(parts)


def _columns(runs: Sequence[Figures]) -> dict[str, list[float]]:
    """Return the values of all rounds for each column of the summary."""
    return {
        "orders/s": [run.result.orders_per_s for run in runs],
        "own CPU ms": [run.result.own_cpu_ms for run in runs],
        "PostgreSQL CPU ms": [run.result.cpu_ms["postgres"] for run in runs],
        "worker's peak MB": [run.result.peak_mb.get("worker") or run.result.peak_mb["run"] for run in runs],
        "response ms": [median(run.response_ms[201]) for run in runs if run.response_ms],
        "ms to the label": [run.label_ms for run in runs],
        "total MB (PSS)": [run.result.total_mb for run in runs],
        "connections": [run.result.connections for run in runs],
    }


def _print_summary(results: Mapping[str, Sequence[Figures]]) -> None:
    table = {name: _columns(runs) for name, runs in results.items()}
    print()
    _print_row("median (range)", _columns([]))
    for name, columns in table.items():
        _print_row(name, map(median_and_range, columns.values()))
    for name, columns in table.items():
        for baseline in (BASELINES.get(name), name + OTHER):
            if baseline in table:
                pairs = zip(columns.values(), table[baseline].values(), strict=True)
                title = f"{name} / {baseline.removeprefix(f'{name}, ')}"
                _print_row(title, (median_and_range(ratios(*pair)) for pair in pairs))


def _print_row(name: str, cells: Iterable[str]) -> None:
    print(f"{name:34}" + "".join(f"{cell:>24}" for cell in cells))


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.checkout", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--orders", type=int, default=1200, help="orders per case; a quarter in the slow cases")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--cases", nargs="+", choices=list(cases(0)), default=DEFAULT_CASES, metavar="CASE")
    parser.add_argument("--web-workers", type=int, help="processes of the API")
    parser.add_argument("--compare", type=Path, metavar="EXECUTABLE", help="another checkout's `orderwright` command")
    options = parser.parse_args()
    web_options = ("--workers", str(options.web_workers)) if options.web_workers else ()
    selected: dict[str, Case] = {}
    for name in options.cases:
        selected[name] = cases(options.orders)[name]
        if options.compare:
            selected[name + OTHER] = _with(selected[name], executable=options.compare.absolute())
    with fresh_database() as dsn:
        print(*describe(dsn), sep="\n")
    results: dict[str, list[Figures]] = defaultdict(list)
    sequence = list(selected.items())
    for _ in range(options.rounds):
        for name, case in sequence:
            figures = measure(case, web_options)
            results[name].append(figures)
            print(f"{name:34}{_describe(case, figures)}", flush=True)
        sequence.reverse()  # so that no case always runs first
    _print_summary(results)


if __name__ == "__main__":
    main()
