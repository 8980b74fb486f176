"""The column types of custom projections: which values each accepts, and how PostgreSQL returns them.

A handler can receive a row from the unsaved changes or from the database, depending on where a batch ended. It must not
be able to tell the difference. This module therefore converts each value to its stored form when the handler passes it,
and rejects a value that the database would reject.

A converted value shares no mutable object with the original, and a second conversion does not change it.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import UTC, date, datetime
from decimal import MAX_PREC, Context, Decimal
from typing import Any

from msgspec import json

# NaN equals itself in PostgreSQL. Python's tuples and dictionaries agree only if every NaN is the same object.
_NUMERIC_NAN = Decimal("NaN")
_EXACT = Context(prec=MAX_PREC, traps=[])
_MAX_INTEGER_DIGITS = 131_072
_MAX_FRACTION_DIGITS = 16_383
# The JSON library of the row store determines these three values.
_JSON_INTEGERS = range(-(2**63), 2**64)
_MIN_FLOAT_WITH_EXPONENT = 1e16
_MAX_JSON_DEPTH = 252


def as_stored(table: str, columns: Mapping[str, str], values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values as PostgreSQL would return them. Raise `TypeError` if one does not fit its column."""
    result = {}
    for column, value in values.items():
        if column not in columns:
            raise TypeError(f"{table} has no column {column!r}; it has {', '.join(columns)}")
        try:
            result[column] = None if value is None else _CONVERTERS[columns[column]](value)
        except (ValueError, OverflowError) as error:
            reason = f": {error}" if error.args else ""
            raise TypeError(f"{table}.{column} is {columns[column]} and cannot store {value!r:.80}{reason}") from None
    return result


def as_intermediate(table: str, columns: Mapping[str, str], column: str, value: object) -> object:
    """Convert one value like `as_stored`, but accept unstorable content of the right type, such as text with NUL."""
    try:
        return as_stored(table, columns, {column: value})[column]
    except TypeError:
        match columns.get(column), value:
            case "text", str():
                return str(value)
            case "numeric", Decimal():
                return value
            case "text[]", (list() | tuple()) as items if all(isinstance(item, str) for item in items):
                return list(items)
            case "jsonb", _:
                return copied(value)
            case _:
                raise


def incremented(row: Mapping[str, Any], amounts: Mapping[str, Any]) -> dict[str, Any]:
    """Return the sums of the amounts and the row's values. A sum can be too large for its column.

    Like PostgreSQL, this function adds decimals exactly, regardless of the thread's decimal context.
    """
    sums = {}
    for column, amount in amounts.items():
        current = row[column] or 0
        sums[column] = _EXACT.add(current, amount) if type(amount) is Decimal else current + amount
    return sums


def loaded_rows(columns: Mapping[str, str], rows: Iterable[Sequence[Any]]) -> Iterator[dict[str, Any]]:
    """Convert rows from the database driver, which creates a new object for each NaN."""
    converters = [(column, _CONVERTERS[kind]) for column, kind in columns.items() if kind in _CONVERTED_ON_LOAD]
    for values in rows:
        row = dict(zip(columns, values, strict=True))
        for column, convert in converters:
            if row[column] is not None:
                row[column] = convert(row[column])
        yield row


def copied(value: object) -> object:
    """Return a deep copy of a converted `jsonb` or `text[]` value. This is faster than `copy.deepcopy`."""
    return json.decode(json.encode(value))


def sort_key(key: Sequence[Any]) -> list[tuple[bool, Any]]:
    """Return a value that orders primary keys with NaN after all numbers, as PostgreSQL does."""
    return [(isinstance(value, float | Decimal) and math.isnan(value), value) for value in key]


def _text(value: object) -> str:
    if type(value) is not str:
        if not isinstance(value, str):
            raise ValueError
        value = str.__str__(str(value))  # `str` alone can return a subclass, such as Django's `SafeString`
    if "\0" in value:
        raise ValueError("text cannot contain a NUL character")
    if not value.isascii():
        value.encode()  # rejects surrogates
    return value


def _bigint(value: object) -> int:
    if type(value) is int and -(2**63) <= value < 2**63:
        return value
    raise ValueError


