"""Measure a deployment that receives one order per `POST /orders`, as a shop's checkout sends them.

The deployment is that of `benchmarks.deployed` plus `orderwright web --serve api`, with its rate limit raised. Timing
runs from the first stored order to the last closed order. Each client has one connection and waits for each response.

- `file`: the same orders through `orderwright submit`. The other rates are given as ratios to this one.
- `1`, `8`, `64`: that many clients submit as fast as they can.
- `paced`: 30 orders per second, for the CPU time per order and the time from acceptance to handover.
- `flash`: 64 clients order one unit each of a SKU that has a tenth as many. An order counts when it is closed or
  backordered. Its baseline `flash-stocked` has enough units.
- `overload`: 1,000 clients, which is more than the API admits. Those that get a 503 retry after `Retry-After`.
"""

import argparse
import asyncio
import re
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

import orjson

from benchmarks.deployed import PROCESSES, Deployment, Pipeline, Result, deploy
from benchmarks.resource_usage import peak_mb
from tests.kit.waiting import await_that

PACED_PER_S = 30
FLASH_SKU = "FLASH"
WEB = ("web", "--serve", "api", "--port", "0", "--port-file", "web.port")
HANDOVER_MS = """
    SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY extract(epoch FROM h.recorded_at - p.recorded_at)::float * 1000)
    FROM events p
    JOIN events h ON h.stream = replace(p.stream, 'order-', 'fulfillment-') || '+1' AND h.type = 'HandedOver'
    WHERE p.type = 'OrderPlaced'"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Load:
    """How orders arrive. Without `clients`, they come as one file. `units` replaces their lines with one flash SKU."""

    orders: int
    clients: int = 0
    per_s: float = float("inf")
    units: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    result: Result
    response_ms: dict[int, list[float]]
    handover_ms: float
    web_mb: float

    def own_cpu_ms(self) -> float:
        """Return the CPU time per order of Orderwright's processes, without PostgreSQL and the simulator."""
        return sum(ms for role, ms in self.result.cpu_ms.items() if role not in {"postgres", "simulator"})


def measure(load: Load, deployment: Deployment | None = None, web_options: Sequence[str] = ()) -> Figures:
    """Process the orders on a new database. Fail unless each is captured once or, past the stock, backordered."""
    base = deployment or Deployment(orders=load.orders)
    environment = {"ORDERWRIGHT_API_RATE_LIMIT": "1000000", **base.environment}
    base = replace(base, orders=load.orders, environment=environment, processes=(*PROCESSES, (*WEB, *web_options)))
    with deploy(base) as pipeline, _requests(pipeline, load) as (port, requests):
        times: dict[int, list[float]] = defaultdict(list)
        submit = (lambda: asyncio.run(_send_all(port, requests, load, times))) if load.clients else None
        result = pipeline.process_orders(submit, backordered=max(0, load.orders - (load.units or load.orders)))
        web_mb = sum(map(peak_mb, pipeline.pids("web")))
        return Figures(result=result, response_ms=times, handover_ms=pipeline.row(HANDOVER_MS)[0], web_mb=web_mb)


