"""Decode an event that a newer server has sent, keeping its class wherever possible.

A program that looks for `OrderPlaced` must not miss an order because its shipping service is new. Unknown fields are
therefore ignored, and unknown enum values are kept, at any depth. Only an event whose type or structure is unknown
becomes an `UntypedEvent`. Stored events are decoded strictly instead, because workers decide on them.
"""

from contextlib import suppress
from enum import StrEnum
from typing import Any, get_args

from msgspec import Struct, ValidationError, convert, inspect
from msgspec.structs import fields

from orderwright.application.pipeline.feed.envelope import UntypedEvent
from orderwright.domain.event_types import EVENT_TYPES


def read_event(name: str, data: dict[str, Any]) -> object:
    """Return the event with this type name and JSON object."""
    if name in EVENT_TYPES:
        with suppress(ValidationError):
            return _read(data, EVENT_TYPES[name])
    return UntypedEvent(type=name, data=data)


def _read(value: object, annotation: Any) -> object:  # noqa: ANN401, PLR0911 - one case per kind of annotation
    """Convert a JSON value. Raise `ValidationError` if its structure does not fit the annotation."""
    try:
        return convert(value, annotation)
    except ValidationError:
        members = get_args(annotation)
        match inspect.type_info(annotation), value:
            case inspect.LiteralType(), str():
                return value
            case inspect.EnumType(), str(text):
                return _unlisted_member(annotation, text)
            case inspect.StructType(), dict(data):
                return _read_struct(data, annotation)
            case inspect.VarTupleType(), list(items):
                return tuple(_read(item, members[0]) for item in items)
            case inspect.TupleType(), list(items) if len(items) == len(members):
                return tuple(map(_read, items, members))
            case inspect.UnionType(), _:
                for member in members:
                    with suppress(ValidationError):
                        return _read(value, member)
                raise
            case _:
                raise


def _read_struct(data: dict[str, object], kind: type[Struct]) -> Struct:
    values = {}
    for field in fields(kind):
        if field.encode_name in data:
            values[field.name] = _read(data[field.encode_name], field.type)
        elif field.required:
            raise ValidationError(f"{kind.__name__} lacks the field {field.encode_name}")
    return kind(**values)


def _unlisted_member(kind: type[StrEnum], value: str) -> StrEnum:
    """Return an instance that equals no member of the enum, so that a program can still read `value` and `name`."""
    member = str.__new__(kind, value)
    member._name_ = value.upper()
    member._value_ = value
    return member
