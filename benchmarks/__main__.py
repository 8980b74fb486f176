"""Run the main benchmark suite, including baseline measurements of the machine.

Results are medians of interleaved rounds. On a shared machine, rely on ratios and CPU time, not on throughput.
"""

import argparse
import json
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import asdict
from itertools import count

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from benchmarks import history, projectors
from benchmarks.backorders import measure_backorders
from benchmarks.flow import Case, Figures, fresh_database, measure, process_orders
from benchmarks.latency import RATE, times_ms
from benchmarks.machine import describe
from benchmarks.machine_baselines import commits, copied_per_s, python_per_s
from benchmarks.preloaded_database import NEXT_ORDER_NUMBER, preloaded_database
from benchmarks.result_tables import Figure, rows, text
from benchmarks.submission import submitted_per_s

CEILING_S = 3.0
IN_PROCESS = "end to end, in-process gateways"
Benchmark = Callable[[], Iterator[Figure]]


def ceilings() -> Iterator[Figure]:
    yield Figure(name="ceiling: single-row commits, 1 connection", value=commits(CEILING_S)[0], unit="commits/s")
    yield Figure(name="ceiling: binary COPY of events, 1 connection", value=copied_per_s(CEILING_S), unit="events/s")
    yield Figure(name="ceiling: small functions in Python, 1 process", value=python_per_s(CEILING_S), unit="calls/s")


def end_to_end(orders: int) -> Iterator[Figure]:
    """Measure end-to-end throughput. Concurrent calls are counted per external service."""
    single_worker = Case(name=f"{IN_PROCESS}, 1 worker", orders=orders)
    results = measure(single_worker)
    yield _flow(single_worker.name, results)
    yield Figure(name="peak worker memory", value=results.worker_mb, unit="MB")
    name = f"{IN_PROCESS}, 1 worker, personal data unencrypted"
    yield _flow(name, measure(Case(name=name, orders=orders, encrypted=False)))
    http = "end to end, HTTP simulator at"
    for case in (
        Case(name=f"{IN_PROCESS}, 2 workers", orders=orders, workers=2),
        Case(
            name=f"{http} 0 ms, 2 workers with 64 concurrent calls", orders=orders, workers=2, latency_ms=0, threads=64
        ),
        Case(
            name=f"{http} 50 ms, 2 workers with 64 concurrent calls",
            orders=orders,
            workers=2,
            latency_ms=50,
            threads=64,
        ),
    ):
        yield _flow(case.name, measure(case))


def with_history(dsn: str, events: int, orders: int) -> Benchmark:
    """Return a benchmark that adds new orders to the same preloaded database in each round."""
    numbers = count(NEXT_ORDER_NUMBER, orders)

    def run() -> Iterator[Figure]:
        figures = process_orders(dsn, Case(name="", orders=orders), next(numbers))
        yield _flow(f"{IN_PROCESS}, 1 worker, {events:,} preloaded events", figures)
        name = "time to first stock allocation, cold worker, preloaded database"
        yield Figure(name=name, value=figures.planned_s, unit="s")

    return run


def restarts(orders: int, events: int) -> Iterator[Figure]:
    for start in history.measure(orders, events):
        name = f"orders with {history.LINES} SKUs, {events:,} preloaded events, {start.name} start"
        yield Figure(name=f"{name}: time to first stock allocation", value=start.planned_s, unit="s")
        yield Figure(name=f"{name}: throughput", value=start.per_s, unit="orders/s")


def backorder_throughput(orders: int) -> Iterator[Figure]:
    result, name = (
        measure_backorders(Case(name="", orders=orders)),
        f"{orders:,} backorders for one SKU, after restocking",
    )
    yield Figure(name=name, value=result.per_s, unit="orders/s", cost_us=result.cost_us)


def submission(orders: int) -> Iterator[Figure]:
    yield Figure(name="`orderwright submit` of a file", value=submitted_per_s(orders), unit="orders/s")


def read_models(events: int) -> Iterator[Figure]:
    with fresh_database() as template:
        events = projectors.fill(template, events)
        server, name = make_conninfo(template, dbname="template1"), str(conninfo_to_dict(template)["dbname"])
        seconds = projectors.measure(server, name, projectors.Case(partitions=1, processes=1))
    yield Figure(name="read models catching up, 1 projector", value=events / seconds, unit="events/s")


def latency(orders: int) -> Iterator[Figure]:
    for name, value in zip(("p50", "p99"), times_ms(orders), strict=True):
        yield Figure(
            name=f"latency from acceptance to handover at {RATE:.0f} orders/s, HTTP simulator at 0 ms, {name}",
            value=value,
            unit="ms",
        )


def _flow(name: str, results: Figures) -> Figure:
    return Figure(
        name=name, value=results.flow_per_s, unit="orders/s", cost_us=(results.worker_us, results.postgres_us)
    )


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--orders", type=int, default=3000, help="base number of orders per end-to-end run")
    parser.add_argument("--older", type=int, default=200_000, help="number of events to preload")
    parser.add_argument("--waiting", type=int, default=10_000, help="number of backorders for one SKU")
    parser.add_argument(
        "--only",
        default="",
        help="run benchmarks whose name contains this text: "
        "ceilings, flow, history, restart, waiting, submission, read models, latency",
    )
    parser.add_argument("--json", action="store_true", help="print JSON instead of a table")
    return parser.parse_args()


def _measure_all(options: argparse.Namespace) -> list[Figure]:
    """Run each selected benchmark once per round."""
    orders, results = options.orders, list[Figure]()
    benchmarks: dict[str, Benchmark] = {
        "ceilings": ceilings,
        "flow": lambda: end_to_end(2 * orders),
        "history": lambda: iter(()),
        "restart": lambda: restarts(orders // 10, options.older),
        "waiting": lambda: backorder_throughput(options.waiting),
        "submission": lambda: submission(5 * orders),
        "read models": lambda: read_models(20 * orders),
        "latency": lambda: latency(100),
    }
    selected = {name: figures for name, figures in benchmarks.items() if options.only in name}
    with ExitStack() as stack:
        if "history" in selected:
            store = stack.enter_context(preloaded_database(options.older))
            selected["history"] = with_history(store, options.older, orders)
        for number in range(options.rounds):
            for name, figures in selected.items():
                sys.stderr.write(f"round {number + 1}: {name}\n")
                results += figures()
    return results


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # run cleanup, which stops the servers
    options = _options()
    with fresh_database() as dsn:
        machine = describe(dsn)
    results = rows(_measure_all(options))
    if options.json:
        settings = {name: vars(options)[name] for name in ("rounds", "orders", "older", "waiting")}
        report = {"machine": machine, "settings": settings, "figures": [asdict(row) for row in results]}
        sys.stdout.write(json.dumps(report, indent=2) + "\n")
    else:
        sys.stdout.write("\n".join(machine) + "\n\n" + text(results))


if __name__ == "__main__":
    main()
