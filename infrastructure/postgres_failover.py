"""Connects to the current PostgreSQL primary, and rejects connections to a former primary after a failover.

A former primary may still accept writes. Those writes would be lost, because they never reach the new primary.

Connections default to `target_session_attrs=read-write`. Each one also asks the server whether it is writable, so the
check works through PgBouncer. Timelines are compared only among the servers in the process's database URLs, so a backup
that is restored on another server does not affect the process.

This protection is incomplete: a process learns about a failover only when it first connects to the new primary, for
example because a statement got no response. Until then, the process may still write to the former primary. To prevent
such writes, operators must either shut down the former primary or use synchronous replication. See
docs/operations/postgres-replicas.md#failover.
"""

import os
import re
import sys
import threading
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import compress
from typing import Any, Self, TypeVar

import psycopg
from psycopg import errors as pg
from psycopg import waiting
from psycopg.abc import PQGen
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.application.support.concurrency.close_on_fork import connect_unshared
from orderwright.application.support.concurrency.threads import OwnThread
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.infrastructure.postgres_connection_limit import open_within_limit
from orderwright.infrastructure.postgres_instrumentation import adapt_to_instrumentation
from orderwright.infrastructure.sockets.socket_deadline import watchdog
from orderwright.infrastructure.sqlalchemy_url import to_libpq

Connection = psycopg.Connection[Any]
T = TypeVar("T")

WRITABLE = "read-write"
CHECK_TIMEOUT_S = 3.0
PROMOTION_CHECK_INTERVAL_S = 1.0
# Unlike SELECT, SHOW works on a standby whose default isolation level is serializable.
_IS_READ_ONLY = {"read-write": "SHOW transaction_read_only", "primary": "SHOW in_hot_standby"}
# libpq reports "session is read-only" or "server is in hot standby mode".
_READ_ONLY_ERROR = re.compile("read-only|hot.standby", re.IGNORECASE)
_LOGIN_ERROR = re.compile("FATAL:  (?!the database system is)")
_TIMELINE_QUERY = """SELECT (SELECT system_identifier FROM pg_control_system()),
    ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint"""
_TIMELINE_ERRORS = (
    pg.InsufficientPrivilege,
    pg.UndefinedFunction,
    pg.FeatureNotSupported,
    pg.ObjectNotInPrerequisiteState,
)

Host = tuple[str, str]


class StalePrimary(psycopg.OperationalError):
    """The server is a former primary; another server has been promoted.

    A former primary that was paused or partitioned still accepts writes, which will be lost. Every promotion starts a
    new timeline, so each process remembers the newest timeline it has seen and rejects new and existing connections to
    older ones with `StalePrimary`. Timelines are tracked per group of hosts, because a clone has the same system
    identifier.
    """


class ReadOnly(psycopg.OperationalError):
    """None of the servers accepts writes."""


class NoResponse(psycopg.OperationalError):
    """The server accepted the connection, but did not answer a statement in time."""


