"""Read the event log sequentially, one page at a time.

A slow transaction can commit an event after newer events are already visible. To skip no such event, reads stop at the
low-water mark, the position up to which the log is complete. A write in progress prevents the mark from advancing, so
the mark can still be 0 in a process that has just started. The readers in this module therefore wait for it.

A reader first yields the events before one that cannot be decoded, and then raises `DamagedOrder`. With `on_damage`, it
passes the failure to that function instead, and continues after the event.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from difflib import get_close_matches
from functools import partial
from time import monotonic

from orderwright.application.pipeline.damaged_orders import DamagedOrder
from orderwright.application.pipeline.ports.event_feed import EventFeed, EventFilter, FeedPage
from orderwright.application.pipeline.ports.store import EventReader, RecordedEvent
from orderwright.domain.errors import CommandRefused, StoreUnavailable
from orderwright.domain.event import Event
from orderwright.domain.event_types import EVENT_TYPES

POLL_INTERVAL_S = 0.1
COMMIT_TIMEOUT_S = 45.0  # longer than a writer's statement timeout plus its idle timeout
MARK_POLL_INTERVAL_S = 0.02
MARK_TIMEOUT_S = 30.0
PAGE = 1000

Progress = Callable[[int, int], object]
OnDamage = Callable[[DamagedOrder], object] | None


class LogReader:
    """Reads the events that were committed before its construction, or only those up to the position `up_to`.

    The constructor waits for writes in progress, and raises `StoreUnavailable` on timeout. Every read stops at `end`.
    """

    def __init__(
        self,
        store: EventReader,
        on_progress: Progress = lambda _done, _total: None,
        *,
        up_to: int | None = None,
        on_damage: OnDamage = None,
    ) -> None:
        self._store = store
        self._on_damage = on_damage
        self._on_progress = on_progress
        if up_to is None:
            self.end = wait_for_position(store.head(), store.low_water_mark)
        else:
            self.end = min(up_to, wait_for_position(min(up_to, store.head()), store.low_water_mark))

    def position_before(self, since: datetime) -> int:
        """Return the `after` that skips no event recorded at `since` or later. Some older events can follow it."""
        positions = self._store.period_positions(since)
        return min(positions.start - 1, self.end) if positions else self.end

    def pages(
        self, category: str | None = None, *, after: int = 0, size: int = PAGE
    ) -> Iterator[Sequence[RecordedEvent]]:
        """Yield the events after a position in pages that are not empty, and report the progress after each page."""
        read = partial(self._store.read_all, up_to=self.end, limit=size, category=category)
        while (page := FeedPage.of(partial(read, after=after))).position:
            page = _handle_damage(page, after, self._on_damage)
            if page.events:
                yield page.events
            after = page.position
            self._on_progress(after, self.end)

    def events(self, category: str | None = None, *, after: int = 0) -> Iterator[RecordedEvent]:
        """Yield the events after a position one by one."""
        for page in self.pages(category, after=after):
            yield from page


def sample_latest(store: EventReader, category: str, positions: int) -> Sequence[RecordedEvent]:
    """Return a category's events among the last `positions` of the log. A slow write can hide the newest ones."""
    with suppress(StoreUnavailable):
        wait_for_position(store.head(), store.low_water_mark, timeout_s=1)
    return store.read_all(after=max(0, store.head() - positions), limit=positions, category=category)


def read_pages(
    feed: EventFeed, matching: EventFilter, *, after: int = 0, follow: bool = False, on_damage: OnDamage = None
) -> Iterator[FeedPage]:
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
        deadline = monotonic() + COMMIT_TIMEOUT_S
        while (page := feed.read(matching, after, None if follow else head)).position == after:
            if not follow and monotonic() > deadline:
                raise StoreUnavailable(
                    f"an open transaction is blocking the events after position {after}; "
                    "try again after that database transaction ends"
                )
            yield page
            time.sleep(POLL_INTERVAL_S)
        page = _handle_damage(page, after, on_damage)
        after = page.position
        yield page
        if follow and after >= head:  # caught up: let events accumulate instead of querying once per commit
            time.sleep(POLL_INTERVAL_S)
            head = feed.head()


def wait_for_position(position: int, low_water_mark: Callable[[], int], timeout_s: float | None = None) -> int:
    """Wait until the low-water mark reaches `position`, and return the mark. Raises `StoreUnavailable` on timeout."""
    timeout_s = timeout_s or MARK_TIMEOUT_S
    deadline = monotonic() + timeout_s
    while (mark := low_water_mark()) < position:
        if monotonic() > deadline:
            raise StoreUnavailable(
                f"timed out after {timeout_s:.0f} s waiting for event store writes in progress to finish; try again"
            )
        time.sleep(MARK_POLL_INTERVAL_S)
    return mark


def type_names(types: Iterable[type[Event] | str]) -> frozenset[str]:
    """Return the stored names of event types, given as classes or names. Raises `CommandRefused` for an unknown one."""
    names = frozenset(kind if isinstance(kind, str) else kind.__name__ for kind in types)
    if unknown := sorted(names - EVENT_TYPES.keys()):
        similar = get_close_matches(unknown[0], EVENT_TYPES, n=1)
        advice = f"did you mean {similar[0]}?" if similar else "use a name from the event reference, like OrderPlaced"
        raise CommandRefused(f"unknown event type {unknown[0]!r}; {advice}")
    return names


def _handle_damage(page: FeedPage, after: int, on_damage: OnDamage) -> FeedPage:
    """Report the undecodable events. Without `on_damage`, end the page before the first, or fail if it comes next."""
    for failure in page.damaged:
        last = (failure.position or 0) - 1
        if on_damage:
            on_damage(failure)
        elif last > after:
            return FeedPage([recorded for recorded in page.events if recorded.position <= last], last)
        else:
            raise failure
    return page
