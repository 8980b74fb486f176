"""Select the events up to a given time or event log position, so that queries and reports can show past state."""

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta, tzinfo
from itertools import takewhile
from typing import Protocol, get_args

from orderwright.application.pipeline.damaged_orders import omit
from orderwright.application.pipeline.feed.reader import read_pages, type_names
from orderwright.application.pipeline.order_views import view_of
from orderwright.application.pipeline.ports.event_feed import EventFeed, EventFilter
from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent, StockStore
from orderwright.application.support.time_input import parse_time
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event import Event
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process.core.order_view import OrderView, with_originals
from orderwright.domain.stock import StockEvent
from orderwright.domain.text import Text

AsOf = int | datetime
"""An event position or a time. Both are inclusive."""


class HistoryStore(EventReader, Protocol):
    """An event reader that can also filter by type and time, and read stock snapshots."""

    @property
    def stock(self) -> StockStore: ...

    def open_feed(self) -> EventFeed: ...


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
        raise CommandRefused(
            f"event log position {as_of} is after the last event (position {head}); if you meant a date, use the "
            "format YYYY-MM-DD"
        )


def includes(as_of: AsOf, recorded: RecordedEvent) -> bool:
    """Return whether the event had been recorded by then."""
    return recorded.position <= as_of if isinstance(as_of, int) else recorded.recorded_at <= as_of


def read_history(
    store: HistoryStore, types: Iterable[type[Event]], *, until: AsOf | None = None, since: datetime | None = None
) -> Iterator[Sequence[RecordedEvent]]:
    """Yield the committed events of these types in global order, in non-empty pages. Raises `StoreUnavailable`.

    An event that cannot be decoded is left out, and its order counts as omitted.
    """
    until_time = None if isinstance(until, int) else until
    names = type_names(types)
    reads_orders = not names <= type_names(get_args(StockEvent))
    matching = EventFilter(types=names, with_unknown=reads_orders, since=since, until=until_time)
    for page in read_pages(store.open_feed(), matching, on_damage=omit):
        if events := [recorded for recorded in page.events if until is None or includes(until, recorded)]:
            yield events
        if isinstance(until, int) and page.position >= until:
            return


def order_events(store: EventReader, order_id: str, as_of: AsOf | None = None) -> Sequence[RecordedEvent]:
    """Return an order's events, optionally up to `as_of`. Raises `CommandRefused` if there are none."""
    events = store.read_orders([order_id])
    if not events:
        raise CommandRefused(f"there is no order {decode_id(order_id)}", code="not_found")
    if as_of is None:
        return events
    check_position(store, as_of)
    placed = events[0]
    if not includes(as_of, placed):
        raise CommandRefused(
            Text(
                f"order {decode_id(order_id)} did not exist yet at the requested time: it was placed at ",
                placed.recorded_at,
                f" (event log position {placed.position})",
            )
        )
    return list(takewhile(lambda recorded: includes(as_of, recorded), events))


def with_originals_as_of(store: EventReader, view: OrderView, as_of: AsOf | None) -> OrderView:
    """Return the view with the orders that it replaces, optionally as they were at `as_of`."""
    return with_originals(view, lambda order_id: view_of(order_id, order_events(store, order_id, as_of)))
