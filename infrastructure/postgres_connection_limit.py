"""Counts a process's connections to one database, and delays a new one that would exceed `database_connections`.

`postgres/shared_pools.py` has the design note.
"""

import os
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any, TypeVar
from weakref import WeakSet

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg_pool import PoolTimeout

from orderwright.application.support.diagnostics.logger import get_logger

C = TypeVar("C", bound=psycopg.Connection[Any])
log = get_logger()

DEFAULT_PORT = "5432"
WAIT_S = 5.0
_POLL_INTERVAL_S = 0.01

limits: dict[tuple[int, str], "ConnectionLimit"] = {}
"""The limits in force, by `limit_key`."""


class ConnectionLimit:
    """Thread-safe. It polls the connections' state, because psycopg's pool drops a broken one without closing it."""

    def __init__(self, maximum: int) -> None:
        self.maximum = maximum
        self._lock = threading.Lock()
        self._connections = WeakSet[psycopg.Connection[Any]]()
        self._opening = 0

    def open(self, connect: Callable[[], C]) -> C:
        """Call `connect` once the process is below the limit. Raises `PoolTimeout` after `WAIT_S`."""
        deadline = time.monotonic() + WAIT_S
        while not self._try_reserve():
            if time.monotonic() > deadline:
                reason = f"this process uses all {self.maximum} connections that database_connections allows"
                log.warning("cannot open a database connection", reason=reason, throttle=True)
                raise PoolTimeout(reason)
            time.sleep(_POLL_INTERVAL_S)
        try:
            connection = connect()
            with self._lock:
                self._connections.add(connection)
            return connection
        finally:
            with self._lock:
                self._opening -= 1

    def _try_reserve(self) -> bool:
        with self._lock:
            in_use = self._opening + sum(not connection.closed for connection in self._connections)
            if in_use >= self.maximum:
                return False
            self._opening += 1
            return True


def open_within_limit(dsn: str, connect: Callable[[], C]) -> C:
    """Call `connect` under the limit of the DSN's database, if it has one."""
    limit = limits.get(limit_key(dsn)) if limits else None
    return limit.open(connect) if limit else connect()


def limit_key(dsn: str) -> tuple[int, str]:
    """Identify the process and the database. A forked child does not inherit its parent's count."""
    return os.getpid(), database_identity(dsn)


def database_identity(dsn: str) -> str:
    """Return a canonical name for a DSN's database, independent of credentials, options and host order."""
    parts = {name: str(value) for name, value in conninfo_to_dict(dsn).items()}
    names, addresses = (parts.get(name, "").split(",") for name in ("host", "hostaddr"))
    ports = parts.get("port", "").split(",")
    count = max(len(names), len(addresses))
    servers = zip(*(_per_host(values, count) for values in (names, addresses, ports)), strict=True)
    endpoints = sorted(f"{name or address}:{port or DEFAULT_PORT}" for name, address, port in servers)
    return f"{','.join(endpoints)}/{parts.get('dbname') or parts.get('user', '')}"


def _per_host(values: Sequence[str], count: int) -> Sequence[str]:
    """Return one value per host, repeating a single value for all hosts."""
    return values if len(values) == count else [values[0]] * count
