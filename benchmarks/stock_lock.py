"""Measure the CPU time per order that workers and PostgreSQL spend while a worker holds stock locks.

Workers with in-process gateways compete for 50 SKUs that are in stock, one of which is a bestseller. The measurement
runs from the start of the statement that takes the locks to the end of the commit. It excludes waits for locks and for
the disk. The exit status is 1 if the ratio to the other checkout misses the aim.
"""

import argparse
import json
import os
import random
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

import psycopg

from benchmarks import flow
from benchmarks.flow import _accept_all, _order_id, _stock_up, _wait_until_closed
from benchmarks.resource_usage import CpuMeter, postmaster_of
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.keys import MASTER_KEY_ENV

MAX_RATIO = 0.5
WORKER = Path(__file__).with_name("stock_lock_worker.py")
LOCKED = "CPU ms per order under stock locks"


def measure(case: flow.Case, bestseller_share: float) -> dict[str, float]:
    """Run the workers on a new database, and return the figures by name."""
    generator = random.Random(1)
    skus = [
        0 if generator.random() < bestseller_share else generator.randrange(1, flow.SKUS) for _ in range(case.orders)
    ]
    numbers = [index * flow.SKUS + sku for index, sku in enumerate(skus)]  # an order's number determines its SKU
    with ExitStack() as stack:
        dsn = stack.enter_context(flow.fresh_database())
        runtime = stack.enter_context(Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]))
        monitor = stack.enter_context(psycopg.connect(dsn, autocommit=True))
        _stock_up(runtime.storage.store())
        _accept_all(runtime.storage.store(), numbers)
        monitor.execute(flow.POSTPONE_RUNS)
        workers = [stack.enter_context(_worker(dsn, case)) for _ in range(case.workers)]
        meter = CpuMeter({"all": [postmaster_of(dsn), *(worker.pid for worker in workers)]})
        started = time.monotonic()
        monitor.execute(flow.RELEASE_RUNS)
        runtime.messaging.wake_ups().send(("risk", _order_id(number)) for number in numbers)
        _wait_until_closed(dsn, case.orders)
        elapsed_s = time.monotonic() - started
        total_s = meter.used()["all"]
        worker_s, postgres_s, transactions = map(sum, zip(*map(_stop, workers), strict=True))
    return {
        LOCKED: (worker_s + postgres_s) / case.orders * 1e3,
        "  in the workers": worker_s / case.orders * 1e3,
        "  in PostgreSQL": postgres_s / case.orders * 1e3,
        "stock transactions per order": transactions / case.orders,
        "CPU ms per order in total": total_s / case.orders * 1e3,
        "orders per second": case.orders / elapsed_s,
    }


def _measure_other(executable: Path) -> dict[str, float]:
    """Run this file with the interpreter, schema and benchmark helpers of the checkout that has this `.venv`."""
    command = [str(executable.with_name("python")), "-P", __file__, *sys.argv[1:], "--once"]
    environment = {**os.environ, "PYTHONPATH": str(executable.parents[2])}
    return dict(json.loads(subprocess.check_output(command, env=environment).splitlines()[-1]))


@contextmanager
def _worker(dsn: str, case: flow.Case) -> Iterator[subprocess.Popen[str]]:
    command = [sys.executable, "-P", str(WORKER), "--threads", "0", "--batch", str(case.batch)]
    environment = {**os.environ, **MASTER_KEY_ENV, "DATABASE_URL": dsn, "ORDERWRIGHT_BROKER_URL": case.broker_url}
    environment["PYTHONPATH"] = str(Path(flow.__file__).parents[1])
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == "ready\n", "the worker did not start"
            yield process
        finally:
            process.kill()


def _stop(worker: subprocess.Popen[str]) -> list[float]:
    worker.terminate()
    output, _ = worker.communicate(timeout=flow.TIMEOUT_S)
    return [float(figure) for figure in output.splitlines()[-1].split()]


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(prog="python -m benchmarks.stock_lock", description=__doc__)
    parser.add_argument("--orders", type=int, default=1000)
    parser.add_argument("--workers", type=int, default=2)
    parser.add_argument("--batch", type=int, default=32, help="maximum number of orders in a batch")
    parser.add_argument("--share", type=float, default=0.1, help="share of the orders that have the bestseller")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--compare", type=Path, metavar="EXECUTABLE", help="another checkout's `orderwright` command")
    parser.add_argument("--once", action="store_true", help="measure once without comparing, and print JSON")
    options = parser.parse_args()
    case = flow.Case(name="stock lock", orders=options.orders, workers=options.workers, batch=options.batch)
    if options.once:
        print(json.dumps(measure(case, options.share)))
        return
    rounds = [
        (measure(case, options.share), _measure_other(options.compare.absolute()) if options.compare else {})
        for _ in range(options.rounds)
    ]
    ratios = {}
    for name in rounds[0][0]:
        line = f"{name}: {median(runs[0][name] for runs in rounds):.3f}"
        if options.compare:
            ratios[name] = median(this[name] / other[name] for this, other in rounds)
            line += f", other checkout {median(other[name] for _, other in rounds):.3f}, ratio {ratios[name]:.2f}"
        print(line)
    if options.compare and ratios[LOCKED] > MAX_RATIO:
        sys.exit(f"the ratio under stock locks misses the aim of {MAX_RATIO}")


if __name__ == "__main__":
    main()
