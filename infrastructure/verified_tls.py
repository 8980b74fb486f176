"""Refuse a database, broker or etcd server on a public address, unless the connection verifies its certificate.

A host is public if its name resolves to a globally routable address. A name without a dot, or in a Kubernetes cluster's
domain, is always private, because GKE gives its Services such addresses. `private_hosts` exempts other private networks
that use them. A name that does not resolve is not refused, because an outage of DNS must not stop a process for good.
"""

import os
import re
import socket
from collections.abc import Iterator
from functools import cache
from ipaddress import ip_address
from urllib.parse import urlsplit

import psycopg
from psycopg.conninfo import conninfo_to_dict
from pydantic import SecretStr

from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.loopback import is_loopback
from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.sqlalchemy_url import to_libpq

URL_SETTINGS = ("database_url", "direct_url", "keys_url", "replica_url", "outbox_url", "broker_url", "coordination_url")
# The first letter excludes an address that is written as one number.
_INTERNAL_NAME = re.compile(r"[a-z][\w-]*|.+\.(svc|cluster\.local)\.?", re.IGNORECASE)
_AMQP_REMEDY = "use amqps://, and set `broker_ca` for a private CA"
_ETCD_REMEDY = "use etcds://, and set `etcd_ca`"


def require_verified_tls(settings: Settings, *names: str) -> None:
    """Raise `Misconfigured` if one of these URL settings leads to a public address without verified TLS."""
    private_hosts = {host.lower() for host in settings.private_hosts}
    for name in names:
        value = getattr(settings, name)
        url = value.get_secret_value() if isinstance(value, SecretStr) else value
        try:
            unverified = list(_unverified_hosts(url)) if url else []
        except (ValueError, psycopg.ProgrammingError, Misconfigured):
            continue  # the code that connects describes a malformed URL
        for host, remedy in unverified:
            if not is_local_host(host) and host.lower() not in private_hosts and _is_public(host):
                raise Misconfigured(
                    f"`{name}` leads to the public address of {host} without verified TLS, so others could read and "
                    f"change orders: {remedy}. If the traffic stays on a private network, add the host to "
                    "`private_hosts` instead"
                )


def is_local_host(host: str) -> bool:
    """Return whether the host is local. Names are not resolved, so only `localhost` counts as a local name."""
    return not host or host.startswith(("/", "@")) or is_loopback(host)


def _unverified_hosts(url: str) -> Iterator[tuple[str, str]]:
    """Yield each host that the URL reaches without verified TLS, with the remedy."""
    scheme, _, rest = url.partition("://")
    match scheme.lower():
        case "amqp" | "pyamqp":
            yield from ((urlsplit(node.strip()).hostname or "", _AMQP_REMEDY) for node in url.split(";"))
        case "etcd":
            yield from ((urlsplit(f"//{node.strip()}").hostname or "", _ETCD_REMEDY) for node in rest.split(","))
        case "amqps" | "etcds" | "memory":
            return
        case "pgmq":
            yield from _unverified_hosts(f"postgresql://{rest}") if rest else ()
        case _:
            yield from _unverified_postgres_hosts(to_libpq(url))


def _unverified_postgres_hosts(dsn: str) -> list[tuple[str, str]]:
    parameters = conninfo_to_dict(dsn)

    def parameter(name: str) -> str:
        return str(parameters.get(name) or os.environ.get(f"PG{name.upper()}", ""))  # as libpq does

    mode = parameter("sslmode")
    if mode == "verify-full" or parameter("sslrootcert") == "system":
        return []
    if parameters.get("sslmode"):
        source = "from the URL, which overrides PGSSLMODE"
        change = "set sslmode=verify-full&sslrootcert=FILE in the URL"
    else:
        source = "from PGSSLMODE" if mode else "the default"
        change = (
            "add sslmode=verify-full&sslrootcert=FILE to the URL, or set PGSSLMODE=verify-full and PGSSLROOTCERT=FILE"
        )
    remedy = f"sslmode is {mode or 'prefer'}, {source}; {change}, where FILE holds your provider's CA certificates"
    return [(host, remedy) for host in (parameter("hostaddr") or parameter("host")).split(",")]


@cache
def _is_public(host: str) -> bool:
    if _INTERNAL_NAME.fullmatch(host):
        return False
    try:
        addresses = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        return False
    return any(ip_address(address[0]).is_global for *_, address in addresses)
