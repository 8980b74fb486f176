"""Walks through the global order of events, a page at a time."""

from collections.abc import Callable, Iterator
from typing import Any

from orderwright.application.ports.store import Reader

PAGE = 1000

Progress = Callable[[int, int], object]


def walk(
    store: Reader, up_to: int, category: str | None, on_progress: Progress, *, after: int = 0
) -> Iterator[tuple[str, Any]]:
    """Stream and event of everything after one position and up to another."""
    while page := store.read_all(after=after, up_to=up_to, limit=PAGE, category=category):
        yield from ((recorded.stream, recorded.event) for recorded in page)
        after = page[-1].position
        on_progress(after, up_to)
