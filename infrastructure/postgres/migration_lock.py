"""Provides the PostgreSQL advisory lock that lets only one process apply schema migrations at a time.

The process uses one connection both to hold the lock and to run the migrations. If that connection breaks, the process
loses the lock and the migrations stop too. The connection must go directly to PostgreSQL, because the lock does not
work through a transaction-mode connection pooler.
"""

import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

import psycopg
import structlog

from orderwright.domain.errors import Misconfigured, StoreUnavailable, Transient
from orderwright.infrastructure.postgres.database import validate_dsn
from orderwright.infrastructure.postgres_failover import Primary, build_dsn, register_connection, session_pid

log = structlog.get_logger()

Connection = psycopg.Connection[Any]

LOCK_KEY = 0x6F77_6D69_6772  # "owmigr"
IDLE_TIMEOUT = "60s"
MIN_SERVER_VERSION = 140_000
LOCK_HOLDER_QUERY = """
    SELECT concat_ws(', ', activity.application_name, 'server process ' || activity.pid,
                     'since ' || to_char(activity.backend_start, 'YYYY-MM-DD HH24:MI:SSOF'))
    FROM pg_locks AS lock
    JOIN pg_stat_activity AS activity USING (pid)
    WHERE lock.locktype = 'advisory' AND lock.granted AND lock.objsubid = 1
      AND lock.database = (SELECT oid FROM pg_database WHERE datname = current_database())
      AND (lock.classid::bigint << 32) | lock.objid::bigint = %s"""
OLDEST_TRANSACTION_QUERY = """
    SELECT format('the oldest transaction is that of %%s (server process %%s), open for %%s s',
                  coalesce(nullif(activity.application_name, ''), activity.usename, 'a client'), activity.pid,
                  round(extract(epoch FROM clock_timestamp() - activity.xact_start)))
    FROM pg_stat_activity AS activity
    WHERE activity.xact_start IS NOT NULL AND activity.pid <> pg_backend_pid()
      AND activity.datname = current_database()
    ORDER BY activity.xact_start
    LIMIT 1"""


class MigrationsBusy(Transient):
    """Another session holds a lock that the migration needs. Retry later."""


@contextmanager
def connect(dsn: str) -> Iterator[Connection]:
    """Open a direct connection with timeouts and an application name that identifies this process."""
    with _open(dsn) as connection:
        if connection.info.server_version < MIN_SERVER_VERSION:
            raise Misconfigured(
                f"The server is PostgreSQL {connection.info.server_version // 10_000}: Orderwright needs 14 or newer."
            )
        try:
            yield connection
        except psycopg.OperationalError as error:
            raise StoreUnavailable(f"the database connection was lost ({type(error).__name__})") from error


def _open(dsn: str) -> Connection:
    try:
        name = f"orderwright migrate on {socket.gethostname()} pid {os.getpid()}"
        defaults = {"connect_timeout": "3", "tcp_user_timeout": "5000", "application_name": name}
        connection = Primary.connect(build_dsn(validate_dsn(dsn), defaults), autocommit=True, prepare_threshold=None)
        register_connection(connection, dsn)
        return connection
    except psycopg.OperationalError as error:
        raise StoreUnavailable(f"the database does not answer: {error}") from error


@contextmanager
def migration_lock(connection: Connection, *, timeout_s: float) -> Iterator[None]:
    """Hold the migration lock. Polls for it, because a blocked statement would stall CREATE INDEX CONCURRENTLY."""
    if connection.execute("SELECT pg_backend_pid()").fetchone() != (session_pid(connection),):
        raise Misconfigured(
            "The database is behind a connection pooler: migrations need a dedicated session. Set direct_url "
            "to a URL that bypasses the pooler. If your URL already gives each connection its own session, as "
            "Neon's direct endpoint does, skip this check by adding "
            "options=-corderwright.dedicated_session%3Don to the URL."
        )
    for setting in ("idle_session_timeout", "idle_in_transaction_session_timeout"):
        connection.execute("SELECT set_config(%s, %s, false)", [setting, IDLE_TIMEOUT])
    deadline = time.monotonic() + timeout_s
    while connection.execute("SELECT pg_try_advisory_lock(%s)", [LOCK_KEY]).fetchone() != (True,):
        if time.monotonic() > deadline:
            raise MigrationsBusy(f"another migration has been running for {timeout_s:.0f} s: {lock_holder(connection)}")
        time.sleep(0.1)
    try:
        yield
    finally:
        with suppress(psycopg.Error):  # the server releases the lock if the session was lost
            if connection.execute("SELECT pg_advisory_unlock(%s)", [LOCK_KEY]).fetchone() != (True,):
                log.error("the migration lock was lost before it was released")


def lock_holder(connection: Connection) -> str:
    row = connection.execute(LOCK_HOLDER_QUERY, [LOCK_KEY]).fetchone()
    return "it has just ended" if row is None else str(row[0])


def oldest_transaction(connection: Connection) -> str:
    row = connection.execute(OLDEST_TRANSACTION_QUERY, []).fetchone()
    return "no blocking transaction was found" if row is None else str(row[0])
