"""What people have typed, checked as the command line checks it. Everything raises `CommandRefused` with the field and what is wrong."""

import re
from collections.abc import Iterator
from enum import StrEnum
from typing import TypeVar

from werkzeug import Request

from orderwright.application.submission import parse_note
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused

E = TypeVar("E", bound=StrEnum)

_ID = re.compile(r"[0-9a-f]{32}")
_UNITS = re.compile(r"[0-9]{1,9}")
_LINE = re.compile(r"line-([0-9]{1,6})")


def note(request: Request) -> str:
    """Why, for those who come after; it may be missing."""
    return parse_note(request.form.get("note", "").strip(), "note")


def because(request: Request) -> str:
    """A reason that must be there."""
    if not (said := parse_note(request.form.get("note", "").strip(), "reason")):
        raise CommandRefused("is missing: say why; it is kept with the decision", field="reason")
    return said


def choice(request: Request, name: str, kind: type[E]) -> E:
    """One of a list."""
    try:
        return kind(request.form.get(name, ""))
    except ValueError:
        raise CommandRefused(f"must be one of {', '.join(kind)}", field=name) from None


def number(request: Request, name: str, *, most: int) -> int:
    """0 where nothing was typed."""
    text = request.form.get(name, "").strip() or "0"
    if not _UNITS.fullmatch(text) or int(text) > most:
        raise CommandRefused(f"must be a whole number up to {most}", field=name)
    return int(text)


def command_id(request: Request) -> str:
    """Each form has an id of its own: sent twice, it does its work once."""
    given = request.form.get("id", "")
    if not _ID.fullmatch(given):
        raise CommandRefused("the form is incomplete: open its page again")
    return f"web:{given}"


def lines(request: Request) -> list[tuple[int, int]]:
    """Units by the number of their line, where any were named."""
    return list(_lines(request))


def _lines(request: Request) -> Iterator[tuple[int, int]]:
    for name, text in request.form.items():
        if (line := _LINE.fullmatch(name)) and (text := text.strip()):
            if not _UNITS.fullmatch(text):
                raise CommandRefused("must be a whole number of units", field=f"line {line[1]}")
            if int(text):
                yield int(line[1]), int(text)


def key(text: str, field: str = "order") -> str:
    """The inner form of a key in an address."""
    return keys.encode_id(keys.checked(text, field))
