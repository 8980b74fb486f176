"""Opens the database connections that are used to update, rebuild and verify read models."""

import gc
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

import orjson
import psycopg
from psycopg.types.json import set_json_dumps, set_json_loads

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres import database
from orderwright.infrastructure.postgres.database import Connection

IDLE_TIMEOUT = "60s"


def connect(dsn: str, *, application: str, **session: str) -> Connection:
    """Open an autocommit connection with timeouts and fast JSON serialization."""
    connection = database.connect(dsn, application=application, writable=True, client_min_messages="warning", **session)
    set_json_dumps(orjson.dumps, connection)
    set_json_loads(orjson.loads, connection)
    return connection


def connect_dedicated(dsn: str, *, application: str) -> Connection:
    """Open a dedicated session for long-running work. Raises `Misconfigured` behind a pooler.

    If the process freezes, the server ends its session and releases its locks. The process then cannot write any more,
    so it needs no fencing token.
    """
    connection = connect(dsn, application=application, statement_timeout="10min", idle_session_timeout=IDLE_TIMEOUT)
    if database.is_pooled(connection):
        connection.close()
        raise Misconfigured(
            "the database is behind a connection pooler: this command needs a dedicated session; set "
            "`direct_url` to a URL that bypasses the pooler"
        )
    return connection


@contextmanager
def replay_session(dsn: str) -> Iterator[Connection]:
    """Open a dedicated session, and release its locks on exit. Closing alone would release them slightly later."""
    with closing(connect_dedicated(dsn, application="orderwright replay")) as connection:
        try:
            yield connection
        finally:
            with suppress(psycopg.Error):
                connection.execute("SELECT pg_advisory_unlock_all()")


@contextmanager
def garbage_collector_paused() -> Iterator[None]:
    """Pause garbage collection.

    A page has thousands of acyclic objects, and scanning them costs a third of the time.
    """
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()
