"""The base class of the built-in projections, which collect their changes in memory and save them in bulk.

The projector saves after each page of events. A rebuild adds many pages to one buffer, so it writes most rows once.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Protocol

from orderwright.application.pipeline.projections.envelope import EventEnvelope
from orderwright.application.pipeline.projections.projection import Projection, SqlRowStore


class WriteBuffer(Protocol):
    """A projection's unsaved changes. The caller discards the buffer after `save`, and after any exception."""

    def add(self, store: SqlRowStore, events: Sequence[EventEnvelope], /) -> None:
        """Apply one or more events in memory. This method may read from the store, but never writes to it."""

    def size(self) -> int:
        """Return the approximate number of rows in memory."""

    def save(self, store: SqlRowStore) -> None:
        """Write the changes."""


class BuiltInProjection(Projection, ABC):
    """A projection whose rows do not depend on how its events are divided among buffers."""

    built_in = True

    @abstractmethod
    def new_buffer(self) -> WriteBuffer: ...

    def apply(self, store: SqlRowStore, events: Sequence[EventEnvelope]) -> None:
        buffer = self.new_buffer()
        buffer.add(store, events)
        buffer.save(store)
