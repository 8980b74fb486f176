"""Which of several servers may be written to, and how a server is known that has been passed over.

A DSN may name several hosts. libpq takes the first that takes writes (`target_session_attrs=read-write`, unless the DSN says otherwise),
so a fleet follows a promoted replica by itself. It believes what it is told at the login, and a pooler (pgbouncer) tells what it heard at
its own first login, whatever has become of that server: so `connect` asks the server itself.

That leaves the former primary, which was only frozen or cut off and knows of nothing: it takes writes, and they will be thrown away. Every
promotion begins a new timeline, so we remember the newest that was seen behind the hosts of a DSN. A clone has the system's identifier as
well, and timelines of its own; it lives elsewhere.

    a connection to an older timeline is refused (`StalePrimary`), and one that was open before is not used any more (`is_passed_over`)
    the host that answered last is asked first, so a silent one before it in the DSN does not cost every connection its time-out

It protects whoever has met the new primary once. Who meets the old one only cannot know: that takes an old primary that is switched off for
certain, or synchronous replication, without which it cannot finish a commit. See docs/operations/postgres.md.
"""

import re
import threading
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any, Self

import psycopg
from psycopg import errors as pg
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from orderwright.application.support.deadline import watchdog
from orderwright.application.support.secret_files import current

Connection = psycopg.Connection[Any]

WRITABLE = "read-write"
ASK_S = 3.0
_IS_READ_ONLY = {
    "read-write": "SELECT current_setting('transaction_read_only') = 'on'",
    "primary": "SELECT pg_is_in_recovery()",
}
_REFUSED = re.compile(
    "read-only|hot.standby", re.IGNORECASE
)  # libpq: "session is read-only", "server is in hot standby mode"
_HISTORY = """SELECT (SELECT system_identifier FROM pg_control_system()),
    ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint"""
_UNTOLD = (pg.InsufficientPrivilege, pg.UndefinedFunction, pg.FeatureNotSupported, pg.ObjectNotInPrerequisiteState)

Host = tuple[str, str]


class StalePrimary(psycopg.OperationalError):
    """The server was the primary once; another has been promoted since."""


class ReadOnly(psycopg.OperationalError):
    """None of the servers takes writes."""


