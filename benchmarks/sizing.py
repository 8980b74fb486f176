"""Measure the database resources used per order, for planning disk space, vacuum and connections.

One process of each type takes single-line orders from acceptance to close, with the HTTP simulator, whose carrier
returns a label file for each. PostgreSQL uses its default settings, so checkpoints occur occasionally and the WAL
includes full-page images.

Every step deletes a row from `step_runs`, so vacuum matters most there. Autovacuum is disabled for that table until all
orders are closed, and then runs with the table's own settings.
"""

import argparse
import os
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import psycopg
from psycopg.conninfo import make_conninfo

from benchmarks.flow import SKUS, Case, _accept, _order_id, _simulator, _worker, fresh_database
from benchmarks.machine import describe
from orderwright.application.pipeline.settings.loader import load
from orderwright.entrypoints.bootstrap import Runtime
from tests.kit.keys import MASTER_KEY_ENV

ROLES = ("relay", "projector", "intake", "keeper")
MIN_ORDERS = 250
TIMEOUT_S = 300.0
SIZE_THRESHOLD_BYTES = 3 * 8192  # only larger relations are listed

CONNECTIONS = """
    SELECT application_name, count(*) FROM pg_stat_activity
    WHERE backend_type = 'client backend' AND application_name = ANY (%s) GROUP BY 1"""
CLOSED = """
    SELECT count(*) = %s AND NOT EXISTS (SELECT FROM step_runs)
        AND (SELECT min(c.position) = (SELECT max(position) FROM events) FROM checkpoints c)
    FROM events WHERE type = 'OrderClosed'"""
WAL = "SELECT pg_wal_lsn_diff(pg_current_wal_insert_lsn(), '0/0')"
SIZES = """
    SELECT coalesce(i.indrelid, c.oid)::regclass::text, CASE WHEN i.indexrelid IS NULL THEN '' ELSE c.relname END,
        CASE WHEN i.indexrelid IS NULL THEN pg_table_size(c.oid) ELSE pg_relation_size(c.oid) END AS bytes
    FROM pg_class c LEFT JOIN pg_index i ON i.indexrelid = c.oid
    WHERE c.relnamespace::regnamespace::text IN ('public', 'pgmq') AND c.relkind IN ('r', 'i')
    ORDER BY pg_total_relation_size(coalesce(i.indrelid, c.oid)) DESC, 1, 2"""
RUNS = """
    SELECT n_tup_ins, n_tup_upd, n_tup_hot_upd, n_tup_del, n_dead_tup, autovacuum_count,
        pg_table_size(relid), pg_indexes_size(relid)
    FROM pg_stat_user_tables WHERE relid = 'step_runs'::regclass"""
NO_VACUUM = "ALTER TABLE step_runs SET (autovacuum_enabled = off)"
VACUUM = ("ALTER TABLE step_runs RESET (autovacuum_enabled)", "ALTER SYSTEM SET autovacuum_naptime = '1s'")

out = sys.stdout.write


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.sizing", description=__doc__)
    parser.add_argument("--orders", type=int, default=2000)
    orders = parser.parse_args().orders
    if orders < MIN_ORDERS:
        parser.error(f"--orders must be at least {MIN_ORDERS}; fewer leave too few dead rows to start autovacuum")
    with fresh_database() as dsn, psycopg.connect(dsn, autocommit=True) as connection:
        out("".join(f"{line}\n" for line in describe(dsn)))
        connection.execute(NO_VACUUM)
        empty_bytes = sum(size for _, _, size in connection.execute(SIZES))
        before = _number(connection, WAL)
        peak_connections = _process_orders(dsn, connection, orders)
        wal = _number(connection, WAL) - before
        labels = _number(connection, "SELECT count(*) FROM label_documents")
        assert labels == orders, f"{labels:.0f} label files are stored for {orders} orders"
        events = _number(connection, "SELECT count(*) FROM events") - SKUS
        out(f"orders {orders}, events per order {events / orders:.1f}, WAL per order {wal / orders:,.0f} bytes\n\n")
        _print_sizes(connection, orders, empty_bytes)
        _print_vacuum(connection)
        summary = ", ".join(f"{name} {count}" for name, count in peak_connections.items())
        out(f"\npeak connections per process: {summary}\n")


