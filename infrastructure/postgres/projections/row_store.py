"""Reads and writes the rows of read models in bulk.

Writes use PostgreSQL's binary COPY command. COPY cannot update rows, so updates go through a temporary table.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import cache
from typing import Any
from zlib import crc32

from psycopg.sql import SQL, Composed, Identifier, Literal

from orderwright.application.projections.table import Key, Table
from orderwright.infrastructure.postgres.database import Connection

# A DO block, because a read-only transaction rejects CREATE ... IF NOT EXISTS even if the table exists.
_STAGE = """DO $$ BEGIN IF to_regclass({staged_name}) IS NULL THEN
    CREATE TEMPORARY TABLE {staged} ON COMMIT DELETE ROWS AS SELECT {columns} FROM {table} WITH NO DATA;
ELSE
    DELETE FROM {staged}; -- the rows of an earlier batch in this transaction
END IF; END $$"""
_MERGE = "INSERT INTO {table} ({columns}) SELECT {columns} FROM {staged} ON CONFLICT ({key}) DO {on_conflict}"
# LIMIT forces one index lookup per key, even if the table was empty when it was last analyzed.
_READ = """SELECT r.* FROM unnest({arrays}) AS k({key})
CROSS JOIN LATERAL (SELECT {columns} FROM {table} AS t WHERE {same_key} LIMIT 1) AS r"""
_DELETE = "DELETE FROM {table} AS t USING unnest({arrays}) AS k({key}) WHERE {same_key}"


class PostgresRowStore:
    """Accesses tables by unqualified name, inside the caller's transaction.

    COPY takes 2 µs of client time for a row of 27 columns. Passing arrays to `unnest` takes three times as long.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection

    def execute(
        self,
        statement: bytes,
        arguments: Mapping[str, Any] | None = None,
        *,
        binary: bool = False,
        prepare: bool | None = None,
    ) -> Iterable[tuple[Any, ...]]:
        return self._connection.execute(statement, arguments, binary=binary, prepare=prepare)

    def read(self, table: Table, keys: Collection[Key]) -> Iterable[Sequence[Any]]:
        return self._by_keys(_statement(_READ, table), keys)

    def delete(self, table: Table, keys: Collection[Key]) -> None:
        self._by_keys(_statement(_DELETE, table), keys)

    def insert(self, table: Table, rows: Iterable[Sequence[Any]]) -> None:
        """Insert rows, which must not exist yet."""
        self._copy("COPY {table} ({columns}) FROM STDIN (FORMAT binary)", table, rows)

    def upsert(self, table: Table, rows: Iterable[Sequence[Any]]) -> None:
        """Add rows or replace those with the same key."""
        self.stage(table)
        self._copy("COPY {staged} ({columns}) FROM STDIN (FORMAT binary)", table, rows)
        self.execute(_statement(_MERGE, table))

    def stage(self, table: Table) -> None:
        """Empty the staging table, or create it if it is missing, for example after a rollback to a savepoint."""
        self.execute(_statement(_STAGE, table))

    def _by_keys(self, statement: bytes, keys: Collection[Key]) -> Iterable[Sequence[Any]]:
        return self._connection.execute(statement, list(map(list, zip(*keys, strict=True))), prepare=False)

    def _copy(self, template: str, table: Table, rows: Iterable[Sequence[Any]]) -> None:
        with self._connection.cursor().copy(_statement(template, table)) as copy:
            copy.set_types(list(table.columns.values()))
            for row in rows:
                copy.write_row(row)


def column_list(names: Iterable[str]) -> Composed:
    return SQL(", ").join(map(Identifier, names))


@cache
def _statement(template: str, table: Table) -> bytes:
    # Behind a pooler, a staging table outlives the process, so its name depends on its columns.
    staged = Identifier("pg_temp", f"staged_{table.name}_{crc32(repr(table.columns).encode()):x}")
    updates = [SQL("{0} = excluded.{0}").format(Identifier(name)) for name in table.columns if name not in table.key]
    statement = SQL(template).format(
        table=Identifier(table.name),
        staged=staged,
        staged_name=Literal(staged.as_string()),
        columns=column_list(table.columns),
        key=column_list(table.key),
        arrays=SQL(", ".join(f"%b::{table.columns[name]}[]" for name in table.key)),
        same_key=SQL(" AND ").join(SQL("t.{0} = k.{0}").format(Identifier(name)) for name in table.key),
        on_conflict=SQL("UPDATE SET ") + SQL(", ").join(updates) if updates else SQL("NOTHING"),
    )
    return statement.as_bytes()
