"""From data to HTML. Whatever people have typed stays text: it is escaped, and characters that turn or hide what stands around them are written out."""

import re
from datetime import datetime
from functools import cache
from hashlib import sha256
from importlib.resources import files
from typing import Any
from uuid import uuid4

import orjson
from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from orderwright.entrypoints.web.dashboard import labels

_TURNING = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]")


def plain(value: object) -> object:
    """What stands in a page for a value."""
    if value is None:
        return ""
    if isinstance(value, str) and not isinstance(value, Markup):
        return _TURNING.sub(lambda found: f"\\u{ord(found[0]):04x}", value)
    return value


def at(moment: datetime | str | None) -> Markup:
    """A time as people read it; the script turns it into that of their own clock."""
    if moment is None:
        return Markup("")
    when = datetime.fromisoformat(moment) if isinstance(moment, str) else moment
    return Markup('<time datetime="{}">{}</time>').format(
        when.isoformat(timespec="seconds"), f"{when:%Y-%m-%d %H:%M} UTC"
    )


def as_json(data: Any) -> str:  # noqa: ANN401 - whatever an event holds
    """Data for whoever wants to see all of it."""
    return orjson.dumps(data, default=str, option=orjson.OPT_INDENT_2 | orjson.OPT_NON_STR_KEYS).decode()


@cache
def static(name: str) -> bytes:
    """One of our own files."""
    return files(__package__).joinpath("static", name).read_bytes()


@cache
def version(name: str) -> str:
    """Changes with the file, so that no browser goes by an old one."""
    return sha256(static(name)).hexdigest()[:12]


@cache
def environment() -> Environment:
    """The templates."""
    made = Environment(
        loader=PackageLoader(__package__),
        autoescape=True,
        undefined=StrictUndefined,
        finalize=plain,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    made.filters |= {"at": at, "lasting": labels.format_duration, "as_json": as_json}
    made.globals |= {"words": labels, "version": version, "fresh": lambda: uuid4().hex}
    return made
