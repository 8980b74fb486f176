"""Encode events as JSON for storage, and decode stored events.

Each stored event has a type name and a schema version. The decoder raises `UnknownEvent` if it does not recognize the
name or the version. It converts events with an older schema version to the current version.

The decoder rejects a field value of the wrong type. It ignores unknown fields, so an older release can still read an
event to which a newer release has added fields.

Event constructors do not validate their arguments, so an event may contain an invalid value. The encoder detects such a
value by decoding the JSON that it has just produced. This check keeps unreadable events out of the database.
"""

import re
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

import msgspec
import orjson

from orderwright.application.pipeline.ports.store import Meta
from orderwright.domain.errors import Poison, UnknownEvent
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.domain.text import encode_text
from orderwright.infrastructure.serialization.upcasters import UPCASTERS

SCHEMAS: Mapping[str, int] = {name: event.SCHEMA for name, event in EVENT_TYPES.items()}
_NUL = rb"\u0000"
_ERROR_PATH = re.compile(r" - at `\$[\w.\[\]]*`$")
_WRITE = msgspec.json.Encoder(enc_hook=encode_text).encode
_READ = {name: msgspec.json.Decoder(event).decode for name, event in EVENT_TYPES.items()}
_READERS: dict[tuple[str, int], Callable[[bytes | str], Any]] = {
    (name, schema): read for name, read in _READ.items() for schema in range(1, SCHEMAS[name] + 1)
} | dict(UPCASTERS)
KINDS: Mapping[tuple[str, int], type[Any]] = {
    (name, schema): EVENT_TYPES[name] for name, schema in _READERS if name in EVENT_TYPES
}
"""The event type that `decode` returns for each stored name and schema version."""
decode_meta = msgspec.json.Decoder(Meta).decode


def encode(event: object) -> tuple[str, int, bytes]:
    """Return the event's name, schema version and JSON. Raise `Poison` if it does not survive a round trip."""
    kind = type(event)
    name = kind.__name__
    if EVENT_TYPES.get(name) is not kind:
        raise UnknownEvent(type=name, schema=SCHEMAS.get(name, 1))
    try:
        data = _WRITE(event)
        round_trips = _READ[name](data) == event
    except (TypeError, ValueError, RecursionError) as error:
        path = _ERROR_PATH.search(str(error))
        reason = type(error).__name__ + (path[0] if path else "")
        raise Poison(f"{name} cannot be stored ({reason})") from None  # the cause quotes event data
    if not round_trips:
        raise Poison(f"the event {name} cannot be stored: its values change when converted to JSON and back")
    if _NUL in data and _has_nul(orjson.loads(data)):
        raise Poison(f"{name} contains a NUL character, which jsonb cannot store")
    return name, SCHEMAS[name], data


def _has_nul(value: object) -> bool:
    if isinstance(value, dict):
        return any(_has_nul(part) for pair in value.items() for part in pair)
    if isinstance(value, list):
        return any(_has_nul(part) for part in value)
    return isinstance(value, str) and "\0" in value


def decode(name: str, schema: int, data: bytes | str) -> Any:  # noqa: ANN401 - the type depends on `name`
    """Decode an event. Raise `UnknownEvent` for an unknown name or schema version, and `Poison` for corrupt data."""
    read = _READERS.get((name, schema))
    if read is None:
        raise UnknownEvent(type=name, schema=schema)
    try:
        return read(data)
    except (ValueError, RecursionError) as error:
        raise Poison(f"stored {name} is damaged: {_redacted_error(error)}") from None  # the cause quotes event data


def _redacted_error(error: Exception) -> str:
    """Describe a decoding error without the value, which msgspec quotes in messages that start with "Invalid"."""
    message = str(error)
    if not message.startswith("Invalid"):
        return message
    path = _ERROR_PATH.search(message)
    return f"invalid value{path[0] if path else ''}"


def encode_meta(meta: Meta) -> bytes:
    """Encode event metadata, omitting empty fields. Raise `Poison` if it does not survive a round trip."""
    try:
        data = _WRITE(meta)
        round_trips = decode_meta(data) == meta
    except (TypeError, ValueError) as error:
        raise Poison(f"metadata cannot be stored ({type(error).__name__})") from None
    if not round_trips:
        raise Poison("event metadata cannot be stored: its values change when converted to JSON and back")
    return data


def event_schemas() -> dict[str, dict[str, Any]]:
    """Return the JSON Schema of every stored event type, by name."""
    return {name: _schema(kind) for name, kind in sorted(EVENT_TYPES.items())}


def _schema(kind: type[Any]) -> dict[str, Any]:
    parts = msgspec.json.schema(kind)["$defs"]
    event = parts.pop(kind.__name__)
    for field in msgspec.structs.fields(kind):
        if field.type in (datetime, datetime | None):
            event["properties"][field.name]["format"] = "date-time"  # msgspec sets it only if a time zone is required
    title = {"title": f"{kind.__name__}, schema {kind.SCHEMA}"}
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **event, **title, "$defs": parts}