class _KnownServers:
    """Timelines and host groups observed by this process. They only grow, so races are harmless."""

    def __init__(self) -> None:
        self._locks: dict[int, threading.Lock] = {}
        self.timelines: dict[tuple[int, Host], int] = {}
        self.groups: dict[Host, frozenset[Host]] = {}
        self.last_connected: dict[tuple[Host, ...], Host] = {}
        self.promotion_checks: dict[frozenset[Host], threading.Thread] = {}

    @property
    def lock(self) -> threading.Lock:
        """This process's lock. An inherited one may be held, or predate gevent's patches."""
        return self._locks.setdefault(os.getpid(), threading.Lock())

    def merge_hosts(self, hosts: Collection[Host]) -> frozenset[Host]:
        """Record that these hosts serve the same database, and return all hosts known to serve it."""
        with self.lock:
            group = frozenset(hosts).union(*(self.groups.get(host, ()) for host in hosts))
            self.groups |= dict.fromkeys(group, group)
            return group

    def newest(self, system: int, hosts: Collection[Host]) -> int:
        return max(self.timelines.get((system, host), 0) for host in hosts)

    def observe(self, system: int, timeline: int, hosts: Collection[Host]) -> bool:
        """Record a timeline. Return False if a newer one is known."""
        with self.lock:
            newest = max(timeline, self.newest(system, hosts))
            self.timelines |= dict.fromkeys(((system, host) for host in hosts), newest)
            return timeline == newest

    def start_promotion_check(self, hosts: frozenset[Host], dsn: str, current: Host) -> None:
        """Start a check unless one is running for these hosts.

        It runs in a thread, so that an unreachable replica does not delay the response to a slow statement.
        """
        with self.lock:
            running = self.promotion_checks.get(hosts)
            if running is None or not running.is_alive():
                check = OwnThread(target=_check_for_promotion, args=(dsn, current), name="promotion-check", daemon=True)
                self.promotion_checks[hosts] = check
                check.start()


_known_servers = _KnownServers()


class Primary(psycopg.Connection[Any]):
    """A connection that verifies by query that its server is writable, if the DSN requires that.

    A DSN may list several hosts. libpq picks the first writable one (`target_session_attrs=read-write` unless
    overridden), so processes follow a promoted replica automatically. libpq trusts the status reported at login, but
    PgBouncer replays the status from its own first login, so `connect` also queries the server. The last host that
    responded is tried first, to avoid waiting for an unresponsive one on every connection.

    A frozen or isolated primary leaves its connections open, and statement deadlines are much longer than a failover.
    While a statement gets no response, the connection therefore checks whether another listed host was promoted, and
    raises `StalePrimary` if so. As after any lost connection, the statement may or may not have been committed.
    """

    failover_dsn: str | None = None
    """The DSN of this connection, if it lists other hosts. Set by `register_connection`."""

    _must_poll = False

    @classmethod
    def connect(cls, conninfo: str = "", **options: Any) -> Self:  # noqa: ANN401 - psycopg's own
        cls._must_poll = _would_block_gevent()
        return open_within_limit(conninfo, lambda: connect_unshared(lambda: cls._connect_to_primary(conninfo, options)))

    @classmethod
    def _connect_to_primary(cls, conninfo: str, options: Mapping[str, Any]) -> Self:
        query = _IS_READ_ONLY.get(str(conninfo_to_dict(conninfo).get("target_session_attrs")))
        if query is None:
            return cls._open(conninfo, options)
        try:
            connection = cls._open(conninfo, options)
        except psycopg.OperationalError as error:
            if _READ_ONLY_ERROR.search(str(error)) is None:
                raise
        else:
            if connection._is_writable(query):  # noqa: SLF001 - of this class
                return connection
        return cls._try_each_host(conninfo, query, options)

    @classmethod
    def _open(cls, conninfo: str, options: Mapping[str, Any]) -> Self:
        connection = super().connect(conninfo, **options)
        adapt_to_instrumentation(connection)
        return connection

    def wait(self, gen: PQGen[T], interval: float = 0.1, *args: Any, **options: Any) -> T:  # noqa: ANN401 - psycopg's
        if self.failover_dsn is not None:
            gen = self._until_failover(gen, self.failover_dsn)
        if self._must_poll:
            return waiting.wait_poll(gen, self.pgconn.socket, interval, *args, **options)
        return super().wait(gen, interval, *args, **options)

    def _until_failover(self, operation: PQGen[T], dsn: str) -> PQGen[T]:
        """Delegate to a psycopg operation. psycopg resumes it ten times a second even if the socket is not ready."""
        check_at = time.monotonic() + PROMOTION_CHECK_INTERVAL_S
        try:
            state = next(operation)
            while True:
                ready = yield state
                if not ready and time.monotonic() >= check_at:
                    reject_stale_primary(self)
                    current = (self.info.host, str(self.info.port))
                    _known_servers.start_promotion_check(self.__dict__["hosts"], dsn, current)
                state = operation.send(ready)
        except StopIteration as finished:
            result: T = finished.value
            return result

    @classmethod
    def _try_each_host(cls, conninfo: str, query: str, options: Mapping[str, Any]) -> Self:
        """Connect to each host in turn and query it, ignoring the status reported at login."""
        failures = []
        for address in _single_host_dsns(conninfo):
            try:
                connection = cls._open(address, options)
                if connection._is_writable(query):  # noqa: SLF001 - of this class
                    return connection
            except psycopg.OperationalError as error:
                failures.append(error)
        if refusals := [error for error in failures if _LOGIN_ERROR.search(str(error))]:
            raise refusals[0]  # this may be the primary, and the others its standbys
        raise ReadOnly(
            "no PostgreSQL server in the database URL accepts writes: each is a standby, is unreachable or has "
            "default_transaction_read_only = on"
        )

    def _is_writable(self, query: str) -> bool:
        """Return whether the server accepts writes. Close the connection if it does not."""
        try:
            with with_timeout(self, CHECK_TIMEOUT_S):
                [(value,)] = self.execute(query.encode())
        except BaseException:
            self.close()
            raise
        is_read_only = value in {"on", b"on"}  # psycopg returns bytes if the client encoding is SQL_ASCII
        if is_read_only:
            self.close()
        return not is_read_only


