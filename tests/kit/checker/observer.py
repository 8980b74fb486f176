"""Observer process: polls the database during a test run and records changes for the invariant checker.

    python -m tests.kit.checker.observer --dsn DSN --out watch.jsonl

The observer runs until SIGTERM and survives database outages. Each output line is one sample: the database time, the
changed and deleted rows of the small tables, the head position, the checkpoints, the server's start time, and the
number of events since the previous checkpoint.

Samples show what the final state cannot: lease ownership over time, checkpoints that decreased, and events that a
reader skipped.
"""

import argparse
import json
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from threading import Event, Thread
from typing import Any

import psycopg

Row = dict[str, Any]

PRIMARY_KEYS = {
    "step_runs": ("order_id", "step", "part", "ordinal"),
    "holders": ("id",),
    "leases": ("name",),
    "breakers": ("dependency",),
}
_SAMPLE = """
SELECT to_json(clock_timestamp())#>>'{}', coalesce((SELECT max(position) FROM events), 0),
    (SELECT coalesce(jsonb_object_agg(name, jsonb_build_object('position', position, 'rebuilds', rebuilds)), '{}')
     FROM checkpoints WHERE position IS NOT NULL),
    (SELECT count(*) FROM step_runs
     WHERE state = 'running' OR (state = 'ready' AND due_at <= clock_timestamp() AND parked_on IS NULL)),
    (SELECT to_json(backend_start)#>>'{}' FROM pg_stat_activity WHERE backend_type = 'checkpointer')
"""
_BETWEEN = "SELECT count(*) FROM events WHERE position > %s AND position <= %s"
_LOCKS = """
SELECT a.pid, a.application_name, l.classid::bigint, l.objid::bigint, l.objsubid, l.mode
FROM pg_locks l JOIN pg_stat_activity a USING (pid)
WHERE l.locktype = 'advisory' AND l.granted AND a.state = 'idle' AND a.datname = current_database()
  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND clock_timestamp() - a.state_change > interval '0.3 s'
"""
LOCKS_EVERY_S = 0.5


class Observer:
    """Samples database changes, reconnecting after an error."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn
        self._connection: psycopg.Connection[tuple[Any, ...]] | None = None
        self._previous_rows: dict[str, dict[str, Row]] = {}
        self._table_exists: dict[str, bool] = {}
        self._checkpoint: int | None = None
        self._locks_at = 0.0

    def poll(self) -> Row | None:
        """Return a sample, or None if the database is unavailable."""
        try:
            return self._sample(self._connected())
        except psycopg.Error:
            self.close()
            return None

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
        self._connection = None

    def _connected(self) -> psycopg.Connection[tuple[Any, ...]]:
        if self._connection is None:
            options = "-c timezone=UTC -c statement_timeout=10000"
            self._connection = psycopg.connect(
                self._dsn, autocommit=True, connect_timeout=3, options=options, application_name="checker"
            )
            self._connection.read_only = True
            self._table_exists = {}
        return self._connection

    def _sample(self, connection: psycopg.Connection[tuple[Any, ...]]) -> Row:
        with connection.transaction():
            connection.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            row = connection.execute(_SAMPLE).fetchone()
            assert row is not None
            at, head, checkpoints, busy, up_since = row
            line: Row = {"at": at, "head": head, "checkpoints": checkpoints, "busy": busy, "up_since": up_since}
            line |= self._changes(connection)
            line |= self._count_new_events(connection, checkpoints)
        if time.monotonic() - self._locks_at > LOCKS_EVERY_S:
            self._locks_at = time.monotonic()
            line |= self._idle_locks(connection)
        return line

    def _changes(self, connection: psycopg.Connection[tuple[Any, ...]]) -> Row:
        changes: Row = {}
        for table, keys in PRIMARY_KEYS.items():
            if not self._exists(connection, table):
                continue
            rows = (row for (row,) in connection.execute(f"SELECT to_jsonb(t) FROM {table} t".encode()))
            now = {"/".join(str(row[key]) for key in keys): row for row in rows}
            before = self._previous_rows.get(table, {})
            if changed := {key: row for key, row in now.items() if before.get(key) != row}:
                changes[table] = changed
            if deleted := sorted(before.keys() - now.keys()):
                changes[f"{table} gone"] = deleted
            self._previous_rows[table] = now
        return changes

    def _count_new_events(self, connection: psycopg.Connection[tuple[Any, ...]], checkpoints: Row) -> Row:
        """Count the events between the previously sampled checkpoint and the current one."""
        checkpoint = max((row["position"] for row in checkpoints.values()), default=0)
        before, self._checkpoint = self._checkpoint, max(checkpoint, self._checkpoint or 0)
        if before is None or checkpoint <= before:
            return {}
        count: Any = connection.execute(_BETWEEN, [before, checkpoint]).fetchone()
        return {"given": {"after": before, "up_to": checkpoint, "events": count[0]}}

    @staticmethod
    def _idle_locks(connection: psycopg.Connection[tuple[Any, ...]]) -> Row:
        names = ("pid", "application", "class", "object", "kind", "mode")
        rows = [dict(zip(names, row, strict=True)) for row in connection.execute(_LOCKS)]
        return {"idle_locks": rows} if rows else {}

    def _exists(self, connection: psycopg.Connection[tuple[Any, ...]], table: str) -> bool:
        if table not in self._table_exists:
            self._table_exists[table] = connection.execute(
                "SELECT to_regclass(%s) IS NOT NULL", [table]
            ).fetchone() == (True,)
        return self._table_exists[table]


def watch(poll: Callable[[], Row | None], emit: Callable[[Row], object], stop: Event, interval_s: float) -> None:
    """Poll until stopped, then take one final sample. A slow poll lengthens the interval."""
    last = False
    while not last:
        last, began = stop.is_set(), time.monotonic()
        if last:
            time.sleep(LOCKS_EVERY_S)
        sample = poll()
        if sample is not None:
            emit(sample)
        stop.wait(max(interval_s, 4 * (time.monotonic() - began)))


def main() -> int:
    parser = argparse.ArgumentParser(prog="watch", description="Record database changes during a test run.")
    parser.add_argument("--dsn", required=True)
    parser.add_argument("--out", type=Path, required=True)
    parser.add_argument("--every", type=float, default=0.05, help="seconds between samples")
    options = parser.parse_args()
    stop = Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        # The interrupted thread may hold the event's lock, so setting it in the handler could deadlock.
        signal.signal(number, lambda *_: Thread(target=stop.set).start())
    observer = Observer(options.dsn)
    with options.out.open("a", encoding="utf-8", buffering=1) as out:
        watch(observer.poll, lambda line: out.write(json.dumps(line) + "\n"), stop, options.every)
    observer.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
