"""Locates the data directory of a local PostgreSQL server, for disk space checks."""

from pathlib import Path

from orderwright.infrastructure.postgres.database import connect, translate_errors
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.tls_warning import is_local_host

_SQL = load("alerts")
_DEBIAN_DEFAULT = Path("/var/lib/postgresql")


def find_data_directory(dsn: str) -> Path | None:
    """Return the data directory, or None for a remote server.

    Falls back to Debian's default if the role may not read the setting. Raises `StoreUnavailable`.
    """
    with translate_errors(), connect(dsn, application="orderwright watch") as connection:
        if not is_local_host(connection.info.host):
            return None
        row = connection.execute(_SQL["data_directory"]).fetchone()
    return Path(row[0]) if row else _DEBIAN_DEFAULT
