"""Pages of events in the global order, read and decoded once for all projections that stand at the same place.

Of an event that no read model looks into only its type is read, which must be known all the same. An event that cannot be decoded does
not fail the page: an `Undecodable` takes its place, and only the projections that read its category stop at it.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from psycopg import capabilities

from orderwright.application.projections.envelope import EventEnvelope, Streams, Undecodable
from orderwright.domain.errors import Poison
from orderwright.domain.event_types import EVENT_TYPES
from orderwright.infrastructure.postgres.database import Connection
from orderwright.infrastructure.postgres.projections.models import ReadModel
from orderwright.infrastructure.postgres.queries import load
from orderwright.infrastructure.serialization import codec

_SQL = load("projections")
_AT_ONCE = 1000 if capabilities.has_stream_chunked() else 1  # rows that are decoded while the database sends the next


@dataclass(frozen=True, slots=True)
class Page:
    """Facts after one position; `last` is the position up to which there is nothing else, `full` says that more may follow."""

    facts: list[EventEnvelope]
    last: int
    full: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Some:
    """Some partitions of so many."""

    partitions: int
    mine: tuple[int, ...]


class Pages:
    """Reads pages and remembers the last one."""

    def __init__(self, *, size: int, models: Iterable[ReadModel]) -> None:
        wanted = list(models)
        looked_into = frozenset[type[Any]]().union(*(model.looks_into for model in wanted))
        self._size = size
        self._categories = frozenset[str]().union(*(model.categories for model in wanted))
        self._unread = [name for name, kind in EVENT_TYPES.items() if kind not in looked_into]
        self._last: tuple[tuple[int, int, Some | None], Page] | None = None

    def read(self, connection: Connection, *, after: int, up_to: int, only: Some | None = None) -> Page:
        """The next page, of all partitions or of some; `up_to` must not be beyond the low-water mark."""
        if self._last is None or self._last[0] != (after, up_to, only):
            self._last = (after, up_to, only), self._read(connection, after, up_to, only)
        return self._last[1]

    def forget(self) -> None:
        """Give the memory back."""
        self._last = None

    def _read(self, connection: Connection, after: int, up_to: int, only: Some | None) -> Page:
        """Planned anew each time: only names that the planner sees are looked up by their hash."""
        arguments: dict[str, Any] = {"after": after, "up_to": up_to, "limit": self._size, "unread": self._unread}
        if only is not None:
            arguments |= {"partitions": only.partitions, "mine": list(only.mine)}
        query = _SQL["page" if only is None else "page_of_partitions"]
        rows = connection.cursor().stream(query, arguments, binary=True, size=_AT_ONCE)
        facts, count, last = self._facts(rows)
        full = count == self._size
        return Page(facts, last if full else up_to, full)

    def _facts(self, rows: Iterable[tuple[Any, ...]]) -> tuple[list[EventEnvelope], int, int]:
        count = position = 0
        facts, streams, wanted, kinds, decode = (
            list[EventEnvelope](),
            Streams(),
            self._categories,
            codec.KINDS,
            codec.decode,
        )
        for position, stream, version, name, schema, data, at, actor in rows:
            count += 1
            category, subject, part = streams[stream]
            if category in wanted:
                event: object = None
                if data is not None or (kind := kinds.get((name, schema))) is None:
                    try:
                        event = decode(name, schema, data or "")
                    except Poison as error:
                        event = Undecodable(str(error))
                    kind = type(event)
                facts.append(EventEnvelope(position, stream, version, kind, event, at, category, subject, part, actor))
        return facts, count, position
