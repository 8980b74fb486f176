"""Set up the dashboard's Jinja templates and static files.

The templates escape HTML in the values that they display, and replace control characters with visible text.
"""

from contextlib import suppress
from datetime import datetime, tzinfo
from functools import cache, partial
from hashlib import sha256
from importlib.resources import files
from typing import Any
from uuid import uuid4

import orjson
from jinja2 import Environment, pass_context
from markupsafe import Markup

from orderwright.application.files.html_templates import html_environment
from orderwright.application.queries.display_formatting import format_duration
from orderwright.entrypoints.web.dashboard import display_text, formatting, item_wording
from orderwright.entrypoints.web.dashboard.action_buttons import buttons


def time_element(zone: tzinfo, value: datetime | str | None, *, seconds: bool = False) -> Markup:
    """Render a `<time>` element in the shop's time zone. dashboard.js adds the browser's time as a tooltip."""
    if value is None:
        return Markup("")
    when = datetime.fromisoformat(value) if isinstance(value, str) else value
    with suppress(OverflowError):  # a deadline at the end of the year 9999
        when = when.astimezone(zone)
    text = formatting.time(zone, when, seconds=seconds)
    return Markup(f'<time datetime="{when.isoformat(timespec="seconds")}">{text}</time>')  # noqa: S704 - only a date


def as_json(data: Any) -> str:  # noqa: ANN401 - arbitrary event data
    """Format data as indented JSON."""
    return orjson.dumps(data, default=str, option=orjson.OPT_INDENT_2 | orjson.OPT_NON_STR_KEYS).decode()


@cache
def static(name: str) -> bytes:
    """Read a bundled static file."""
    return files(__package__).joinpath("static", name).read_bytes()


@cache
def version(name: str) -> str:
    """Return a static file's content hash, for cache busting."""
    return sha256(static(name)).hexdigest()[:12]


@cache
def environment(zone: tzinfo) -> Environment:
    """Return the shared Jinja environment."""
    env = html_environment(__package__)
    env.filters |= {
        "timestamp": partial(time_element, zone),
        "duration": format_duration,
        "upper_first": lambda text: text[:1].upper() + text[1:],
        "as_json": as_json,
        "money": formatting.money,
        "day": formatting.day,
        "readable": pass_context(lambda context, text: formatting.readable(zone, context["protect"](text))),
        "shop_words": pass_context(partial(item_wording.template_filter, zone=zone)),
    }
    env.globals |= {"labels": display_text, "buttons": buttons, "version": version, "new_form_id": lambda: uuid4().hex}
    return env
