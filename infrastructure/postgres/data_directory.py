"""Where the server keeps its data, for whoever looks at the disk: known only if the server is on this machine."""

from pathlib import Path

from orderwright.infrastructure.postgres.database import connect, translated
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.tls_warning import is_this_machine

_SQL = load("watch")
_DEBIAN = Path("/var/lib/postgresql")


def server_folder(dsn: str) -> Path | None:
    """Most logins may not ask for it: then it is where the packages of Debian put it, if they did. Raises `StoreUnavailable`."""
    with translated(), connect(dsn, application="orderwright watch") as connection:
        if not is_this_machine(connection.info.host):
            return None
        row = connection.execute(_SQL["folder"]).fetchone()
    return Path(row[0]) if row else _DEBIAN
