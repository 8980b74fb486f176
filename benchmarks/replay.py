"""Time `orderwright replay` beside a raw COPY of the events table, and report its peak memory.

The events are copies of 200 processed orders, each copy with its own order IDs and warehouses. Replay times include
process startup. The COPY is timed twice, read by psycopg and by psql; both discard the rows.
"""

import argparse
import os
import subprocess
import sys
import time
from pathlib import Path

import psycopg

from benchmarks.flow import Case, _stock_up, fresh_database, process_orders
from benchmarks.machine import describe
from orderwright.application.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from orderwright.infrastructure.embedded import find_binaries

ROOT = Path(__file__).parents[1]
CASES = (
    ("daily_revenue", ["daily_revenue"], "examples.daily_revenue:DailyRevenue"),
    ("all built-in projections", [], ""),
)
MULTIPLY = """INSERT INTO events (position, stream, version, type, schema, data, meta, recorded_at)
SELECT n * %(size)s::bigint + e.position, overlay(e.stream PLACING '-' || n || '.' FROM strpos(e.stream, '-') FOR 1),
    e.version, e.type, e.schema, e.data, e.meta, e.recorded_at + n * interval '1 minute'
FROM (SELECT %(copy)s::int) AS c(n), events e
WHERE e.position <= %(size)s
ORDER BY e.position"""


def generate(dsn: str, events: int) -> int:
    """Store at least this many events and return their number."""
    with Runtime(load({"database_url": dsn}, environment={})[0]) as runtime:
        _stock_up(runtime.storage.store())
    process_orders(dsn, Case(name="", orders=200))
    with psycopg.connect(dsn, autocommit=True) as connection:
        ((size,),) = connection.execute("SELECT max(position) FROM events")
        copies = -(-events // size)
        with connection.transaction():
            for copy in range(1, copies):
                connection.execute(MULTIPLY, {"size": size, "copy": copy}, prepare=False)
        connection.execute("SELECT setval('event_positions', max(position)) FROM events")
        connection.execute("VACUUM ANALYZE events")
        connection.execute("CHECKPOINT")
    return int(size * copies)


def copy_s(dsn: str) -> float:
    began = time.monotonic()
    with psycopg.connect(dsn) as connection, connection.cursor().copy("COPY events TO STDOUT") as copy:
        for _ in copy:
            pass
    return time.monotonic() - began


def psql_copy_s(dsn: str) -> float:
    command = [find_binaries().directory / "psql", "--no-psqlrc", "--command=COPY events TO STDOUT", dsn]
    began = time.monotonic()
    subprocess.run(command, stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - began


def replay(dsn: str, names: list[str], projections: str) -> tuple[float, float]:
    """Return the command's duration in seconds and its peak memory in MB."""
    began = time.monotonic()
    environment = {**os.environ, "DATABASE_URL": dsn, "ORDERWRIGHT_PROJECTIONS": projections}
    command = [sys.executable, "-m", "orderwright", "replay", *names]
    with subprocess.Popen(command, cwd=ROOT, env=environment, stdout=subprocess.DEVNULL) as process:
        _, status, usage = os.wait4(process.pid, 0)
    if status:
        raise SystemExit(f"the replay exited with code {os.waitstatus_to_exitcode(status)}")
    return time.monotonic() - began, usage.ru_maxrss / 1024


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.replay", description=__doc__)
    parser.add_argument("--events", type=int, default=2_000_000)
    options = parser.parse_args()
    out = sys.stdout.write
    with fresh_database() as dsn:
        out("".join(f"{line}\n" for line in describe(dsn)))
        began = time.monotonic()
        out(f"\n{generate(dsn, options.events):,} events, generated in {time.monotonic() - began:.0f} s\n")
        baselines = {"psycopg": copy_s(dsn), "psql": psql_copy_s(dsn)}
        for client, seconds in baselines.items():
            out(f"{'COPY to ' + client:26}{seconds:>7.1f} s\n")
        for label, names, projections in CASES:
            seconds, megabytes = replay(dsn, names, projections)
            ratios = "".join(f"{seconds / baseline:>7.1f} x {client}" for client, baseline in baselines.items())
            out(f"{label:26}{seconds:>7.1f} s{ratios}{megabytes:>7.0f} MB\n")


if __name__ == "__main__":
    main()
