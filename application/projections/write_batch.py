"""Buffer the row changes that a projection makes, and write them to the database in bulk."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from copy import deepcopy
from typing import Any, Literal, Protocol

from orderwright.application.projections.table import Key, Row, Table, validate_values

_Operation = Literal["upsert", "update", "increment", "delete"]


class RowStore(Protocol):
    """Bulk access to tables. Rows are sequences in column order."""

    def read(self, table: Table, keys: Collection[Key]) -> Iterable[Sequence[Any]]: ...
    def upsert(self, table: Table, rows: Iterable[Sequence[Any]]) -> None: ...
    def delete(self, table: Table, keys: Collection[Key]) -> None: ...


class SqlRowStore(RowStore, Protocol):
    """A row store inside the transaction that advances the checkpoint."""

    def insert(self, table: Table, rows: Iterable[Sequence[Any]]) -> None: ...
    def execute(
        self, statement: bytes, arguments: Mapping[str, Any], *, binary: bool = False, prepare: bool | None = None
    ) -> Iterable[tuple[Any, ...]]: ...


class Batch:
    """Reads and writes a projection's tables for an event handler. Changes commit together with the checkpoint.

    Pass the table first, then column values as keyword arguments, including the primary key. An unknown column or a
    value of the wrong type raises `TypeError`.
    """

    def __init__(self, buffers: Mapping[Table, "TableBuffer"]) -> None:
        self._buffers = buffers

    def upsert(self, table: Table, /, **values: object) -> None:
        """Set the given columns, creating the row if it is missing."""
        self._buffer(table).record("upsert", values)

    def update(self, table: Table, /, **values: object) -> None:
        """Set the given columns if the row exists."""
        self._buffer(table).record("update", values)

    def increment(self, table: Table, /, **values: object) -> None:
        """Add to the given columns, creating the row if it is missing. NULL counts as 0."""
        self._buffer(table).record("increment", values)

    def delete(self, table: Table, /, **key: object) -> None:
        """Delete the row if it exists."""
        self._buffer(table).record("delete", key)

    def get(self, table: Table, /, **key: object) -> dict[str, Any] | None:
        """Return a copy of the row with all changes so far, or None. This method may query the database."""
        return self._buffer(table).get(key)

    def _buffer(self, table: Table) -> "TableBuffer":
        if table not in self._buffers:
            raise TypeError(f"{table!r:.60} is not a Table attribute of this projection")
        return self._buffers[table]


class TableBuffer:
    """The unsaved changes to one table. Existing rows are read as late as possible, so that one query gets many."""

    def __init__(self, table: Table, store: RowStore) -> None:
        self._table = table
        self._store = store
        self._pending: list[tuple[_Operation, Key, Row]] = []
        self._rows: dict[Key, Row | None] = {}
        self._changed: set[Key] = set()

    def record(self, operation: _Operation, values: Row) -> None:
        self._pending.append((operation, *self._split(values, key_only=operation == "delete")))

    def get(self, values: Row) -> Row | None:
        key, _ = self._split(values, key_only=True)
        self._apply_pending(key)
        return deepcopy(self._rows[key])

    def save(self) -> None:
        self._apply_pending()
        if deleted := [key for key in self._changed if self._rows[key] is None]:
            self._store.delete(self._table, deleted)
        # Validate again, because a sum can overflow.
        if rows := [validate_values(self._table, row) for key in self._changed if (row := self._rows[key])]:
            self._store.upsert(self._table, [tuple(row.values()) for row in rows])

    def _split(self, values: Row, *, key_only: bool) -> tuple[Key, Row]:
        table = self._table
        rest = validate_values(table, values)
        key = tuple([rest.pop(column, None) for column in table.key])
        if None in key:
            raise TypeError(f"{table.name}: the key column {table.key[key.index(None)]!r} needs a value")
        if key_only and rest:
            raise TypeError(f"{table.name}: pass only the key columns, not {', '.join(rest)}")
        return key, rest

    def _apply_pending(self, *also_load: Key) -> None:
        table, rows = self._table, self._rows
        self._load([*also_load, *(key for _, key, _ in self._pending)])
        for operation, key, values in self._pending:
            row = rows[key]
            if row is None:
                if operation in {"update", "delete"}:
                    continue
                row = rows[key] = dict.fromkeys(table.columns) | dict(zip(table.key, key, strict=True))
            self._changed.add(key)
            if operation == "delete":
                rows[key] = None
            elif operation == "increment":
                for column, amount in values.items():
                    row[column] = (row[column] or 0) + amount
            else:
                row.update(values)
        self._pending.clear()

    def _load(self, keys: Iterable[Key]) -> None:
        if missing := {key for key in keys if key not in self._rows}:
            self._rows.update(dict.fromkeys(missing))
            for values in self._store.read(self._table, missing):
                row = dict(zip(self._table.columns, values, strict=True))
                self._rows[tuple(row[column] for column in self._table.key)] = row
