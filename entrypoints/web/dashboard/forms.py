"""Parse form fields. Each function raises `CommandRefused` with the field and the problem."""

import re
from collections.abc import Iterator
from enum import StrEnum
from typing import TypeVar

from werkzeug import Request

from orderwright.application.commands.validation import one_of
from orderwright.application.submission import parse_note
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused

E = TypeVar("E", bound=StrEnum)

_ID = re.compile(r"[0-9a-f]{32}")
_UNITS = re.compile(r"[0-9]{1,9}")
_LINE = re.compile(r"line-([0-9]{1,6})")


def note(request: Request) -> str:
    """Parse the optional note."""
    return parse_note(request.form.get("note", "").strip(), "note")


def required_reason(request: Request) -> str:
    """Parse the required reason."""
    if not (reason := parse_note(request.form.get("note", "").strip(), "reason")):
        raise CommandRefused("is required; it is stored with the change", field="reason")
    return reason


def choice(request: Request, name: str, kind: type[E]) -> E:
    """Parse a value of an enum."""
    return one_of(kind, request.form.get(name, ""), name)


def number(request: Request, name: str, *, maximum: int) -> int:
    """Parse a whole number. An empty field is 0."""
    text = request.form.get(name, "").strip() or "0"
    if not _UNITS.fullmatch(text) or int(text) > maximum:
        raise CommandRefused(f"must be a whole number up to {maximum}", field=name)
    return int(text)


def idempotency_key(request: Request) -> str:
    """Return the form's random ID, so that submitting it twice has one effect."""
    form_id = request.form.get("id", "")
    if not _ID.fullmatch(form_id):
        raise CommandRefused("the form is incomplete: reload the page")
    return form_id


def lines(request: Request) -> list[tuple[int, int]]:
    """Return (line number, quantity) for each line with a quantity above 0."""
    return list(_lines(request))


def _lines(request: Request) -> Iterator[tuple[int, int]]:
    for name, text in request.form.items():
        if (line := _LINE.fullmatch(name)) and (text := text.strip()):
            if not _UNITS.fullmatch(text):
                raise CommandRefused("must be a whole number of units", field=f"line {line[1]}")
            if int(text):
                yield int(line[1]), int(text)


def parse_id(text: str, field: str = "order") -> str:
    """Validate and encode an ID from a URL."""
    return keys.encode_id(keys.validate_id(text, field))
