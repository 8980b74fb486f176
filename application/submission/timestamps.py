"""Dates and times as people's programs write them, kept in UTC and to the second."""

import re
from datetime import UTC, datetime

from pydantic_core import PydanticCustomError

MOMENT_PATTERN = r"^\d{4}-\d\d-\d\d([Tt ]\d\d:\d\d(:\d\d([.,]\d{1,9})?)? ?([Zz]|[+-]\d\d:?\d\d))?$"
RULE = "must be a date such as 2026-12-24, or a time with its distance from UTC such as 2026-12-24T18:00:00+01:00"

_MOMENT = re.compile(
    r"(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d(?::\d\d)?)(?:[.,]\d{1,9})? ?([Zz]|[+-]\d\d:?\d\d))?", re.ASCII
)
_YEARS = range(1970, 2100)


def read_moment(value: object) -> datetime:
    """RFC 3339 with any offset, and what comes near it; a date alone is the beginning of that day."""
    found = _MOMENT.fullmatch(value) if isinstance(value, str) else None
    if found is None:
        raise PydanticCustomError("moment", RULE)
    day, time, offset = found.groups()
    try:
        moment = datetime.fromisoformat(f"{day}T{time or '00:00'}{(offset or 'Z').upper()}").astimezone(UTC)
    except (ValueError, OverflowError):
        raise PydanticCustomError("moment", RULE) from None
    if moment.year not in _YEARS:
        raise PydanticCustomError("moment", "must lie between the years {first} and {last}", _BOUNDS)
    return moment


_BOUNDS = {"first": _YEARS[0], "last": _YEARS[-1]}
