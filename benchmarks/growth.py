"""Benchmark one day's queries with and without older orders in the database.

The figures are the CPU time of the query and of PostgreSQL, without the start of a process. Copying a million orders
takes about ten minutes and 12 GB of disk.
"""

import argparse
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from benchmarks.flow import fresh_database
from benchmarks.preloaded_database import add_past_and_today
from benchmarks.resource_usage import postmaster_of
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.period_reports import REPORTS
from orderwright.application.pipeline.feed.reader import read_pages
from orderwright.application.pipeline.ports.event_feed import EventFilter
from orderwright.application.pipeline.projections.query_interface import OrderFilter
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.faults.signals import children_of
from tests.kit.keys import MASTER_KEY_ENV

Query = Callable[[], Iterable[object]]


def queries(runtime: Runtime) -> Mapping[str, Query]:
    """Return the queries by name. Their period starts yesterday, so that the benchmark can run across midnight."""
    today, store = datetime.now(UTC).date(), runtime.queries.event_log
    period = Period(today - timedelta(days=1), today, UTC)

    def orders(**others: str) -> Query:
        criteria = OrderFilter(placed_from=period.start, placed_before=period.end, **others)  # type: ignore[arg-type]
        return partial(runtime.queries.orders.find, criteria, limit=100_000)

    return {
        **{f"report {name}": partial(report.rows, store, period) for name, report in REPORTS.items()},
        "events --since": lambda: read_pages(store.open_feed(), EventFilter(since=period.start)),
        "audit export": partial(runtime.queries.audit_log.export, period.start, period.end),
        "orders by date": orders(),
        "orders by date and stage": orders(stage="closed"),
        "orders by date and SKU": orders(sku="SKU1"),
    }


def compare(small: str, large: str, rounds: int) -> Iterator[tuple[str, float, float]]:
    """Yield each query's name and its least CPU seconds on the two databases, over interleaved rounds."""
    with ExitStack() as stack:
        runtimes = [Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) for dsn in (small, large)]
        sides = [queries(stack.enter_context(runtime)) for runtime in runtimes]
        servers = [postmaster_of(dsn) for dsn in (small, large)]
        for name in sides[0]:
            times = [
                [cpu_time(side[name], server) for side, server in zip(sides, servers, strict=True)]
                for _ in range(rounds)
            ]
            yield name, min(pair[0] for pair in times), min(pair[1] for pair in times)


def measure_growth(older: int, today: int, rounds: int) -> list[tuple[str, float, float]]:
    """Build both databases and compare the queries."""
    with fresh_database() as small, fresh_database() as large:
        add_past_and_today(small, older=0, today=today)
        add_past_and_today(large, older=older, today=today)
        return list(compare(small, large, rounds))


def cpu_time(query: Query, postmaster: int) -> float:
    before, started = _backend_times(postmaster), time.process_time()
    list(query())
    own = time.process_time() - started
    return own + sum(seconds - before.get(pid, 0) for pid, seconds in _backend_times(postmaster).items())


def _backend_times(postmaster: int) -> dict[int, float]:
    """Return the CPU seconds of the client backends. `CpuMeter` counts in clock ticks, which is too coarse here."""
    times = {}
    for pid in children_of(postmaster):
        with suppress(OSError):
            if b"[local]" in Path(f"/proc/{pid}/cmdline").read_bytes():
                times[pid] = int(Path(f"/proc/{pid}/schedstat").read_bytes().split()[0]) / 1e9
    return times


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.growth", description=__doc__)
    parser.add_argument("--older", type=int, default=1_000_000, help="orders of earlier days")
    parser.add_argument("--today", type=int, default=1000, help="orders of the day")
    options = parser.parse_args()
    for name, small, large in measure_growth(options.older, options.today, rounds=7):
        sys.stdout.write(f"{name:26}{small * 1000:8.1f} ms{large * 1000:8.1f} ms{large / small:7.2f}\n")


if __name__ == "__main__":
    main()
