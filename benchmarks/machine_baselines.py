"""Baseline benchmarks: the upper limits of this machine's disk, PostgreSQL and Python without Orderwright."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager

import psycopg
from psycopg.types.json import Jsonb

from benchmarks.flow import fresh_database
from benchmarks.resource_usage import CpuMeter

BATCH = 500
DATA = Jsonb(
    {"at": "2026-01-01T12:00:00Z", "key": "B0000001+1:capture:1", "amount": {"amount": 5480, "currency": "EUR"}}
)
META = Jsonb({"actor": "worker@host:4711", "command_id": "B0000001/capture/1/1@1", "correlation_id": "B0000001"})
TYPES = ("text", "int4", "text", "int2", "jsonb", "jsonb")
INSERT = "INSERT INTO ceiling (stream, version, type, schema, data, meta) VALUES (%s, %s, 'Captured', 1, %s, %s)"
COPY = "COPY ceiling (stream, version, type, schema, data, meta) FROM STDIN (FORMAT BINARY)"


def commits(seconds: float) -> tuple[float, float]:
    """Commit one event per transaction on one connection. Return commits/s and CPU microseconds per commit."""
    with _table() as connection:
        postgres, client = CpuMeter({"postgres": [connection.info.backend_pid]}), time.process_time()
        started, count = time.monotonic(), 0
        while time.monotonic() < started + seconds:
            connection.execute(INSERT, [f"order-B{count}", 1, DATA, META], prepare=True)
            count += 1
        used = postgres.used()["postgres"] + time.process_time() - client
        return count / (time.monotonic() - started), used / count * 1e6


def copied_per_s(seconds: float) -> float:
    """Return events per second written by binary COPY on one connection, in transactions of BATCH events."""
    data, meta = (Jsonb(json.dumps(value.obj), dumps=str.encode) for value in (DATA, META))
    with _table() as connection, connection.cursor() as cursor:
        started, count = time.monotonic(), 0
        while time.monotonic() < started + seconds:
            with cursor.copy(COPY) as copy:
                copy.set_types(TYPES)
                for number in range(count, count + BATCH):
                    copy.write_row((f"order-B{number}", 1, "Captured", 1, data, meta))
            count += BATCH
        return count / (time.monotonic() - started)


def python_per_s(seconds: float) -> float:
    """Return calls per second of a small function that builds a dict and a string, which is most of a worker's work."""

    def changed(row: dict[str, object], number: int) -> dict[str, object]:
        return {**row, "number": number, "text": f"{number}"}

    started, count, row = time.monotonic(), 0, dict[str, object]()
    while time.monotonic() < started + seconds:
        for number in range(1_000):
            row = changed(row, number)
        count += 1_000
    return count / (time.monotonic() - started)


@contextmanager
def _table() -> Iterator[psycopg.Connection[tuple[object, ...]]]:
    """Create a table with the same columns, constraints and indexes as `events`."""
    with fresh_database() as dsn, psycopg.connect(dsn, autocommit=True) as connection:
        connection.execute("CREATE TABLE ceiling (LIKE events INCLUDING ALL)")
        yield connection
