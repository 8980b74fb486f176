"""Interrupts autovacuum on tables that a schema change must lock.

PostgreSQL cancels an autovacuum once it has blocked a lock request for `deadlock_timeout`, unless it prevents a
transaction ID wraparound. Our schema changes give up sooner, because queries queue behind their lock requests.

This module waits with a weaker lock, which blocks no reader or writer. It locks one table per transaction, so it holds
nothing while it waits and cannot deadlock another session. Autovacuum returns to the table in its next round.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

import psycopg
from psycopg import errors, sql

_MAX_INTERRUPTIONS = 10
# Every login can see that a session has no role, but not that its type is "autovacuum worker".
_VACUUMED_TABLES = """
    SELECT relation::regclass::text FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE datname = current_database() AND usesysid IS NULL AND mode = 'ShareUpdateExclusiveLock'
      AND relation IN (SELECT to_regclass(name) FROM unnest(%s::text[]) AS name)"""
_SET_TIMEOUT = """
    SELECT set_config('lock_timeout', least(setting::bigint + 2000, 60000)::text, true)
    FROM pg_settings WHERE name = 'deadlock_timeout'"""


def interrupt_autovacuum(connection: psycopg.Connection[Any], tables: Sequence[str]) -> None:
    """Try to interrupt autovacuum on the tables, whose names are in SQL syntax. Call this outside a transaction."""
    # If an autovacuum does not yield, the caller's next attempt reports it.
    with suppress(errors.LockNotAvailable, errors.UndefinedTable):
        for _ in range(_MAX_INTERRUPTIONS):  # an interrupted worker may continue with another of the tables
            row = connection.execute(_VACUUMED_TABLES, [list(tables)]).fetchone()
            if row is None:
                return
            with connection.transaction():
                connection.execute(_SET_TIMEOUT)
                connection.execute(sql.SQL("LOCK TABLE ONLY {} IN SHARE UPDATE EXCLUSIVE MODE").format(sql.SQL(row[0])))
