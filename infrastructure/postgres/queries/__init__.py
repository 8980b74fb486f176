"""Loads named SQL statements. Each statement in a file starts with a `-- name: <name>` line.

`load("events")` returns the statements of `events.sql`. The files are package data, so this also works in a wheel.
"""

import re
from functools import cache
from importlib.resources import files

_NAME_HEADER = re.compile(r"^-- name: (\w+)$", re.MULTILINE)


@cache
def load(file_stem: str) -> dict[str, bytes]:
    """Return a file's statements by name, as bytes to discourage formatting values into them."""
    text = files(__name__).joinpath(f"{file_stem}.sql").read_text(encoding="utf-8")
    parts = _NAME_HEADER.split(text)[1:]
    return {name: body.strip().encode() for name, body in zip(parts[::2], parts[1::2], strict=True)}