@contextmanager
def _requests(pipeline: Pipeline, load: Load) -> Iterator[tuple[int, list[bytes]]]:
    directory = pipeline.simulator.folder
    output = pipeline.cli("tokens", "create", "checkout", "--scope", "submit")
    [token] = re.findall(r"ow_[0-9a-f]{64}", output)
    bodies = (directory / "orders.jsonl").read_bytes().splitlines()
    if load.units is not None:
        pipeline.cli("stock", "receive", "MAIN", FLASH_SKU, str(load.units), "--delivery", "flash")
        line = {"lines": [{"sku": FLASH_SKU, "quantity": 1, "amount": 2500}], "shipping": 0, "total": 2500}
        bodies = [orjson.dumps(orjson.loads(body) | line) for body in bodies]
    head = (
        f"POST /api/v1/orders HTTP/1.1\r\nHost: shop\r\nAuthorization: Bearer {token}\r\nContent-Type: application/json"
    )
    await_that((directory / "web.port").exists, within_s=60)
    port = int((directory / "web.port").read_text(encoding="ascii"))
    yield port, [f"{head}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body for body in bodies]


async def _send_all(port: int, requests: Sequence[bytes], load: Load, times: dict[int, list[float]]) -> None:
    """Send every request once. The clients are minimal, because they share the cores with the deployment."""
    pending, started = enumerate(requests), time.monotonic()

    async def client() -> None:
        connection = None
        for number, request in pending:
            if (wait_s := started + number / load.per_s - time.monotonic()) > 0:
                await asyncio.sleep(wait_s)
            while True:
                sent, connection = time.monotonic(), connection or await asyncio.open_connection("127.0.0.1", port)
                status, retry_after_s = await _exchange(*connection, request)
                times[status].append((time.monotonic() - sent) * 1000)
                if status in {200, 201}:
                    break
                assert status in {0, 503}, f"the API responded with status {status}"
                connection[1].close()
                connection = None
                await asyncio.sleep(retry_after_s)
        if connection:
            connection[1].close()

    await asyncio.gather(*(client() for _ in range(load.clients)))


async def _exchange(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, request: bytes) -> tuple[int, int]:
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


def _loads(orders: int) -> dict[str, Load]:
    return {
        "file": Load(orders=orders),
        "1": Load(orders=orders // 4, clients=1),
        "8": Load(orders=orders, clients=8),
        "64": Load(orders=orders, clients=64),
        "paced": Load(orders=15 * PACED_PER_S, clients=8, per_s=PACED_PER_S),
        "flash-stocked": Load(orders=orders, clients=64, units=orders),
        "flash": Load(orders=orders, clients=64, units=orders // 10),
        "overload": Load(orders=orders, clients=1000),
    }


def _describe(figures: Figures) -> str:
    responses = ", ".join(
        f"{len(times)} x {status or 'closed'} in {median(times):.1f} ms"
        for status, times in sorted(figures.response_ms.items())
    )
    cpu = ", ".join(f"{role} {ms:.2f}" for role, ms in figures.result.cpu_ms.items())
    return (
        f"{figures.result.orders_per_s:5.0f} orders/s; {responses or 'no requests'}; handover after "
        f"{figures.handover_ms:.0f} ms; API {figures.web_mb:.0f} MB; CPU ms per order: own {figures.own_cpu_ms():.2f} ({cpu})"
    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.checkout", description=__doc__)
    parser.add_argument("--orders", type=int, default=4000, help="orders per case; a quarter for one client")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--cases", nargs="+", choices=list(_loads(0)), default=list(_loads(0)))
    parser.add_argument("--web-workers", type=int, help="processes of the API")
    parser.add_argument("--compare", type=Path, metavar="EXECUTABLE", help="another checkout's `orderwright` command")
    options = parser.parse_args()
    checkouts = {"this": (Deployment(orders=0), ("--workers", str(options.web_workers)) if options.web_workers else ())}
    if options.compare:
        checkouts["other"] = Deployment(orders=0, executable=options.compare.absolute()), ()
    rates: dict[tuple[str, str], list[float]] = defaultdict(list)
    for name in options.cases * options.rounds:
        for checkout, arguments in checkouts.items():
            figures = measure(_loads(options.orders)[name], *arguments)
            rates[name, checkout].append(figures.result.orders_per_s)
            print(f"{name:14}{checkout:6}{_describe(figures)}", flush=True)
    print(f"\n{'median':20}{'orders/s':>10}{'to file':>10}")
    for (name, checkout), values in rates.items():
        ratios = [rate / file for rate, file in zip(values, rates.get(("file", checkout), ()), strict=False)]
        print(f"{name:14}{checkout:6}{median(values):10.0f}" + (f"{median(ratios):10.2f}" if ratios else ""))


if __name__ == "__main__":
    main()
