"""Measure what a custom step costs, as ratios of interleaved runs on one database.

One worker with 16 threads per service processes stored orders, as in `benchmarks.flow`. The gateways run in the
worker's process and respond immediately, so the step's share of the work is larger than with real services.

- Instant step: every order has a step that returns at once. The baseline is a worker without custom steps.
- Service down: every tenth order has a step that fails after one second. The baseline is the same step with a service
  that responds at once. Timing ends when the other orders are closed.

Each ratio compares the best round of each case, because other work on the machine only makes a run slower.
"""

import argparse
import signal
import sys
from dataclasses import dataclass
from itertools import count

import psycopg

from benchmarks.flow import Case, Figures, _stock_up, fresh_database, process_orders
from benchmarks.machine import describe
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.keys import MASTER_KEY_ENV

THREADS = 16


@dataclass(frozen=True, slots=True)
class Comparison:
    """The rounds of a case and of its baseline."""

    case: list[Figures]
    baseline: list[Figures]

    @property
    def throughput(self) -> float:
        return max(run.flow_per_s for run in self.case) / max(run.flow_per_s for run in self.baseline)

    @property
    def cpu_time(self) -> float:
        return _cost_us(self.case) / _cost_us(self.baseline)


def measure_steps(dsn: str, *, orders: int, rounds: int) -> tuple[Comparison, Comparison]:
    """Return the comparisons for the instant step and for the service that is down. The database must be empty."""
    with Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
        _stock_up(runtime.storage.store())
    runs: dict[str, list[Figures]] = {step: [] for step in ("", "INSTANT", "SERVICE_UP", "SERVICE_DOWN")}
    numbers = count(0, orders)
    for _ in range(rounds):
        for step, results in runs.items():
            ignored = "0" if step.startswith("SERVICE") else ""
            case = Case(name=step, orders=orders, threads=THREADS, step=step, ignored=ignored)
            results.append(process_orders(dsn, case, next(numbers)))
            with psycopg.connect(dsn) as connection:  # the next run must not continue the ignored orders
                connection.execute("DELETE FROM step_runs; DELETE FROM breakers; DELETE FROM shop_code")
    return Comparison(runs["INSTANT"], runs[""]), Comparison(runs["SERVICE_DOWN"], runs["SERVICE_UP"])


def _cost_us(runs: list[Figures]) -> float:
    return min(run.worker_us + run.postgres_us for run in runs)


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    parser = argparse.ArgumentParser(prog="python -m benchmarks.custom_steps", description=__doc__)
    parser.add_argument("--orders", type=int, default=2000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with fresh_database() as dsn:
        sys.stdout.write("".join(f"{line}\n" for line in describe(dsn)))
        results = measure_steps(dsn, orders=options.orders, rounds=options.rounds)
    sys.stdout.write(f"{'':46}{'throughput':>11}{'CPU time':>10}   orders/s in each round\n")
    for name, result in zip(("instant step / no step", "other orders, service down / up"), results, strict=True):
        rates = " / ".join(" ".join(f"{run.flow_per_s:.0f}" for run in runs) for runs in (result.case, result.baseline))
        sys.stdout.write(f"{name:46}{result.throughput:>11.2f}{result.cpu_time:>10.2f}   {rates}\n")


if __name__ == "__main__":
    main()
