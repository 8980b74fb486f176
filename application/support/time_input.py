"""Parse the dates, times and durations that users type. Times without a UTC offset are in the shop's time zone."""

import re
from datetime import UTC, date, datetime, time, timedelta, tzinfo

from orderwright.domain.errors import CommandRefused

_AGE = re.compile(r"(\d{1,6})(s|m|min|h|d)")
_DURATION = re.compile(r"([0-9]{1,8}(?:\.[0-9]+)?) ?(s|m|min|h|d)")
_UNITS = {"s": "seconds", "m": "minutes", "min": "minutes", "h": "hours", "d": "days"}
_MAX_DATE_LENGTH = len("2026-11-23")


def parse_time(
    text: str, zone: tzinfo, *, now: datetime | None = None, end_of_day: bool = False, field: str | None = None
) -> datetime:
    """Parse an ISO 8601 date or time, or an age such as `2h`, into UTC. Raises `CommandRefused`, naming `field`.

    A date means the start of that day, or its last microsecond with `end_of_day`. A local time that a clock change
    skips or repeats uses the offset from before the change.
    """
    text = text.strip()
    age = _AGE.fullmatch(text)
    try:
        if age:
            return (now or datetime.now(UTC)).astimezone(UTC) - timedelta(**{_UNITS[age[2]]: int(age[1])})
        at = datetime.fromisoformat(text.replace(" UTC", "Z"))
        if end_of_day and len(text) <= _MAX_DATE_LENGTH:
            return start_of_day(at.date() + timedelta(days=1), zone) - timedelta.resolution
        return at.replace(tzinfo=at.tzinfo or zone).astimezone(UTC)
    except OverflowError:
        problem = "is too far in the past" if age else "is out of range"
    except ValueError:
        problem = "is neither an age (30m, 2h, 7d) nor a date or time (2026-11-23, 2026-11-23T12:00)"
    raise CommandRefused(f"{text[:40]!a} {problem}", field=field)


def parse_time_of_day(text: str, zone: tzinfo, *, field: str | None = None) -> datetime:
    """Parse like `parse_time`, but refuse a date without a time."""
    at = parse_time(text, zone, field=field)
    if len(text.strip()) <= _MAX_DATE_LENGTH and not is_age(text):
        raise CommandRefused(f"{text.strip()} needs a time of day, as in {text.strip()}T06:00", field=field)
    return at


def parse_seconds(text: str) -> float:
    """Parse a duration with a unit, such as `15m` or `1.5h`, into seconds. Raises `ValueError`."""
    duration = _DURATION.fullmatch(text.strip())
    if duration is None:
        raise ValueError(f"{text[:40]!a} is not a duration such as 90s, 15m, 2h or 30d")
    return timedelta(**{_UNITS[duration[2]]: float(duration[1])}).total_seconds()


def is_age(text: str) -> bool:
    """Return whether the text names a time relative to now, such as `2h`."""
    return bool(_AGE.fullmatch(text.strip()))


def parse_date(text: str, *, field: str | None = None) -> date:
    """Parse an ISO 8601 date. Raises `CommandRefused`, naming `field`."""
    try:
        day = date.fromisoformat(text.strip())
    except ValueError:
        raise CommandRefused(f"{text[:40]!a} is not a date; use YYYY-MM-DD, such as 2026-11-23", field=field) from None
    if not date.min < day < date.max:
        raise CommandRefused(f"the date {day} is out of range; check the year", field=field)
    return day


def start_of_day(day: date, zone: tzinfo) -> datetime:
    """Return the UTC time at which `day` begins in `zone`."""
    return datetime.combine(day, time.min, zone).astimezone(UTC)
