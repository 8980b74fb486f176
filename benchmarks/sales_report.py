"""Benchmark the sales report, or the movements report, for some orders and for ten times as many, to show that it streams.

The figures are the least CPU time of the report and of PostgreSQL over interleaved rounds, and the peak of the memory
that Python allocates. For the movements report, a gift card pays a part of every second order.

With `--compare`, the benchmark instead compares the smaller size with another commit, as `benchmarks.commit_comparison`
describes.
"""

import argparse
import sys
import tracemalloc
from contextlib import ExitStack
from datetime import UTC, date
from functools import partial

import psycopg

from benchmarks.commit_comparison import compare, measure
from benchmarks.flow import SKUS, fresh_database
from benchmarks.growth import cpu_time
from benchmarks.preloaded_database import add_past_and_today
from benchmarks.resource_usage import postmaster_of
from orderwright.application.back_office.reports.period import Period
from orderwright.application.back_office.reports.period_reports import REPORTS, Report
from orderwright.application.pipeline.settings.loader import load
from orderwright.application.support.files.csv_export import csv_chunks
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.postgres import migrate
from tests.kit.keys import MASTER_KEY_ENV

ALL_DAYS = Period(date(2000, 1, 1), date(2100, 1, 1), UTC)
MAX_RATIO = 12
ADD_GIFT_CARDS = """
    SET session_replication_role = replica;  -- disables the trigger that keeps events immutable
    UPDATE events SET data = data || '{"settled": [{"by": "Gift card", "amount": 100}]}'
    WHERE type = 'OrderPlaced' AND stream ~ '[02468]$';
    ANALYZE events"""


def export(runtime: Runtime, report: Report) -> list[int]:
    """Produce the report as CSV, and return the number of lines in each chunk."""
    rows = report.rows(runtime.queries.event_log, ALL_DAYS)
    return [chunk.count("\n") for chunk in csv_chunks(report.columns, rows)]


def rows_and_peak_bytes(runtime: Runtime, report: Report) -> tuple[int, int]:
    tracemalloc.start()
    rows = sum(export(runtime, report)) - 1
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return rows, peak


def add_orders(dsn: str, count: int, report_name: str) -> None:
    migrate.up(dsn)
    add_past_and_today(dsn, older=count - 2 * SKUS, today=SKUS)
    if report_name == "movements":
        with psycopg.connect(dsn) as connection:
            connection.execute(ADD_GIFT_CARDS)


def measure_export(dsn: str, _count: int, report_name: str, *, count_calls: bool) -> None:
    """Measure one export. An earlier export warms the process up."""
    with Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]) as runtime:
        report = REPORTS[report_name]
        assert sum(export(runtime, report)) > 1, "the report is empty"
        measure(partial(export, runtime, report), dsn=dsn, count_calls=count_calls)


def compare_sizes(report_name: str, *, orders: int, rounds: int) -> None:
    report = REPORTS[report_name]
    with ExitStack() as stack:
        databases = []
        for count in (orders, 10 * orders):
            dsn = stack.enter_context(fresh_database())
            add_orders(dsn, count, report_name)
            runtime = stack.enter_context(Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]))
            databases.append((runtime, postmaster_of(dsn)))
        results = [
            [cpu_time(partial(export, runtime, report), server) for runtime, server in databases] for _ in range(rounds)
        ]
        seconds = [min(times) for times in zip(*results, strict=True)]
        rows, peaks = zip(*[rows_and_peak_bytes(runtime, report) for runtime, _ in databases], strict=True)
    figures = {"rows": rows, "CPU seconds": seconds, "peak MB": [peak / 1e6 for peak in peaks]}
    for name, (small, large) in figures.items():
        sys.stdout.write(f"{name:12}{small:12.2f}{large:12.2f}   ratio {large / small:.2f}\n")
    if seconds[1] > MAX_RATIO * seconds[0]:
        sys.exit(f"ten times the orders took more than {MAX_RATIO} times as long")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.sales_report", description=__doc__)
    parser.add_argument("--orders", type=int, default=3000, help="orders in the smaller database")
    parser.add_argument("--report", choices=["sales", "movements"], default="sales", help="the report to export")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--compare", metavar="COMMIT", help="the commit to compare with")
    options = parser.parse_args()
    if options.compare:
        arguments = [options.orders, options.report]
        compare(options.compare, prepare=add_orders, run=measure_export, arguments=arguments, rounds=options.rounds)
    else:
        compare_sizes(options.report, orders=options.orders, rounds=options.rounds)


if __name__ == "__main__":
    main()
