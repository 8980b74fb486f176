"""The settings that change while the program runs, in Postgres: `application.ports.settings_store.SettingsStore` on a row a version.

A change is one INSERT of the next version. Two at once meet on the primary key, and the second does nothing; whether that was because
somebody was faster or because it is a repetition of a change whose answer was lost, the request's own row tells.

Whoever waits is notified; a notification that was lost is made up for by the next wait, which begins with a look. Behind a pooler, which
swallows them all, he looks twice a second. Each call has a connection to itself for as long as it lasts: they are few, and a wait must hold up nobody.
"""

import json
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg.pq import TransactionStatus

from orderwright.application.ports.settings_store import Change, Revision, StaleVersion, Value, document
from orderwright.application.support.waker import Waker
from orderwright.domain.errors import StoreUnavailable
from orderwright.infrastructure.postgres.append_notifier import await_word
from orderwright.infrastructure.postgres.database import Connection, connect, is_pooled, translated, watched
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.primary import is_passed_over

LOOK_S = 0.5
PORT = "5432"
_CALL_S = 5.0
_NAME = "orderwright settings"
_SQL = load("settings")


class PostgresSettings:
    """`dsn` leads past a pooler where there is a way. Connects when it is first used."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn
        self._lock = threading.Lock()
        self._idle: list[Connection] = []
        self._closed = False
        self._sleepers: set[Waker] = set()

    def read(self) -> Revision:
        """See `application.ports.settings_store.SettingsStore.read`."""
        with self._connection() as connection:
            return _newest(connection)

    def change(self, expected: int, values: Mapping[str, Value], *, who: str, why: str, request: str) -> Revision:
        """See `application.ports.settings_store.SettingsStore.change`."""
        text = document(values, who=who, why=why, request=request)
        arguments = {"expected": expected, "document": text, "who": who, "why": why, "request": request}
        with self._connection() as connection, watched(connection, _CALL_S):
            if (row := connection.execute(_SQL["change"], arguments).fetchone()) is not None:
                return Revision(version=row[0], values=json.loads(text))
            if (row := connection.execute(_SQL["by_request"], arguments).fetchone()) is not None:
                return _revision(row)
            raise StaleVersion(expected, _newest(connection).version)

    def history(self, *, limit: int = 50, before: int | None = None) -> Sequence[Change]:
        """See `application.ports.settings_store.SettingsStore.history`."""
        with self._connection() as connection, watched(connection, _CALL_S):
            rows = connection.execute(_SQL["history"], {"limit": limit, "before": before}).fetchall()
        return [
            Change(version=version, values=json.loads(text), who=who, why=why, at=at)
            for version, text, who, why, at in rows
        ]

    def wait(self, after: int, timeout_s: float) -> Revision | None:
        """See `application.ports.settings_store.SettingsStore.wait`."""
        until = time.monotonic() + timeout_s
        with self._connection() as connection, self._sleeper() as waker:
            self._say(connection, after)
            newest = _newest(connection)
            while newest.version <= after and not self._closed and (left := until - time.monotonic()) > 0:
                if _hears(connection, waker, left):
                    newest = _newest(connection)
        return newest if newest.version > after else None

    def followers(self) -> Mapping[int, int]:
        """How many processes wait for what comes after which version; those behind a pooler are not seen."""
        with self._connection() as connection, watched(connection, _CALL_S):
            return dict(connection.execute(_SQL["followers"]).fetchall())

    def close(self) -> None:
        """See `application.ports.settings_store.SettingsStore.close`."""
        with self._lock:
            self._closed = True
            for waker in self._sleepers:
                waker.wake()
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def _say(self, connection: Connection, version: int) -> None:
        """Whoever looks at the server's sessions sees which version this process knows."""
        name = f"{_NAME}@{version}"
        if connection.__dict__.get("name") != name and not is_pooled(connection):
            with watched(connection, _CALL_S):
                connection.execute(_SQL["say"], {"name": name})
            connection.__dict__["name"] = name

    @contextmanager
    def _sleeper(self) -> Iterator[Waker]:
        """Wakes whoever sleeps when the store is closed."""
        with closing(Waker()) as waker:
            with self._lock:
                self._sleepers.add(waker)
            try:
                yield waker
            finally:
                with self._lock:
                    self._sleepers.discard(waker)

    @contextmanager
    def _connection(self) -> Iterator[Connection]:
        """One for this call alone. After an error its state is unknown, so it is not used again."""
        connection = self._take()
        try:
            with translated():
                yield connection
        except psycopg.ProgrammingError as error:  # such as a right that this role lacks
            raise StoreUnavailable(f"the settings cannot be read ({type(error).__name__})") from error
        except StoreUnavailable:
            connection.close()
            raise
        finally:
            self._put_back(connection)

    def _take(self) -> Connection:
        with self._lock:
            if self._closed:
                raise StoreUnavailable("the settings store is closed")
            while self._idle:
                connection = self._idle.pop()
                if not is_passed_over(connection):
                    return connection
                connection.close()
        connection = connect(self._dsn, application=_NAME)
        if not is_pooled(connection):
            with translated(), watched(connection, _CALL_S):
                connection.execute(_SQL["listen"])
        return connection

    def _put_back(self, connection: Connection) -> None:
        with self._lock:
            if not self._closed and connection.info.transaction_status is TransactionStatus.IDLE:
                self._idle.append(connection)
                return
        connection.close()


def place(dsn: str) -> str:
    """Which database a DSN leads to: neither who logs in, nor how, nor in which order its servers are named, makes it another."""
    parts = {name: str(value) for name, value in conninfo_to_dict(dsn).items()}
    names, addresses = (parts.get(name, "").split(",") for name in ("host", "hostaddr"))
    ports = parts.get("port", "").split(",")
    count = max(len(names), len(addresses))
    servers = zip(*(_each(some, count) for some in (names, addresses, ports)), strict=True)
    told = sorted(f"{name or address}:{port or PORT}" for name, address, port in servers)
    return f"{','.join(told)}/{parts.get('dbname') or parts.get('user', '')}"


def _each(some: Sequence[str], count: int) -> Sequence[str]:
    """One for each server; a single one is for all."""
    return some if len(some) == count else [some[0]] * count


def _hears(connection: Connection, waker: Waker, seconds: float) -> bool:
    """Whether there may be a change, as soon as there is one."""
    if not is_pooled(connection):
        return await_word(connection, waker, seconds)
    waker.sleep(min(LOOK_S, seconds))
    return True


def _newest(connection: Connection) -> Revision:
    with watched(connection, _CALL_S):
        row = connection.execute(_SQL["newest"]).fetchone()
    return _revision(row) if row else Revision()


def _revision(row: Sequence[Any]) -> Revision:
    return Revision(version=row[0], values=json.loads(row[1]))
