"""Where `orderwright watch` keeps what it has told: one document, written under the lease of whoever writes to the staff."""

from collections.abc import Callable

from orderwright.infrastructure.postgres.database import Connection, connect, transaction, translated
from orderwright.infrastructure.postgres.queries import load

_SQL = load("watch")
_NAME = "orderwright watch"


class PostgresAlertState:
    """Connects for each call: there are a few a minute."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn

    def read(self) -> str | None:
        """The document as JSON; None if nobody has written one. Raises `StoreUnavailable`."""
        with translated(), connect(self._dsn, application=_NAME) as connection:
            row = connection.execute(_SQL["read"]).fetchone()
        return None if row is None else str(row[0])

    def write(self, notes: str, guard: Callable[[Connection], None]) -> None:
        """`guard` raises `LeaseLost` where somebody else writes now. Raises `StoreUnavailable`."""
        with translated(), connect(self._dsn, application=_NAME) as connection, transaction(connection):
            guard(connection)
            connection.execute(_SQL["write"], {"notes": notes})
