"""Records which alerts have already been emailed to operators.

The record is one JSON document in PostgreSQL. To update the document, a process must hold the lease (an expiring lock)
for sending alerts. Only one process holds that lease at a time.
"""

from collections.abc import Callable

from orderwright.infrastructure.postgres.database import Connection, connect, transaction, translate_errors
from orderwright.infrastructure.postgres.queries import load

_SQL = load("alerts")
_APPLICATION_NAME = "orderwright watch"


class PostgresAlertState:
    """Implements `AlertStateStore`. Connects per call, because there are only a few calls a minute."""

    def __init__(self, dsn: str) -> None:
        self._dsn = dsn

    def read(self) -> str | None:
        """Return the JSON document, or None if there is none. Raises `StoreUnavailable`."""
        with translate_errors(), connect(self._dsn, application=_APPLICATION_NAME) as connection:
            row = connection.execute(_SQL["read"]).fetchone()
        return None if row is None else str(row[0])

    def write(self, notes: str, guard: Callable[[Connection], None]) -> None:
        """Replace the document. Raises `StoreUnavailable`, or `LeaseLost` from `guard` after a takeover."""
        with (
            translate_errors(),
            connect(self._dsn, application=_APPLICATION_NAME) as connection,
            transaction(connection),
        ):
            guard(connection)
            connection.execute(_SQL["write"], {"notes": notes})