@contextmanager
def with_timeout(connection: Connection, seconds: float) -> Iterator[None]:
    """Abort the connection and raise `NoResponse` if the block takes longer than `seconds`.

    Server-side and TCP timeouts are not enough: neither detects a frozen server whose kernel still responds.
    """
    with watchdog.limit(connection.fileno(), seconds) as limit:
        try:
            yield
        except psycopg.OperationalError as error:
            if limit.expired and error.sqlstate is None:  # libpq would blame the server for the closed connection
                raise NoResponse(f"a statement got no response within {seconds:g} s") from error
            raise


def build_dsn(dsn: str, defaults: Mapping[str, str], *, writable: bool = True) -> str:
    """Build the DSN for a new connection: re-read its file, put the last working host first and apply `defaults`."""
    session_attrs = {"target_session_attrs": WRITABLE} if writable else {}
    params = _parse_dsn(reload_secret(dsn, is_valid=lambda new: can_replace_dsn(dsn, new)))
    return make_conninfo("", **{**defaults, **session_attrs, **_prefer_last_host(params)})


def can_replace_dsn(old: str, new: str) -> bool:
    """Refuse a DSN that is malformed or has lost its database name, for which libpq would use a default."""
    try:
        return "dbname" in _parse_dsn(new) or "dbname" not in _parse_dsn(old)
    except psycopg.ProgrammingError:
        return False


def register_connection(connection: Connection, dsn: str) -> None:
    """Record a new connection's host and, if readable, its timeline. Raises `StalePrimary` for an old timeline."""
    timeline: tuple[int, int] | None = None
    with suppress(*_TIMELINE_ERRORS):
        timeline = connection.execute(_TIMELINE_QUERY).fetchone()
    connection.__dict__["timeline"] = timeline
    hosts = _hosts(_parse_dsn(dsn))
    connection.__dict__["hosts"] = group = _known_servers.merge_hosts(_with_default_port(hosts))
    if timeline is not None and not _known_servers.observe(*timeline, group):
        connection.close()
        raise StalePrimary(
            f"this PostgreSQL server (timeline {timeline[1]}) is no longer the primary: another server was promoted"
        )
    if len(hosts) > 1:
        _known_servers.last_connected[tuple(sorted(hosts))] = (connection.info.host, str(connection.info.port))
        if timeline is not None and isinstance(connection, Primary):
            connection.failover_dsn = dsn