def _process_orders(dsn: str, connection: psycopg.Connection[tuple[Any, ...]], orders: int) -> Counter[str]:
    """Process the orders and return each role's peak connection count.

    Waits for all sessions to end, so that their statistics are flushed to the server.
    """
    with ExitStack() as stack:
        runtime = stack.enter_context(Runtime(load({"database_url": dsn}, environment=MASTER_KEY_ENV)[0]))
        _accept(runtime.storage.store(), orders)
        case = Case(name="", orders=orders, threads=16)
        gateway = stack.enter_context(_simulator(0))
        stack.enter_context(_worker(make_conninfo(dsn, application_name="worker"), gateway, case))
        processes = [stack.enter_context(_role(dsn, name)) for name in ROLES]
        runtime.messaging.wake_ups().send(("risk", _order_id(number)) for number in range(orders))
        peak_connections = Counter[str]()

        def is_done() -> bool:
            assert all(process.poll() is None for process in processes), "a process exited early"
            for name, count in connection.execute(CONNECTIONS, [["worker", *ROLES]]):
                peak_connections[name] = max(peak_connections[name], count)
            return connection.execute(CLOSED, [orders]).fetchone() == (True,)

        _wait_until(is_done, "all orders are closed and projected")
    _wait_until(lambda: not connection.execute(CONNECTIONS, [["worker", *ROLES]]).fetchall(), "all sessions have ended")
    return peak_connections


@contextmanager
def _role(dsn: str, name: str) -> Iterator[subprocess.Popen[bytes]]:
    """Start a role as a subprocess, with the role as its connections' `application_name`."""
    environment = {**os.environ, **MASTER_KEY_ENV, "DATABASE_URL": make_conninfo(dsn, application_name=name)}
    process = subprocess.Popen([sys.executable, "-m", "orderwright", name, "--log-level", "warning"], env=environment)
    try:
        yield process
    finally:
        process.terminate()
        process.wait(timeout=60)


def _print_sizes(connection: psycopg.Connection[tuple[Any, ...]], orders: int, empty_bytes: int) -> None:
    sizes = connection.execute(SIZES).fetchall()
    for table, index, size in sizes:
        if size > SIZE_THRESHOLD_BYTES:
            out(f"{'  ' + index if index else table:40}{size / orders:>10,.0f} bytes per order\n")
    total = (sum(size for _, _, size in sizes) - empty_bytes) / orders
    labels = sum(size for table, _, size in sizes if table == "label_documents") / orders
    out(f"{'all, without the empty database':40}{total:>10,.0f} bytes per order\n")
    out(f"{total / 1000:.1f} GB per million orders, including {labels / 1000:.1f} GB of label files\n\n")


def _print_vacuum(connection: psycopg.Connection[tuple[Any, ...]]) -> None:
    _print_runs(connection, "before autovacuum")
    for statement in VACUUM:
        connection.execute(statement.encode())
    connection.execute("SELECT pg_reload_conf()")
    started = time.monotonic()
    _wait_until(lambda: _runs(connection)[5] > 0, "autovacuum has run")
    _print_runs(connection, f"{time.monotonic() - started:.1f} s after enabling autovacuum")


def _print_runs(connection: psycopg.Connection[tuple[Any, ...]], when: str) -> None:
    inserted, updated, hot, deleted, dead, _, table, indexes = _runs(connection)
    out(
        f"step_runs {when}: {inserted} inserted, {updated} updated ({100 * hot / updated:.0f} % HOT),"
        f" {deleted} deleted, {dead} dead; table {table / 1024:,.0f} KiB, indexes {indexes / 1024:,.0f} KiB\n"
    )


def _runs(connection: psycopg.Connection[tuple[Any, ...]]) -> tuple[Any, ...]:
    row = connection.execute(RUNS).fetchone()
    assert row is not None
    return row


def _wait_until(condition: Callable[[], bool], description: str) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out after {TIMEOUT_S:.0f} s waiting until {description}"
        time.sleep(0.1)


def _number(connection: psycopg.Connection[tuple[Any, ...]], query: str) -> float:
    row = connection.execute(query.encode()).fetchone()
    assert row is not None
    return float(row[0])


if __name__ == "__main__":
    main()
