"""Stored name <-> event type: how events become JSON and back.

Events are msgspec structs, which know their own JSON. Reading is strict about types and ignores fields it does not know, so an older
program reads what a newer one added. A name or schema number that is not in the table is an `UnknownEvent`, never a guess; what was stored
under an earlier number goes through its upcaster (`upcasters.py`). Making an event checks nothing; so what is encoded is decoded at once and
compared, and nothing can be stored that cannot be read back.
"""

import re
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

import msgspec
import orjson

from orderwright.application.ports.store import Meta
from orderwright.domain.errors import Poison, UnknownEvent
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.infrastructure.serialization.upcasters import UPCASTERS

SCHEMAS: Mapping[str, int] = {name: event.SCHEMA for name, event in EVENT_TYPES.items()}
_NUL = rb"\u0000"
_PLACE = re.compile(r" - at `\$[\w.\[\]]*`$")
_WRITE = msgspec.json.Encoder().encode
_READ = {name: msgspec.json.Decoder(event).decode for name, event in EVENT_TYPES.items()}
_READERS: dict[tuple[str, int], Callable[[bytes | str], Any]] = {
    (name, schema): read for name, read in _READ.items() for schema in range(1, SCHEMAS[name] + 1)
} | dict(UPCASTERS)
KINDS: Mapping[tuple[str, int], type[Any]] = {
    (name, schema): EVENT_TYPES[name] for name, schema in _READERS if name in EVENT_TYPES
}
"""What `decode` makes of a stored name and schema number."""
decode_meta = msgspec.json.Decoder(Meta).decode


def encode(event: object) -> tuple[str, int, bytes]:
    """Name, schema number and JSON of an event. Raises `Poison` when it would not be read back as the same."""
    kind = type(event)
    name = kind.__name__
    if EVENT_TYPES.get(name) is not kind:
        raise UnknownEvent(type=name, schema=SCHEMAS.get(name, 1))
    try:
        data = _WRITE(event)
        same = _READ[name](data) == event
    except (TypeError, ValueError, RecursionError) as error:
        raise Poison(f"{name} cannot be stored ({type(error).__name__})") from None  # its text repeats the content
    if not same:
        raise Poison(f"{name} would not be read back as it was written")
    if _NUL in data and _has_nul(orjson.loads(data)):
        raise Poison(f"{name} has a NUL character in a text, which jsonb does not take")
    return name, SCHEMAS[name], data


def _has_nul(value: object) -> bool:
    if isinstance(value, dict):
        return any(_has_nul(part) for pair in value.items() for part in pair)
    if isinstance(value, list):
        return any(_has_nul(part) for part in value)
    return isinstance(value, str) and "\0" in value


def decode(name: str, schema: int, data: bytes | str) -> Any:  # noqa: ANN401 - of the type that the name says
    """The event. Raises `UnknownEvent` for a name or schema number that this code does not know."""
    read = _READERS.get((name, schema))
    if read is None:
        raise UnknownEvent(type=name, schema=schema)
    try:
        return read(data)
    except (ValueError, RecursionError) as error:
        raise Poison(f"stored {name} is damaged: {_problem(error)}") from None  # as above


def _problem(error: Exception) -> str:
    """What is wrong and where, without the value itself: msgspec quotes it in what begins with "Invalid"."""
    words = str(error)
    if not words.startswith("Invalid"):
        return words
    place = _PLACE.search(words)
    return f"invalid value{place[0] if place else ''}"


def encode_meta(meta: Meta) -> bytes:
    """JSON of where events come from, without what is empty. Raises `Poison` as `encode` does."""
    try:
        data = _WRITE(meta)
        same = decode_meta(data) == meta
    except (TypeError, ValueError) as error:
        raise Poison(f"metadata cannot be stored ({type(error).__name__})") from None
    if not same:
        raise Poison("metadata would not be read back as it was written")
    return data


def event_schemas() -> dict[str, dict[str, Any]]:
    """The JSON Schema of every event as it is stored, by name."""
    return {name: _schema(kind) for name, kind in sorted(EVENT_TYPES.items())}


def _schema(kind: type[Any]) -> dict[str, Any]:
    parts = msgspec.json.schema(kind)["$defs"]
    event = parts.pop(kind.__name__)
    for field in msgspec.structs.fields(kind):
        if field.type in (datetime, datetime | None):
            event["properties"][field.name]["format"] = "date-time"  # msgspec says so only where a zone is demanded
    title = {"title": f"{kind.__name__}, schema {kind.SCHEMA}"}
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **event, **title, "$defs": parts}
