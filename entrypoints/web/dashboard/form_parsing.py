"""Parse and validate dashboard form fields. An invalid value raises an error that names the field and the problem."""

import re
from contextlib import suppress
from datetime import date
from enum import StrEnum
from typing import TypeVar

from werkzeug import Request

from orderwright.application.pipeline.amounts import parse_major_units
from orderwright.application.pipeline.commands.repetitions import GeneratedKey
from orderwright.application.pipeline.commands.validation import one_of
from orderwright.application.pipeline.submission import parse_note
from orderwright.application.pipeline.submission.refusal import Refusal
from orderwright.application.support.files.text_files import EXCEL_ENCODINGS
from orderwright.application.support.time_input import parse_date
from orderwright.domain import id_encoding
from orderwright.domain.errors import CommandRefused, reason_text
from orderwright.entrypoints.web.dashboard.formatting import money

E = TypeVar("E", bound=StrEnum)

_ID = re.compile(r"[0-9a-f]{32}")
_UNITS = re.compile(r"[0-9]{1,9}")
_POSITION = re.compile(r"[0-9]{1,18}")


def optional_date(request: Request, name: str, *, field: str | None = None) -> date | None:
    entered = request.form.get(name, "").strip()
    return parse_date(entered, field=field or name) if entered else None


def note(request: Request) -> str:
    """Parse the optional note."""
    return parse_note(request.form.get("note", "").strip(), "note")


def required_reason(request: Request) -> str:
    """Parse the required reason."""
    if not (reason := parse_note(request.form.get("note", "").strip(), "reason")):
        raise CommandRefused("a reason is required; explain why you are making this change", field="reason")
    return reason


def choice(request: Request, name: str, kind: type[E]) -> E:
    """Parse a value of an enum."""
    return one_of(kind, request.form.get(name, ""), name)


def upload_encoding(request: Request) -> str | None:
    """Parse the encoding that the user has chosen for an uploaded table. None stands for Unicode."""
    encoding = request.form.get("encoding") or None
    if encoding and encoding not in EXCEL_ENCODINGS:
        raise CommandRefused("choose one of the listed encodings", field="encoding")
    return encoding


def whole_number(request: Request, name: str, *, maximum: int) -> int:
    """Parse a whole number. An empty field is 0."""
    text = request.form.get(name, "").strip() or "0"
    if not _UNITS.fullmatch(text) or int(text) > maximum:
        raise CommandRefused(f"must be a whole number up to {maximum}, without thousands separators", field=name)
    return int(text)


def required_number(request: Request, name: str, *, minimum: int, maximum: int) -> int:
    """Parse a whole number that must be filled in."""
    if (number := whole_number(request, name, maximum=maximum)) < minimum:
        raise CommandRefused(f"must be at least {minimum}", field=name)
    if not request.form.get(name, "").strip():
        raise CommandRefused("a number is required; enter 0 if there are no units", field=name)
    return number


def parse_amount(text: str, currency: str, field: str, *, allow_zero: bool = False) -> int:
    """Convert any form's amount to minor units. Only text exactly as a page prints it may have a symbol or groups."""
    with suppress(CommandRefused):
        printed = parse_major_units(re.sub("^[^0-9]*|,", "", text), currency, allow_zero=allow_zero)
        if money(printed, currency) == text.strip():
            return printed
    return parse_major_units(text, currency, field=field, allow_zero=allow_zero)


def field_errors(error: CommandRefused) -> dict[str, str]:
    """Return the error messages by field. The key is empty for an error about the whole form."""
    if isinstance(error, Refusal):
        return {item.field.removeprefix("ship_to."): item.reason for item in error.errors}
    return {error.field or "": reason_text(error)}


def idempotency_key(request: Request) -> str:
    """Return the form's random ID, so that submitting it twice has one effect."""
    form_id = request.form.get("id", "")
    if not _ID.fullmatch(form_id):
        raise CommandRefused("the submitted form is incomplete: reload the page")
    return GeneratedKey(form_id)


def lines(request: Request, prefix: str = "line") -> list[tuple[int, int]]:
    """Return (line number, quantity) for each field `PREFIX-NUMBER` with a quantity above 0."""
    selected = []
    for name, text in request.form.items():
        if (line := re.fullmatch(prefix + "-([0-9]{1,6})", name)) and (text := text.strip()):
            if not _UNITS.fullmatch(text):
                raise CommandRefused("must be a whole number of units, without thousands separators", field=name)
            if int(text):
                selected.append((int(line[1]), int(text)))
    return selected


def page_position(request: Request) -> int | None:
    """Parse a list's `before` parameter. A missing or invalid value selects the first page."""
    text = request.args.get("before", "").strip()
    return int(text) if _POSITION.fullmatch(text) else None


def parse_id(text: str, field: str = "order") -> str:
    """Validate and encode an ID from a URL."""
    return id_encoding.encode_id(id_encoding.validate_id(text, field))
