"""Generate the event reference from the stored event classes."""

from collections import defaultdict
from collections.abc import Iterator
from enum import Enum
from typing import get_args

from msgspec import Struct
from msgspec.structs import fields

from orderwright.domain.event_types import EVENT_TYPES
from tools.reference.markdown import code_list, field_doc, prose, table, type_name


def blocks() -> list[str]:
    sections = defaultdict(list)
    for event in EVENT_TYPES.values():
        aggregate = event.__module__.split(".")[2].replace("_", " ").capitalize()
        sections[aggregate] += [*_describe(event), f"Schema version: {event.SCHEMA}."]
    value_types = {cls for event in EVENT_TYPES.values() for cls in _types_in(event)} - set(EVENT_TYPES.values())
    for cls in sorted(value_types, key=lambda cls: (cls.__name__, cls.__module__)):
        sections["Value types"] += _describe(cls)
    return [block for title, content in sections.items() for block in (f"## {title}", *content)]


def _describe(cls: type) -> list[str]:
    heading = [f"### {cls.__name__}", prose(cls.__doc__)]
    if issubclass(cls, Enum):
        return [*heading, f"Values: {code_list(member.value for member in cls)}."]
    rows = [
        (
            f"`{field.encode_name}`",
            f"`{type_name(field.type)}`",
            "" if field.required else "yes",
            field_doc(cls, field.name),
        )
        for field in fields(cls)
    ]
    encoding = "Stored as an array, in field order." if cls.__struct_config__.array_like else ""
    return [*heading, table(("Field", "Type", "Optional", "Description"), rows), encoding]


def _types_in(annotation: object) -> Iterator[type]:
    """Yield every struct and enum that a type contains, including itself."""
    children = get_args(annotation)
    if isinstance(annotation, type) and issubclass(annotation, Struct | Enum):
        yield annotation
        if issubclass(annotation, Struct):
            children = tuple(field.type for field in fields(annotation))
    for child in children:
        yield from _types_in(child)
