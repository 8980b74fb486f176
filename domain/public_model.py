"""Base classes of the values that the Python API returns, so that an application can serialize them.

pydantic and FastAPI support dataclasses, but not msgspec structs. `PublicStruct` implements their protocols without
importing either library: a pydantic core schema is a plain dictionary.
"""

import dataclasses
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Protocol

import msgspec


class SchemaHandler(Protocol):
    """The part of pydantic's `GetCoreSchemaHandler` that the models use."""

    def generate_schema(self, source_type: object, /) -> object: ...


class PublicModel:
    __slots__ = ()

    def to_dict(self) -> dict[str, Any]:
        """Return the fields as JSON values. Times become ISO 8601 text, and bytes become Base64 text."""
        return msgspec.json.decode(msgspec.json.encode(_with_all_fields(self)), type=dict[str, Any])


class PublicStruct(msgspec.Struct, PublicModel, frozen=True, gc=False):
    def __iter__(self) -> Iterator[tuple[str, Any]]:
        """Yield names and values, like a pydantic model. FastAPI calls `dict()` on an object of an unknown type."""
        return iter(msgspec.structs.asdict(self).items())

    @classmethod
    def __get_pydantic_core_schema__(cls, _source: object, handler: SchemaHandler) -> dict[str, Any]:
        fields = {
            field.name: {
                "type": "typed-dict-field",
                "schema": handler.generate_schema(field.type),
                "required": field.required,
            }
            for field in msgspec.structs.fields(cls)
        }
        extra = "forbid" if cls.__struct_config__.forbid_unknown_fields else "ignore"
        schema = {"type": "typed-dict", "fields": fields, "extra_behavior": extra}
        return object_schema(cls, schema, lambda values: cls(**values), dict)


def object_schema(
    kind: type, schema: object, from_dict: Callable[[Any], object], to_dict: Callable[[Any], object]
) -> dict[str, Any]:
    """Return the pydantic core schema of a class whose JSON form is a dictionary with the given schema."""

    def validate(value: object, validate_dict: Callable[[object], object]) -> object:
        return value if isinstance(value, kind) else from_dict(validate_dict(value))

    return {
        "type": "function-wrap",
        "function": {"type": "no-info", "function": validate},
        "schema": schema,
        "serialization": {"type": "function-plain", "function": to_dict, "return_schema": schema},
    }


def _with_all_fields(value: object) -> object:
    """Turn models into dictionaries. msgspec would omit the fields of an address that have their default value."""
    if dataclasses.is_dataclass(value):
        return {field.name: _with_all_fields(getattr(value, field.name)) for field in dataclasses.fields(value)}
    if isinstance(value, PublicStruct):
        return {name: _with_all_fields(item) for name, item in value}
    if isinstance(value, tuple):
        return [_with_all_fields(item) for item in value]
    if isinstance(value, Exception) and isinstance(value, Iterable):
        return dict(value)
    return str(value) if isinstance(value, str) else value  # msgspec rejects subclasses of `str`
