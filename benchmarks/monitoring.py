"""Measure the cost of Prometheus metrics.

`overhead` compares the deployment of `benchmarks.deployed` with and without metrics, in alternating order. With
metrics, it also runs `web --serve metrics` and scrapes every process every five seconds.

`scrape` times uncached scrapes of `web --serve metrics` on the database of `benchmarks.dashboard`, which has the read
models, jobs and dead letters of all orders but the events of only 6,000.
"""

import argparse
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from urllib.request import urlopen

from benchmarks.dashboard import fill, web_process
from benchmarks.deployed import PROCESSES, Deployment, Result, deploy
from benchmarks.flow import fresh_database
from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright.infrastructure.monitoring.pipeline_metrics import CACHE_S
from tests.waiting import await_that

SCRAPE_INTERVAL_S = 5.0
SCRAPES = 10


def measure_overhead(orders: int, rounds: int) -> None:
    """Print the throughput and CPU time with metrics, relative to those without."""
    throughput, cpu = [], []
    for number in range(rounds):
        results = {enabled: _process_orders(orders, metrics=enabled) for enabled in (number % 2 == 1, number % 2 == 0)}
        off, on = results[False], results[True]
        throughput.append(on.orders_per_s / off.orders_per_s)
        cpu.append(sum(on.cpu_ms.values()) / sum(off.cpu_ms.values()))
        sys.stdout.write(f"{off.orders_per_s:.0f} orders/s without metrics, {on.orders_per_s:.0f} with metrics\n")
    for name, ratios in (("throughput", throughput), ("CPU time per order", cpu)):
        sys.stdout.write(f"{name}: median ratio {median(ratios):.3f} ({min(ratios):.3f} to {max(ratios):.3f})\n")


def measure_scrape(orders: int) -> None:
    """Print the response time of a scrape, and its CPU time in the web process and PostgreSQL."""
    with fresh_database() as dsn:
        fill(dsn, orders)
        with web_process(dsn, "metrics", ORDERWRIGHT_BROKER_URL="memory://") as (port, pid):
            meter, times_ms = CpuMeter({"all": [pid, postmaster_of(dsn)]}), []
            for _ in range(SCRAPES):
                started = time.perf_counter()
                text = _scrape(port)
                times_ms.append((time.perf_counter() - started) * 1000)
                time.sleep(CACHE_S)
            cpu_ms = meter.used()["all"] * 1000 / SCRAPES
    jobs, items = (_total(text, name) for name in ("orderwright_jobs", "orderwright_attention_items"))
    sys.stdout.write(
        f"{_total(text, 'orderwright_orders'):,} orders, {jobs:,} jobs, {items:,} attention items: median "
        f"{median(times_ms):.0f} ms, maximum {max(times_ms):.0f} ms, CPU time {cpu_ms:.0f} ms, {len(text):,} bytes\n"
    )


def _process_orders(orders: int, *, metrics: bool) -> Result:
    processes = [*PROCESSES, ("web", "--serve=metrics", "--port=0")] if metrics else PROCESSES
    environment = {"ORDERWRIGHT_METRICS_ADDRESS": "127.0.0.1:0"} if metrics else {}
    with deploy(Deployment(orders=orders, processes=processes, environment=environment)) as pipeline:
        if not metrics:
            return pipeline.process_orders()
        log, finished = pipeline.simulator.folder / "processes.log", threading.Event()

        def ports() -> list[str]:
            return re.findall(r':(\d+)(?:/metrics)?", "event": "(?:serving metrics|listening)"', log.read_text("utf-8"))

        def scrape_until_finished() -> None:
            while not finished.is_set():
                for port in ports():
                    _scrape(int(port))
                finished.wait(SCRAPE_INTERVAL_S)

        await_that(lambda: len(ports()) == len(processes) + 1)
        with ThreadPoolExecutor(1) as executor:
            scraper = executor.submit(scrape_until_finished)
            try:
                return pipeline.process_orders()
            finally:
                finished.set()
                scraper.result()


def _scrape(port: int) -> str:
    with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=60) as response:
        text: str = response.read().decode()
    assert "orderwright_database_up 0" not in text, "the metrics queries failed"
    return text


def _total(text: str, metric: str) -> int:
    return round(sum(float(line.split()[-1]) for line in text.splitlines() if line.startswith(f"{metric}{{")))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.monitoring", description=__doc__)
    parser.add_argument("case", choices=["overhead", "scrape"])
    parser.add_argument("--orders", type=int, help="default: 4,000 for overhead and 1,000,000 for scrape")
    parser.add_argument("--rounds", type=int, default=3, help="pairs of measurements for overhead")
    options = parser.parse_args()
    if options.case == "overhead":
        measure_overhead(options.orders or 4000, options.rounds)
    else:
        measure_scrape(options.orders or 1_000_000)


if __name__ == "__main__":
    main()
