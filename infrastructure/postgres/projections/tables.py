"""Bulk inserts and upserts with binary COPY. Upserts go through a temporary staging table.

With 27 columns this takes 2 µs of client time per row, a third of the cost of arrays and `unnest`.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from psycopg import sql
from psycopg.sql import SQL, Identifier, Literal

from orderwright.infrastructure.postgres.database import Connection


@dataclass(frozen=True)
class Table:
    """A table's name and column types. The first `keys` columns are the primary key."""

    name: str
    columns: Mapping[str, str]
    keys: int = 1

    def insert(self, connection: Connection, rows: Iterable[Sequence[Any]]) -> None:
        """Insert rows, which must not exist yet."""
        self._copy(connection, Identifier(self.name), rows)

    def upsert(self, connection: Connection, rows: Iterable[Sequence[Any]]) -> None:
        """Add rows or replace those with the same key."""
        self.stage(connection)
        connection.execute(self._clear_staging)
        self._copy(connection, self._staging_table, rows)
        connection.execute(self._merge)

    def stage(self, connection: Connection) -> None:
        """Create the staging table if it is missing, for example after a rollback to a savepoint."""
        connection.execute(self._create_staging)

    def _copy(self, connection: Connection, target: Identifier, rows: Iterable[Sequence[Any]]) -> None:
        names = SQL(", ").join(map(Identifier, self.columns))
        statement = SQL("COPY {} ({}) FROM STDIN (FORMAT binary)").format(target, names)
        with connection.cursor().copy(statement) as copy:
            copy.set_types(list(self.columns.values()))
            for row in rows:
                copy.write_row(row)

    @property
    def _staging_table(self) -> Identifier:
        return Identifier("pg_temp", f"staged_{self.name}")

    @cached_property
    def _create_staging(self) -> sql.Composed:
        """A DO block, because a read-only transaction rejects CREATE ... IF NOT EXISTS even if the table exists."""
        staged, names = self._staging_table, SQL(", ").join(map(Identifier, self.columns))
        create = SQL("CREATE TEMPORARY TABLE {} ON COMMIT DELETE ROWS AS SELECT {} FROM {} WITH NO DATA")
        return SQL("DO $$ BEGIN IF to_regclass({}) IS NULL THEN {}; END IF; END $$").format(
            Literal(staged.as_string()), create.format(staged, names, Identifier(self.name))
        )

    @cached_property
    def _clear_staging(self) -> sql.Composed:
        """The statement that deletes rows staged by an earlier batch in the same transaction."""
        return SQL("DELETE FROM {}").format(self._staging_table)

    @cached_property
    def _merge(self) -> sql.Composed:
        names = list(map(Identifier, self.columns))
        merge = SQL("INSERT INTO {} ({}) SELECT {} FROM {} ON CONFLICT ({}) DO UPDATE SET ({}) = ROW ({})")
        return merge.format(
            Identifier(self.name),
            SQL(", ").join(names),
            SQL(", ").join(names),
            self._staging_table,
            SQL(", ").join(names[: self.keys]),
            SQL(", ").join(names[self.keys :]),
            SQL(", ").join(SQL("excluded.") + name for name in names[self.keys :]),
        )
