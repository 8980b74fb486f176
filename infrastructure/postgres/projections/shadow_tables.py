"""Shadow tables: empty copies of a read model's tables, filled from position 0 for rebuilds and verification.

The copies have the same names as the live tables and come first on the search path, so the same projection code writes
to either. Each transaction checks the name resolution before writing, to protect the live tables.
"""

from typing import Any, LiteralString

from psycopg import Cursor
from psycopg.sql import SQL, Identifier

from orderwright.domain.errors import Misconfigured
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections.apply_events import Stop, apply
from orderwright.infrastructure.postgres.projections.event_pages import EventPageReader, Page, PartitionFilter
from orderwright.infrastructure.postgres.projections.models import ReadModel
from orderwright.infrastructure.postgres.queries import load

_SQL = load("projections")

TEMP_SCHEMA = "pg_temp"
BUILD_SCHEMA = "orderwright_build"


def prepend_search_path(connection: Connection, schema: str) -> None:
    """Put `schema` first on the session's search path."""
    connection.execute(_SQL["prepend_search_path"], {"schema": schema})


class ShadowTables:
    """Copies of one read model's tables, in the build schema or the session's temporary schema."""

    def __init__(self, connection: Connection, model: ReadModel, *, schema: str) -> None:
        self._connection = connection
        self.model = model
        self.schema = schema
        self.position = 0
        self.stop: Stop | None = None
        self._live_schemas: dict[str, str] = {}

    def create(self) -> None:
        """Create the copies, dropping any that a crashed rebuild left behind."""
        with self._connection.transaction():
            for table in self.model.tables:
                self._create(table.name)
                table.stage(self._connection)

    def fill(self, pages: EventPageReader, *, up_to: int) -> bool:
        """Apply one page, in the caller's transaction if there is one. Return False if nothing is left to apply."""
        if self.stop or self.position >= up_to:
            return False
        with self._connection.transaction():
            page = pages.read(self._connection, after=self.position, up_to=up_to)
            self._apply(page)
        self.position = self.stop.position - 1 if self.stop else page.last
        return True

    def fill_partitions(self, pages: EventPageReader, *, after: int, up_to: int, only: PartitionFilter) -> None:
        """Apply the events of partitions that are ahead of the others, inside the caller's transaction."""
        while self.stop is None and after < up_to:
            page = pages.read(self._connection, after=after, up_to=up_to, only=only)
            self._apply(page)
            after = page.last

    def live(self, name: str) -> Identifier:
        """Return the qualified name of a live table."""
        return Identifier(self._live_schemas[name], name)

    def copy(self, name: str) -> Identifier:
        """Return the qualified name of a shadow table."""
        return Identifier(self.schema, name)

    def promote(self) -> None:
        """Replace the live tables with the copies, preserving privileges, inside the caller's transaction."""
        for table in self.model.tables:
            for privileges, role in self._privileges(table.name):
                self._run("GRANT {} ON {} TO {}", SQL(privileges), self.copy(table.name), SQL(role))
            self._run("DROP TABLE {}", self.live(table.name))
            self._run("ALTER TABLE {} SET SCHEMA {}", self.copy(table.name), Identifier(self._live_schemas[table.name]))

    def drop(self) -> None:
        """Remove the copies."""
        for table in self.model.tables:
            self._run("DROP TABLE IF EXISTS {}", self.copy(table.name))

    def _apply(self, page: Page) -> None:
        arguments = {"schema": self.schema, "names": [table.name for table in self.model.tables]}
        if misresolved := self._connection.execute(_SQL["misresolved_tables"], arguments).fetchall():
            names = ", ".join(name for (name,) in misresolved)
            raise Misconfigured(f"{names}: the search path does not resolve to the shadow tables; nothing was written")
        self.stop = apply(self._connection, self.model, page.events)

    def _create(self, name: str) -> None:
        self._run("DROP TABLE IF EXISTS {}", self.copy(name))
        row = self._connection.execute(_SQL["schema_and_options"], {"table": name}).fetchone()
        if row is None:
            raise Misconfigured(f"The table {name} is missing: run `orderwright migrate up`.")
        self._live_schemas[name], options = row
        self._run("CREATE TABLE {} (LIKE {} INCLUDING ALL)", self.copy(name), self.live(name))
        if options:
            self._run("ALTER TABLE {} SET ({})", self.copy(name), SQL(options))

    def _privileges(self, name: str) -> list[tuple[Any, ...]]:
        return self._connection.execute(
            _SQL["privileges"], {"schema": self._live_schemas[name], "table": name}
        ).fetchall()

    def _run(self, statement: LiteralString, *parts: Identifier | SQL) -> Cursor[tuple[Any, ...]]:
        return self._connection.execute(SQL(statement).format(*parts))
