"""In-memory reads of the event log by type and time. The pages are tiny, to exercise page boundaries."""

from orderwright.application.pipeline.ports.event_feed import EventFilter, FeedPage
from orderwright.application.pipeline.ports.store import EventReader


class MemoryFeed:
    def __init__(self, store: EventReader) -> None:
        self._store = store
        self.head = store.head

    def read(self, matching: EventFilter, after: int, up_to: int | None) -> FeedPage:
        scanned = self._store.read_all(after=after, up_to=up_to, limit=7)
        events = [
            recorded
            for recorded in scanned
            if type(recorded.event).__name__ in matching.types
            and (matching.since is None or recorded.recorded_at >= matching.since)
            and (matching.until is None or recorded.recorded_at <= matching.until)
        ]
        return FeedPage(events, scanned[-1].position if scanned else after)