def _integer(value: object) -> int:
    if type(value) is int and -(2**31) <= value < 2**31:
        return value
    raise ValueError


def _numeric(value: object) -> Decimal:
    if type(value) is not Decimal and type(value) is not int:
        raise ValueError
    number = Decimal(value)
    if not number.is_finite():
        return _NUMERIC_NAN if number.is_nan() else number
    is_too_large = number and number.adjusted() >= _MAX_INTEGER_DIGITS
    if is_too_large or int(number.as_tuple().exponent) < -_MAX_FRACTION_DIGITS:
        raise ValueError("the number has too many digits")
    return _EXACT.add(number, 0)  # turns 1E+2 into 100, and -0.0 into 0.0


def _double(value: object) -> float:
    if type(value) is not float and type(value) is not int:
        raise ValueError
    return math.nan if math.isnan(value) else float(value)


def _boolean(value: object) -> bool:
    if type(value) is bool:
        return value
    raise ValueError


def _date(value: object) -> date:
    if type(value) is date:
        return value
    raise ValueError


def _timestamptz(value: object) -> datetime:
    if not isinstance(value, datetime) or value.tzinfo is None:
        raise ValueError
    at = value.astimezone(UTC)
    if type(at) is datetime and not at.fold:
        return at
    return datetime(at.year, at.month, at.day, at.hour, at.minute, at.second, at.microsecond, UTC)


def _text_array(value: object) -> list[str]:
    if isinstance(value, list | tuple):
        return list(map(_text, value))
    raise ValueError


def _jsonb(value: object, depth: int = 0) -> Any:  # noqa: ANN401 - any JSON value
    if type(value) is str:
        return _text(value)
    if type(value) is int or type(value) is float:
        return _json_number(value)
    if value is None or type(value) is bool:
        return value
    if not isinstance(value, (dict, list, tuple, set, frozenset)):
        return _jsonb(json.decode(_encode_object(value)), depth)
    if depth >= _MAX_JSON_DEPTH:
        raise ValueError("the value is nested too deeply")
    if isinstance(value, dict):
        return _json_object(value, depth + 1)
    items = [_jsonb(item, depth + 1) for item in value]
    return items if isinstance(value, (list, tuple)) else _sorted_set(items)


def _json_number(value: float) -> float | None:
    if type(value) is int:
        if value not in _JSON_INTEGERS:
            raise ValueError("an integer in JSON must fit in 64 bits")
        return value
    if abs(value) < _MIN_FLOAT_WITH_EXPONENT:
        return value or 0.0  # jsonb has no negative zero
    if not math.isfinite(value):
        return None
    integer = int(Decimal(repr(value)))  # PostgreSQL prints 1e16 with all its digits and no decimal point
    return integer if integer in _JSON_INTEGERS else value


def _json_object(value: dict[Any, Any], depth: int) -> dict[str, Any]:
    """Order the keys as jsonb does: by their length in bytes, and then by their bytes."""
    members = {}
    for key, item in value.items():
        name = key if type(key) is str else next(iter(json.decode(json.encode({key: None}))))
        members[name] = _jsonb(item, depth)
    is_ascii = _text("".join(members)).isascii()
    names = sorted(sorted(members), key=len if is_ascii else lambda name: len(name.encode()))
    return {name: members[name] for name in names}


def _sorted_set(items: list[Any]) -> list[Any]:
    """Sort the items of a set, whose own order differs between processes."""
    try:
        return sorted(items)
    except TypeError:
        return sorted(items, key=repr)


def _encode_object(value: object) -> bytes:
    """Encode a value such as a date or a dataclass, and sort the sets in it if msgspec can."""
    try:
        return json.encode(value, order="deterministic")
    except TypeError:
        return json.encode(value)


_CONVERTERS: Mapping[str, Callable[[Any], Any]] = {
    "text": _text,
    "bigint": _bigint,
    "integer": _integer,
    "numeric": _numeric,
    "double precision": _double,
    "boolean": _boolean,
    "date": _date,
    "timestamptz": _timestamptz,
    "text[]": _text_array,
    "jsonb": _jsonb,
}
_CONVERTED_ON_LOAD = {"numeric", "double precision"}
COLUMN_TYPES = tuple(_CONVERTERS)
