"""Broker connection settings and their validation."""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal
from urllib.parse import unquote, urlsplit

from psycopg import ProgrammingError
from psycopg.conninfo import conninfo_to_dict

from orderwright.application.pipeline.ports.messaging import MAX_BODY_BYTES, QUEUE_NAME
from orderwright.application.support.files.secret_files import reload_secret
from orderwright.application.support.loopback import is_loopback
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres_failover import can_replace_dsn

KIND_BY_SCHEME: dict[str, Literal["amqp", "memory", "pgmq"]] = {
    "amqp": "amqp",
    "amqps": "amqp",
    "pyamqp": "amqp",
    "memory": "memory",
    "pgmq": "pgmq",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerSettings:
    """Settings shared by all broker types.

    Attributes:
        url: May list several RabbitMQ nodes separated by `;`. A file-backed URL is re-read before each connection.
        dsn: The libpq DSN or URL of the queue database. Required only for `pgmq://` without a host.
        give_up_after: The number of unacknowledged deliveries after which a message is rejected.
        delivery_limit: RabbitMQ's own limit. Much higher, as it also affects messages prefetched with a poison message.
        durable: If False, PGMQ publishers commit asynchronously, so a server crash may lose recent messages.
    """

    url: str = field(repr=False)
    dsn: str | None = field(default=None, repr=False)
    dead_queue: str = "ow_dead"
    body_limit: int = MAX_BODY_BYTES
    confirm_timeout_s: float = 5.0
    connect_timeout_s: float = 3.0
    io_timeout_s: float = 5.0
    heartbeat_s: int = 10
    max_length: int = 100_000
    delivery_limit: int = 1_000
    give_up_after: int = 20
    replies_expire_s: float = 600.0
    visibility_timeout_s: int = 30
    poll_interval_s: float = 1.0
    durable: bool = True
    group_size: int = 3
    ca: Path | None = None
    certificate: Path | None = None
    key: Path | None = None
    message_keys: Path | None = None

    @property
    def kind(self) -> Literal["amqp", "memory", "pgmq"]:
        scheme = urlsplit(self.url).scheme
        if scheme not in KIND_BY_SCHEME:
            raise Misconfigured(
                f"unsupported broker URL scheme {scheme!r}: use pgmq://, amqp://, amqps:// or memory:// "
                "(other transports lose messages when a worker is killed)"
            )
        return KIND_BY_SCHEME[scheme]

    @property
    def current_url(self) -> str:
        """The URL, re-read if file-backed. An invalid URL is ignored, and changing the scheme requires a restart."""
        return reload_secret(self.url, is_valid=self._is_compatible)

    def _is_compatible(self, url: str) -> bool:
        scheme = self.url.partition("://")[0]
        if not url.startswith(f"{scheme}://"):
            return False
        if scheme == "pgmq":
            return can_replace_dsn(_as_libpq(self.url), _as_libpq(url))
        try:
            nodes = [urlsplit(node.strip()) for node in url.split(";") if node.strip()]
            return all(node.hostname and node.port != 0 for node in nodes)
        except ValueError:  # in a truncated URL, the password takes the place of the port
            return False

    @property
    def nodes(self) -> tuple[str, ...]:
        """The URL of every node. `pyamqp://`, which is kombu's other name for `amqp://`, becomes the latter."""
        if self.kind != "amqp":
            return (self.url,)
        nodes = [part.strip() for part in self.current_url.split(";")]
        return tuple(re.sub(r"(?i)^pyamqp://", "amqp://", node) for node in nodes if node)

    @property
    def unencrypted_hosts(self) -> tuple[str, ...]:
        """Remote hosts that receive all traffic, including the password, unencrypted."""
        unencrypted = [parts.hostname or "" for node in self.nodes if (parts := urlsplit(node)).scheme == "amqp"]
        return tuple(host for host in unencrypted if not is_loopback(host))

    @property
    def guest_hosts(self) -> tuple[str, ...]:
        """Hosts that are accessed as RabbitMQ's default `guest` user."""
        logins = [urlsplit(node) for node in self.nodes if self.kind == "amqp"]
        return tuple(parts.hostname or "" for parts in logins if parts.username in {None, "guest"})

    @property
    def location(self) -> tuple[str, str]:
        """The servers, and the virtual host or database on them. Neither contains credentials."""
        if self.kind == "pgmq":
            parts = conninfo_to_dict(self.postgres_dsn)
            return f"{parts.get('host', '')}:{parts.get('port', 5432)}", str(parts.get("dbname", ""))
        nodes = [urlsplit(node) for node in self.nodes]
        return ",".join(sorted(node.netloc.rpartition("@")[2] for node in nodes)), unquote(nodes[0].path).strip("/")

    @property
    def needs_dsn(self) -> bool:
        """Whether the URL is a bare `pgmq://`, which requires `dsn`."""
        return self.kind == "pgmq" and len(self.url) <= len("pgmq://")

    @property
    def postgres_dsn(self) -> str:
        """The DSN of the PGMQ database: from the URL if it names one, otherwise `dsn`."""
        dsn = self.dsn if self.needs_dsn else _as_libpq(self.current_url)
        if not dsn:
            raise Misconfigured(
                "the broker URL pgmq:// does not specify a database. Either set `database_url`, or change the "
                "broker URL to the form pgmq://user:password@host/database"
            )
        if not _is_valid_dsn(dsn):  # libpq's own message may repeat the password
            raise Misconfigured(
                "the database connection string (DSN) is malformed: use key=value pairs or a postgresql:// URL"
            )
        return dsn


def check_nodes(settings: BrokerSettings) -> None:
    """Raise `Misconfigured` unless all nodes have a host and the same scheme, and the TLS files exist."""
    schemes = {urlsplit(node).scheme for node in settings.nodes}
    if len(schemes) != 1 or not schemes <= set(KIND_BY_SCHEME):
        raise Misconfigured("all nodes in the broker URL must use the same scheme, either amqp:// or amqps://")
    if any(not urlsplit(node).hostname for node in settings.nodes if settings.kind == "amqp"):
        raise Misconfigured(
            "a RabbitMQ address in the broker URL has no host name; use the form amqps://user:password@host:5671/vhost"
        )
    files = {"broker_ca": settings.ca, "broker_cert": settings.certificate, "broker_key": settings.key}
    configured = {name: path for name, path in files.items() if path is not None}
    if configured and schemes == {"amqp"}:
        raise Misconfigured(
            f"{', '.join(configured)}: cannot be used with amqp://; use amqps:// in the broker URL to enable TLS"
        )
    if settings.key is not None and settings.certificate is None:
        raise Misconfigured("broker_key requires broker_cert")
    for name, path in configured.items():
        if not path.is_file():
            raise Misconfigured(f"{name}: there is no file {path}")


def _as_libpq(url: str) -> str:
    return "postgresql" + url[len("pgmq") :]


def _is_valid_dsn(dsn: str) -> bool:
    try:
        conninfo_to_dict(dsn)
    except ProgrammingError:
        return False
    return True


def checked_queues(queues: Iterable[str]) -> tuple[str, ...]:
    """Validate queue names. All brokers follow PGMQ's rules: it maps punctuation to `_` and fails on long names."""
    names = tuple(queues)
    for name in names:
        if not re.fullmatch(QUEUE_NAME, name):
            raise Misconfigured(f"invalid queue name {name!r}: use 1 to 40 lowercase letters, digits or underscores")
    return names
