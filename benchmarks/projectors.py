"""Benchmark how fast read models catch up, by number of partitions and projector processes.

One order history is copied many times under new IDs. An open append transaction blocks the projectors while they start
and distribute the partitions. Timing runs from its rollback until every partition has caught up. Results are medians of
interleaved rounds, and ratios are relative to one process with one partition.

The history has many holds, cancellations and failures. The `attention` projection reloads each such order, which takes
most of the time. `benchmarks.replay` measures ordinary orders.
"""

import argparse
import multiprocessing
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from multiprocessing.process import BaseProcess
from random import Random
from statistics import median

import psycopg
from psycopg import sql
from psycopg.conninfo import make_conninfo

from benchmarks.flow import fresh_database
from benchmarks.machine import describe
from orderwright.application.pipeline.leases.balancer import PartitionBalancer
from orderwright.application.pipeline.leases.manager import LeaseManager
from orderwright.application.support.diagnostics import logs
from orderwright.infrastructure.postgres.leases import PostgresLeases
from orderwright.infrastructure.postgres.projections import READ_MODELS, PostgresProjector, partition
from orderwright.workers.projector.projector import Projector
from tests.kit.event_histories import HistoryGenerator, store_events
from tests.kit.postgres.backups import adopt_copy

DEADLINE_S = 600.0
POLL_S = 0.01
SAMPLE = 4000
CAUGHT_UP = """
SELECT bool_and(c.position = (SELECT max(e.position) FROM events e)) FROM checkpoints c WHERE c.position IS NOT NULL"""
COPIES = """
INSERT INTO events (stream, version, type, schema, data, meta)
SELECT regexp_replace(e.stream, '-', '-c' || c || '.'), e.version, e.type, e.schema, e.data, e.meta
FROM generate_series(1, %s) AS c CROSS JOIN events e
ORDER BY c, e.position"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """The number of partitions per read model and the number of projector processes."""

    partitions: int
    processes: int


CASES = [Case(partitions=p, processes=n) for p, n in ((1, 1), (2, 1), (4, 1), (1, 2), (2, 2), (4, 2), (4, 4))]


def run_projector(dsn: str, name: str) -> None:
    """Run one projector until the process is killed."""
    logs.configure(pretty=False, level="error")
    leases = LeaseManager(PostgresLeases(dsn), name, timedelta(seconds=10))
    projections = PostgresProjector(dsn, guard=leases.table.guard)
    Projector(projections, PartitionBalancer(leases, "projector", projections.names)).run()


def measure(server: str, template: str, case: Case) -> float:
    """Return the seconds needed to project the whole event log."""
    with (
        copy_of(server, template) as dsn,
        block_readers(dsn) as unblock,
        psycopg.connect(dsn, autocommit=True) as monitor,  # reconnecting for each poll would use half a core
    ):
        partition(dsn, case.partitions)
        names = [f"bench-{number}" for number in range(case.processes)]
        processes = [
            multiprocessing.get_context("spawn").Process(target=run_projector, args=(dsn, name)) for name in names
        ]
        try:
            for process in processes:
                process.start()
            wait_until(lambda: is_balanced(dsn, case), processes)
            started = time.monotonic()
            unblock()
            wait_until(lambda: monitor.execute(CAUGHT_UP).fetchone() == (True,), processes)
            return time.monotonic() - started
        finally:
            for process in processes:
                process.kill()
                process.join(10)


def is_balanced(dsn: str, case: Case) -> bool:
    """Return whether all leases are held and evenly distributed across the processes."""
    with psycopg.connect(dsn) as connection:
        held = connection.execute(
            "SELECT holder, count(*) FROM leases WHERE name LIKE 'projector:%' AND holder IS NOT NULL GROUP BY 1"
        ).fetchall()
    counts = [count for _, count in held]
    names = case.partitions * len(READ_MODELS)
    return sum(counts) == names and len(counts) == min(case.processes, names) and max(counts) - min(counts) <= 1


def wait_until(condition: Callable[[], bool], processes: Sequence[BaseProcess]) -> None:
    """Poll until the condition holds. Raise RuntimeError on timeout or if a process exits."""
    deadline = time.monotonic() + DEADLINE_S
    while not condition():
        if time.monotonic() > deadline or not all(process.is_alive() for process in processes):
            raise RuntimeError("a projector exited or timed out")
        time.sleep(POLL_S)


@contextmanager
def block_readers(dsn: str) -> Iterator[Callable[[], None]]:
    """Block readers of the event log until the yielded function is called."""
    with psycopg.connect(dsn) as appender:
        appender.execute("SELECT pg_advisory_xact_lock_shared(7301, 1)")
        yield appender.rollback


@contextmanager
def copy_of(server: str, template: str) -> Iterator[str]:
    """Yield the DSN of a temporary copy of the template database."""
    name = f"copy_{time.monotonic_ns()}"
    with psycopg.connect(server, autocommit=True) as connection:
        connection.execute(
            sql.SQL("CREATE DATABASE {} TEMPLATE {}").format(sql.Identifier(name), sql.Identifier(template))
        )
        try:
            dsn = make_conninfo(server, dbname=name)
            adopt_copy(dsn)
            yield dsn
        finally:
            connection.execute(sql.SQL("DROP DATABASE {} WITH (FORCE)").format(sql.Identifier(name)))


def fill(dsn: str, events: int) -> int:
    """Write the history and return the number of events."""
    company = HistoryGenerator(random=Random(1))
    for sku in ("mug", "desk"):
        company.receive(warehouse="berlin", sku=sku, quantity=3)
    store_events(dsn, company.generate(SAMPLE).appended)
    with psycopg.connect(dsn, autocommit=True) as connection:
        copies = max(0, round(events / max(1, len(company.appended))) - 1)
        connection.execute(COPIES, [copies])
        connection.execute("VACUUM ANALYZE events")
        row = connection.execute("SELECT count(*) FROM events").fetchone()
    return int(row[0]) if row else 0


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.projectors", description=__doc__)
    parser.add_argument("--events", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with fresh_database() as template:
        out = sys.stdout.write
        out("".join(f"{line}\n" for line in describe(template)))
        with psycopg.connect(template) as connection:
            name = connection.info.dbname
        server = make_conninfo(template, dbname="template1")
        events = fill(template, options.events)
        durations: dict[Case, list[float]] = {case: [] for case in CASES}
        for _ in range(options.rounds):
            for case in CASES:
                durations[case].append(measure(server, name, case))
    out(f"\n{events} events, median of {options.rounds}\n")
    out(f"{'partitions':>10}{'processes':>11}{'events/s':>10}{'ratio':>7}\n")
    first = median(durations[CASES[0]])
    for case in CASES:
        seconds = median(durations[case])
        out(f"{case.partitions:>10}{case.processes:>11}{events / seconds:>10.0f}{first / seconds:>7.2f}\n")


if __name__ == "__main__":
    main()