def is_stale_primary(connection: Connection) -> bool:
    """Return whether another server has been promoted since this connection was opened."""
    timeline = connection.__dict__.get("timeline")
    return timeline is not None and _known_servers.newest(timeline[0], connection.__dict__["hosts"]) > timeline[1]


def link_dsns(first_dsn: str, second_dsn: str) -> None:
    """Record that two DSNs refer to the same database, for example with and without a connection pooler."""
    _known_servers.merge_hosts(
        [host for dsn in (first_dsn, second_dsn) for host in _with_default_port(_hosts(_parse_dsn(dsn)))]
    )


def reject_stale_primary(connection: Connection) -> None:
    """Close the connection and raise `StalePrimary` if its server is a former primary."""
    if is_stale_primary(connection):
        connection.close()
        raise StalePrimary("this PostgreSQL server is no longer the primary: another server was promoted")


def timeline_of(connection: Connection) -> tuple[int, int] | None:
    """Return the server's system identifier and timeline, or None if they could not be read."""
    timeline: tuple[int, int] | None = connection.__dict__.get("timeline")
    return timeline


def _would_block_gevent() -> bool:
    """Return whether gevent patched the process after psycopg had chosen a wait function, as with a preloaded app."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and monkey.is_module_patched("select") and waiting.wait is not waiting.wait_poll


def _check_for_promotion(dsn: str, current: Host) -> None:
    """Record the timeline of a writable host other than `current`, if there is one."""
    defaults = {"connect_timeout": str(round(CHECK_TIMEOUT_S)), "application_name": "orderwright failover check"}
    with suppress(psycopg.Error):
        others = make_conninfo("", **_without_host(_parse_dsn(build_dsn(dsn, defaults)), current))
        connection = Primary._try_each_host(others, _IS_READ_ONLY[WRITABLE], {"autocommit": True})  # noqa: SLF001
        with connection, with_timeout(connection, CHECK_TIMEOUT_S):
            register_connection(connection, dsn)
    time.sleep(PROMOTION_CHECK_INTERVAL_S)  # delays the next check, which would otherwise overload a busy replica


def _without_host(params: dict[str, str], host: Host) -> dict[str, str]:
    keep = [other != host for other in _with_default_port(_hosts(params))]
    lists = {name: params[name].split(",") for name in ("host", "hostaddr", "port") if "," in params.get(name, "")}
    return params | {name: ",".join(compress(values, keep)) for name, values in lists.items() if any(keep)}


def _parse_dsn(dsn: str) -> dict[str, str]:
    return {name: str(value) for name, value in conninfo_to_dict(to_libpq(dsn)).items()}


def _with_default_port(hosts: Collection[Host]) -> list[Host]:
    return [(host, port or "5432") for host, port in hosts]


def _single_host_dsns(conninfo: str) -> Iterator[str]:
    """Yield one DSN per host, with `target_session_attrs=any`."""
    params = {**_parse_dsn(conninfo), "target_session_attrs": "any"}
    if "hostaddr" in params:
        yield make_conninfo("", **params)
        return
    for host, port in _hosts(params):
        yield make_conninfo("", **params | ({"host": host} if host else {}) | ({"port": port} if port else {}))


def _hosts(params: dict[str, str]) -> list[Host]:
    hosts = params.get("host", "").split(",")
    ports = params.get("port", "").split(",")
    return list(zip(hosts, ports * len(hosts) if len(ports) == 1 else ports, strict=False))


def _prefer_last_host(params: dict[str, str]) -> dict[str, str]:
    hosts = _hosts(params)
    first = _known_servers.last_connected.get(tuple(sorted(hosts)))
    if len(hosts) < 2 or first not in hosts or "hostaddr" in params:
        return params
    hosts.sort(key=lambda host: host != first)
    return {**params, "host": ",".join(host for host, _ in hosts), "port": ",".join(port for _, port in hosts)}
