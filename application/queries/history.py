"""Select the events up to a past time or position, for `--as-of` queries and reports."""

import re
import time
from collections.abc import Iterator
from datetime import datetime, timedelta, tzinfo

from orderwright.application.ports.store import EventReader, RecordedEvent
from orderwright.application.support.time_input import parse_time
from orderwright.domain.errors import CommandRefused, StoreUnavailable

AsOf = int | datetime
"""An event position or a time. Both are inclusive."""

PAGE_SIZE = 1000
COMMIT_TIMEOUT_S = 30.0
_POLL_S = 0.01


def parse_as_of(text: str, zone: tzinfo, *, field: str) -> AsOf:
    """Parse a position, time, age, or date, which means the end of that day. Raises `CommandRefused`."""
    if re.fullmatch(r"[0-9]{1,18}", text.strip()):
        return int(text)
    at = parse_time(text, zone, end_of_day=True, field=field)
    # Timelines print milliseconds, and a time copied from there must include its event.
    return at + timedelta(microseconds=999) if re.search(r"\.\d{3}(?!\d)", text) else at


def check_position(store: EventReader, as_of: AsOf) -> None:
    """Reject a position beyond the last event. It is probably a date or a Unix time."""
    if isinstance(as_of, int) and as_of > (head := store.head()):
        raise CommandRefused(f"position {as_of} is after the last event ({head}); write a date as 2026-11-23")


def includes(as_of: AsOf, recorded: RecordedEvent) -> bool:
    """Return whether the event had been recorded by then."""
    return recorded.position <= as_of if isinstance(as_of, int) else recorded.recorded_at <= as_of


def committed_head(store: EventReader) -> int:
    """Return the last position, after waiting for the transactions that may still commit earlier positions."""
    head, deadline = store.head(), time.monotonic() + COMMIT_TIMEOUT_S
    while store.low_water_mark() < head:
        if time.monotonic() > deadline:
            raise StoreUnavailable("an open transaction is delaying the latest events; run `orderwright doctor`")
        time.sleep(_POLL_S)
    return head


def read_category(store: EventReader, category: str, up_to: int) -> Iterator[RecordedEvent]:
    """Yield the events of one stream category in global order, reading one page at a time."""
    after = 0
    while page := store.read_all(after=after, up_to=up_to, limit=PAGE_SIZE, category=category):
        yield from page
        after = page[-1].position
