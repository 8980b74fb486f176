"""Iterate over the global event log, reading one page at a time."""

from collections.abc import Callable, Iterator
from typing import Any

from orderwright.application.ports.store import EventReader

PAGE = 1000

Progress = Callable[[int, int], object]


def iter_events(
    store: EventReader, up_to: int, category: str | None, on_progress: Progress, *, after: int = 0
) -> Iterator[tuple[str, Any]]:
    """Yield (stream, event) for each position greater than `after` and at most `up_to`."""
    while page := store.read_all(after=after, up_to=up_to, limit=PAGE, category=category):
        yield from ((recorded.stream, recorded.event) for recorded in page)
        after = page[-1].position
        on_progress(after, up_to)
