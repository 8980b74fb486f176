"""Parse submitted dates and timestamps into UTC, truncated to whole seconds."""

import re
from datetime import UTC, datetime, timedelta, timezone, tzinfo

from pydantic_core import PydanticCustomError

from orderwright.application.time_input import start_of_day

TIMESTAMP_PATTERN = r"^\d{4}-\d\d-\d\d([Tt ]\d\d:\d\d(:\d\d([.,]\d{1,9})?)? ?([Zz]|[+-]\d\d:?\d\d))?$"
_FORMAT_ERROR = "must be a date such as 2026-12-24, or a timestamp with a UTC offset such as 2026-12-24T18:00:00+01:00"

_TIMESTAMP = re.compile(
    r"(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d(?::\d\d)?)(?:[.,]\d{1,9})? ?([Zz]|[+-]\d\d:?\d\d))?", re.ASCII
)
_YEARS = range(1970, 2100)
_DATE_ONLY = "date only"


def parse_timestamp(value: object) -> datetime:
    """Parse RFC 3339 and close variants.

    A date without a time becomes midnight UTC, marked for `localize`. This keeps the order's content hash independent
    of the `time_zone` setting.
    """
    match = _TIMESTAMP.fullmatch(value) if isinstance(value, str) else None
    if match is None:
        raise PydanticCustomError("timestamp", _FORMAT_ERROR)
    day, time, offset = match.groups()
    try:
        timestamp = datetime.fromisoformat(f"{day}T{time or '00:00'}{(offset or 'Z').upper()}").astimezone(UTC)
    except (ValueError, OverflowError):
        raise PydanticCustomError("timestamp", _FORMAT_ERROR) from None
    if timestamp.year not in _YEARS:
        raise PydanticCustomError("timestamp", f"must be between the years {_YEARS[0]} and {_YEARS[-1]}")
    return timestamp if time else timestamp.replace(tzinfo=timezone(timedelta(0), _DATE_ONLY))


def localize(timestamp: datetime | None, zone: tzinfo) -> datetime | None:
    """Resolve a date that was submitted without a time to the start of that day in `zone`."""
    return start_of_day(timestamp.date(), zone) if timestamp and timestamp.tzname() == _DATE_ONLY else timestamp
