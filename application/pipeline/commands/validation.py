"""Input checks shared by commands. Each raises `CommandRefused` with the name of the field."""

from collections import Counter
from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import TypeVar

from orderwright.application.pipeline import submission
from orderwright.domain.errors import CommandRefused

E = TypeVar("E", bound=StrEnum)

Lines = Mapping[int, int] | Sequence[tuple[int, int]]
"""Quantities by line number. Lines count from 1."""


def one_of(kind: type[E], value: str, field: str = "reason") -> E:
    """Convert text to a member of an enum."""
    try:
        return kind(value)
    except ValueError:
        raise CommandRefused(f"must be one of {', '.join(kind)}", field=field) from None


def positive(value: int, field: str) -> int:
    if type(value) is not int or value < 1:
        raise CommandRefused(f"must be a whole number of at least 1, not {value!r}", field=field)
    return value


def not_negative(value: int, field: str) -> None:
    if value < 0:
        raise CommandRefused(f"must not be negative, but is {value}", field=field)


def required_note(text: str, field: str = "note") -> str:
    """Require a reason, and check it like any note."""
    if not text.strip():
        raise CommandRefused("the reason is empty; give a reason for the audit log", field=field)
    return submission.parse_note(text)


def checked_lines(lines: Lines | None) -> Lines | None:
    """Sort and sum the lines. None means all units. An empty selection is rejected, so that it never means all."""
    if lines is None:
        return None
    pairs = list(lines.items() if isinstance(lines, Mapping) else lines)
    if not pairs or any(type(quantity) is not int or quantity < 1 for _, quantity in pairs):
        raise CommandRefused("specify at least one order line; each quantity must be at least 1", field="lines")
    total = Counter[int]()
    for line, quantity in pairs:
        total[positive(line, "lines")] += quantity
    return tuple(sorted(total.items()))


def check_boolean(value: object, field: str) -> None:
    """Refuse anything but True and False, because a text such as "false" would count as true."""
    if type(value) is not bool:
        raise CommandRefused("must be true or false", field=field)
