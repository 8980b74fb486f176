"""Make an embedded PostgreSQL server listen on 127.0.0.1. In production, it has only a Unix socket."""

from psycopg.conninfo import make_conninfo

from orderwright.infrastructure.embedded.server import ServerAddress
from tests.kit.servers.ports import reserve_port


def tcp_settings(port: int | None = None) -> dict[str, str]:
    """Return the server settings for this port, or for a newly reserved one."""
    return {"listen_addresses": "127.0.0.1", "port": str(port or reserve_port())}


def tcp_dsn(address: ServerAddress) -> str:
    """Return the DSN for 127.0.0.1 of a server that was started with `tcp_settings`."""
    return make_conninfo(address.dsn, host="127.0.0.1")
