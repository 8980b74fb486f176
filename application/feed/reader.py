"""Read the event log sequentially, one page at a time.

A slow transaction can commit an event after newer events are already visible. The reader does not skip such an event.
"""

import time
from collections.abc import Iterable, Iterator
from difflib import get_close_matches

from orderwright.application.ports.event_feed import EventFeed, EventFilter, FeedPage
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.event import Event
from orderwright.domain.event_types import EVENT_TYPES

POLL_INTERVAL_S = 0.1
COMMIT_TIMEOUT_S = 45.0  # longer than a writer's statement timeout plus its idle timeout


def read_pages(feed: EventFeed, matching: EventFilter, *, after: int = 0, follow: bool = False) -> Iterator[FeedPage]:
    """Yield pages until every event that was stored at the start has been read, or forever with `follow`.

    Yields empty pages while it waits, so that the caller can stop. Raises `CommandRefused` if `after` is past the end
    of the log, and `StoreUnavailable`.
    """
    head = feed.head()
    if after > head:
        raise CommandRefused(
            f"event log position {after} is past the last event ({head}). Check that you are connected to "
            "the right database. If it was restored from a backup, start from an earlier position"
        )
    while follow or after < head:
        deadline = time.monotonic() + COMMIT_TIMEOUT_S
        while (page := feed.read(matching, after, None if follow else head)).position == after:
            if not follow and time.monotonic() > deadline:
                raise StoreUnavailable(
                    f"an open transaction is blocking the events after position {after}; "
                    "try again after that database transaction ends"
                )
            yield page
            time.sleep(POLL_INTERVAL_S)
        after = page.position
        yield page
        if follow and after >= head:  # caught up: let events accumulate instead of querying once per commit
            time.sleep(POLL_INTERVAL_S)
            head = feed.head()


def type_names(types: Iterable[type[Event] | str]) -> frozenset[str]:
    """Return the stored names of event types, given as classes or names. Raises `CommandRefused` for an unknown one."""
    names = frozenset(kind if isinstance(kind, str) else kind.__name__ for kind in types)
    if unknown := sorted(names - EVENT_TYPES.keys()):
        similar = get_close_matches(unknown[0], EVENT_TYPES, n=1)
        advice = f"did you mean {similar[0]}?" if similar else "use a name from the event reference, like OrderPlaced"
        raise CommandRefused(f"unknown event type {unknown[0]!r}; {advice}")
    return names
