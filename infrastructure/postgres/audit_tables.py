"""Reads the tables of the audit log in pages, so that an export needs constant memory and no long transaction."""

from collections.abc import Iterator
from datetime import datetime
from typing import Any

from orderwright.infrastructure.postgres.database import Database
from orderwright.infrastructure.postgres.queries import load

PAGE_SIZE = 2000
_SQL = load("audit_log")


class PostgresAuditTables:
    """Implements `AuditTables`. Thread-safe."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def commands(self, since: datetime | None, until: datetime | None) -> Iterator[tuple[datetime, str, str, str]]:
        return self._rows("commands", since, until)

    def breaker_transitions(
        self, since: datetime | None, until: datetime | None
    ) -> Iterator[tuple[datetime, str, str, str, str, str]]:
        return self._rows("breaker_transitions", since, until)

    def accesses(self, since: datetime | None, until: datetime | None) -> Iterator[tuple[datetime, str, str]]:
        return self._rows("accesses", since, until)

    def _rows(self, name: str, since: datetime | None, until: datetime | None) -> Iterator[Any]:
        """Yield the rows without their first column, which is the primary key."""
        page = {"since": since or "-infinity", "until": until or "infinity", "before": 2**63 - 1, "limit": PAGE_SIZE}
        while True:
            rows = self._database.rows(_SQL[name], page, prepare=False)
            yield from (row[1:] for row in rows)
            if len(rows) < PAGE_SIZE:
                return
            page["before"], page["until"] = rows[-1][:2]
