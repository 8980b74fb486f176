"""The column types of custom projections: which values each accepts, and how PostgreSQL returns them."""

from collections.abc import Callable, Mapping
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any

from msgspec import json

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

COLUMN_TYPES = tuple(_ACCEPTS)


def as_stored(table: str, columns: Mapping[str, str], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values as PostgreSQL would return them. Raise `TypeError` if one does not fit its column."""
    result = dict(values)
    for column, value in values.items():
        kind = columns.get(column)
        if kind is None:
            raise TypeError(f"{table} has no column {column!r}; it has {', '.join(columns)}")
        if value is not None:
            if not _ACCEPTS[kind](value):
                raise TypeError(f"{table}.{column} is {kind} and cannot store {value!r:.80}")
            if convert := _AS_STORED.get(kind):
                result[column] = convert(value)
    return result
