"""Declare the columns and keys of a projection's table, and validate the values written to it."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any

from msgspec import json

from orderwright.domain.errors import Misconfigured

Row = dict[str, Any]
Key = tuple[Any, ...]

_ACCEPTS: Mapping[str, Callable[[Any], bool]] = {
    "text": lambda value: isinstance(value, str),
    "bigint": lambda value: type(value) is int and -(2**63) <= value < 2**63,
    "integer": lambda value: type(value) is int and -(2**31) <= value < 2**31,
    "numeric": lambda value: type(value) in {int, Decimal},
    "double precision": lambda value: type(value) in {int, float},
    "boolean": lambda value: type(value) is bool,
    "date": lambda value: type(value) is date,
    "timestamptz": lambda value: isinstance(value, datetime) and value.tzinfo is not None,
    "text[]": lambda value: isinstance(value, list | tuple) and all(isinstance(item, str) for item in value),
    "jsonb": lambda _value: True,
}
_AS_STORED: Mapping[str, Callable[[Any], Any]] = {
    "text": str,
    "numeric": Decimal,
    "double precision": float,
    "timestamptz": lambda value: value.astimezone(UTC),
    "text[]": lambda value: list(map(str, value)),
    "jsonb": lambda value: json.decode(json.encode(value)),
}


@dataclass(frozen=True, eq=False)
class Table:
    """A table of a projection. Assign it to a class attribute of the `Projection`."""

    name: str
    """The name that readers query. It stays the same across versions."""
    columns: Mapping[str, str]
    """Column names and types: `text`, `bigint`, `integer`, `numeric`, `double precision`, `boolean`, `date`,
    `timestamptz`, `text[]` or `jsonb`."""
    key: Sequence[str]
    """The columns of the primary key. All other columns can be NULL."""
    indexes: Sequence[Sequence[str]] = ()
    """The columns of each additional index."""

    def __post_init__(self) -> None:
        validate_name("table", self.name)
        for column, kind in self.columns.items():
            validate_name("column", column)
            if kind not in _ACCEPTS:
                raise Misconfigured(f"{self.name}.{column}: unknown type {kind!r}; use one of {', '.join(_ACCEPTS)}")
        for names in (self.key, *self.indexes):
            if isinstance(names, str) or not names or len(self.columns.keys() & names) != len(names):
                raise Misconfigured(f"{self.name}: a key or index must be a list of the table's columns, not {names!r}")
        if any(self.columns[column] in {"jsonb", "text[]"} for column in self.key):
            raise Misconfigured(f"{self.name}: a key column cannot be jsonb or text[]; use a scalar type")


def validate_name(kind: str, name: object) -> None:
    """Raise `Misconfigured` unless the name is an SQL identifier with room for a prefix and suffix."""
    if not isinstance(name, str) or not re.fullmatch(r"[a-z][a-z0-9_]{0,44}", name):
        raise Misconfigured(
            f"invalid {kind} name {name!r}: use 1 to 45 lowercase letters, digits or underscores, "
            "starting with a letter"
        )


def validate_values(table: Table, values: Row) -> Row:
    """Return the values as PostgreSQL would return them. Raise `TypeError` if one does not fit its column."""
    result = dict(values)
    for column, value in values.items():
        kind = table.columns.get(column)
        if kind is None:
            raise TypeError(f"{table.name} has no column {column!r}; it has {', '.join(table.columns)}")
        if value is not None:
            if not _ACCEPTS[kind](value):
                raise TypeError(f"{table.name}.{column} is {kind} and cannot store {value!r:.80}")
            if convert := _AS_STORED.get(kind):
                result[column] = convert(value)
    return result