class _Memory:
    """What this process has seen. Only ever grows, so a race can lose nothing that matters."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.timelines: dict[tuple[int, Host], int] = {}
        self.others: dict[Host, frozenset[Host]] = {}
        self.answered: dict[tuple[Host, ...], Host] = {}

    def unite(self, hosts: Collection[Host]) -> frozenset[Host]:
        """All hosts that lead to the same database as these, as far as we know."""
        with self.lock:
            united = frozenset(hosts).union(*(self.others.get(host, ()) for host in hosts))
            self.others |= dict.fromkeys(united, united)
            return united

    def newest(self, system: int, hosts: Collection[Host]) -> int:
        return max(self.timelines.get((system, host), 0) for host in hosts)

    def observe(self, system: int, timeline: int, hosts: Collection[Host]) -> bool:
        """False if the timeline is an old one."""
        with self.lock:
            newest = max(timeline, self.newest(system, hosts))
            self.timelines |= dict.fromkeys(((system, host) for host in hosts), newest)
            return timeline == newest


_memory = _Memory()


class Primary(psycopg.Connection[Any]):
    """A connection to the first server that takes writes, if the address asks for one; by its own word, not by that of a pooler."""

    @classmethod
    def connect(cls, conninfo: str = "", **options: Any) -> Self:  # noqa: ANN401 - psycopg's own
        question = _IS_READ_ONLY.get(str(conninfo_to_dict(conninfo).get("target_session_attrs")))
        if question is None:
            return super().connect(conninfo, **options)
        try:
            connection = super().connect(conninfo, **options)
        except psycopg.OperationalError as error:
            if _REFUSED.search(str(error)) is None:
                raise
        else:
            if connection._takes_writes(question):  # noqa: SLF001 - of this class
                return connection
        return cls._ask_each(conninfo, question, options)

    @classmethod
    def _ask_each(cls, conninfo: str, question: str, options: Mapping[str, Any]) -> Self:
        """Whatever was said at the login."""
        for address in _one_by_one(conninfo):
            with suppress(psycopg.OperationalError):
                connection = super().connect(address, **options)
                if connection._takes_writes(question):  # noqa: SLF001 - of this class
                    return connection
        raise ReadOnly("no server takes writes")

    def _takes_writes(self, question: str) -> bool:
        """If not, the connection is closed."""
        try:
            with watchdog.limit(self.fileno(), ASK_S):
                [(is_read_only,)] = self.execute(question.encode())
        except BaseException:
            self.close()
            raise
        if is_read_only:
            self.close()
        return not is_read_only


def address(dsn: str, defaults: Mapping[str, str], *, writable: bool = True) -> str:
    """The DSN to connect with now: from its file if it has one, the host that answered last first, `defaults` where it says nothing."""
    asked = {"target_session_attrs": WRITABLE} if writable else {}
    given = _given(current(dsn))
    return make_conninfo("", **{**defaults, **asked, **_ordered(given)})


def greet(connection: Connection, dsn: str) -> None:
    """Remember who answered. Raises `StalePrimary` if somebody else has been promoted since; says nothing where the server tells nothing."""
    history: tuple[int, int] | None = None
    with suppress(*_UNTOLD):
        history = connection.execute(_HISTORY).fetchone()
    connection.__dict__["history"] = history
    hosts = _hosts(_given(dsn))
    connection.__dict__["places"] = places = _memory.unite(_places(hosts))
    if history is not None and not _memory.observe(*history, places):
        connection.close()
        raise StalePrimary(f"timeline {history[1]} is over: another server was promoted")
    if len(hosts) > 1:
        _memory.answered[tuple(sorted(hosts))] = (connection.info.host, str(connection.info.port))


def is_passed_over(connection: Connection) -> bool:
    """Another server was promoted since this connection was made."""
    history = connection.__dict__.get("history")
    return history is not None and _memory.newest(history[0], connection.__dict__["places"]) > history[1]


def unite(one: str, other: str) -> None:
    """Both DSNs lead to the same database, one of them perhaps past a pooler."""
    _memory.unite([place for dsn in (one, other) for place in _places(_hosts(_given(dsn)))])


def refuse_passed_over(connection: Connection) -> None:
    """Close a connection that leads to a former primary. Raises `StalePrimary` if it was one."""
    if is_passed_over(connection):
        connection.close()
        raise StalePrimary("another server was promoted")


def history_of(connection: Connection) -> tuple[int, int] | None:
    """System and timeline that the connection leads to; None if the server did not tell."""
    found: tuple[int, int] | None = connection.__dict__.get("history")
    return found


def _given(dsn: str) -> dict[str, str]:
    return {name: str(value) for name, value in conninfo_to_dict(dsn).items()}


def _places(hosts: Collection[Host]) -> list[Host]:
    return [(host, port or "5432") for host, port in hosts]


def _one_by_one(conninfo: str) -> Iterator[str]:
    """The address of each host, to be connected to whatever it is."""
    given = {**_given(conninfo), "target_session_attrs": "any"}
    if "hostaddr" in given:
        yield make_conninfo("", **given)
        return
    for host, port in _hosts(given):
        yield make_conninfo("", **given | ({"host": host} if host else {}) | ({"port": port} if port else {}))


def _hosts(given: dict[str, str]) -> list[Host]:
    hosts = given.get("host", "").split(",")
    ports = given.get("port", "").split(",")
    return list(zip(hosts, ports * len(hosts) if len(ports) == 1 else ports, strict=False))


def _ordered(given: dict[str, str]) -> dict[str, str]:
    hosts = _hosts(given)
    first = _memory.answered.get(tuple(sorted(hosts)))
    if len(hosts) < 2 or first not in hosts or "hostaddr" in given:
        return given
    hosts.sort(key=lambda host: host != first)
    return {**given, "host": ",".join(host for host, _ in hosts), "port": ",".join(port for _, port in hosts)}
