"""In-memory fake of the stock snapshot store."""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime

from orderwright.application.pipeline.ports.store import RecordedEvent
from orderwright.domain.stock import (
    AllocationReleased,
    BookingEvent,
    Stock,
    StockEvent,
    StockExpected,
    StockReceived,
    movements,
)
from orderwright.domain.streams import warehouse_and_sku
from orderwright.infrastructure.serialization import stock_snapshot


class MemoryStock:
    """A `StockStore` that reads events through `read`. Snapshots are serialized so callers cannot mutate them."""

    def __init__(
        self,
        read: Callable[[Mapping[str, int]], Sequence[RecordedEvent]],
        is_done: Callable[[str], bool],
        all_events: Callable[[], Sequence[RecordedEvent]],
    ) -> None:
        self._all_events = all_events
        self._is_done = is_done
        self._read = read
        self._snapshots: dict[str, tuple[bytes, int]] = {}

    def snapshots(self, streams: Sequence[str]) -> Mapping[str, tuple[Stock, int]]:
        by_stream = {stream: self._snapshots[stream] for stream in streams if stream in self._snapshots}
        return {
            stream: (stock_snapshot.decode(state), version)
            for stream, (state, version) in by_stream.items()
            if self._read({stream: version - 1})
        }

    def save_snapshots(self, stocks: Mapping[str, tuple[Stock, int]]) -> None:
        self._snapshots |= {
            stream: (stock_snapshot.encode(stock), version) for stream, (stock, version) in stocks.items()
        }

    def events(self, after: Mapping[str, int], limit: int) -> Mapping[str, Sequence[StockEvent]]:
        by_stream: dict[str, list[StockEvent]] = {}
        for recorded in self._read(after):
            if recorded.version <= after[recorded.stream] + limit:
                by_stream.setdefault(recorded.stream, []).append(recorded.event)
        return by_stream

    def recorded_events(self, stream: str, *, after: int, limit: int) -> Sequence[RecordedEvent]:
        return self._read({stream: after})[:limit]

    def cursor_key(self) -> bytes:
        return b"memory"

    def booked(self, commands: Sequence[tuple[str, str]]) -> Mapping[str, StockEvent]:
        used = {(stream, command_id) for stream, command_id in commands if self._is_done(command_id)}
        rows = self._read({stream: 0 for stream, _ in used})
        return {row.meta.command_id: row.event for row in rows if (row.stream, row.meta.command_id) in used}

    def versions(self) -> Mapping[str, int]:
        return {row.stream: row.version for row in self._all_events()}

    def skus_like(self, skus: Collection[str]) -> Collection[str]:
        wanted = {sku.lower().lstrip("0") for sku in skus}
        known = {warehouse_and_sku(stream)[1] for stream in self.versions()}
        return {sku for sku in known if sku.lower().lstrip("0") in wanted}

    def moved_by(self, streams: Collection[str], time: datetime) -> Sequence[str]:
        rows = [row for row in self._read(dict.fromkeys(streams, 0)) if row.recorded_at <= time]
        moved = {row.stream for row in rows if movements(row.event) or getattr(row.event, "origin", "")}
        return list(moved | {row.stream for row in rows if hasattr(row.event, "is_tracked")})

    def versions_before(self, times: Mapping[str, datetime]) -> Mapping[str, int]:
        versions = dict.fromkeys(times, 0)
        return versions | {r.stream: r.version for r in self._read(versions) if r.recorded_at < times[r.stream]}

    def bookings(self, after: Mapping[str, int]) -> Sequence[tuple[str, int, BookingEvent]]:
        rows = sorted(self._read(after), key=lambda row: row.position)
        return [(row.stream, row.version, row.event) for row in rows if isinstance(row.event, BookingEvent)]

    def released_parcels(self, times: Mapping[str, datetime]) -> Mapping[str, Sequence[str]]:
        parcels: dict[str, list[str]] = {}
        for row in self._read(self.versions_before(times)):
            if isinstance(row.event, AllocationReleased):
                parcels.setdefault(row.stream, []).append(row.event.fulfillment_id)
        return parcels

    def received(self, deliveries: Sequence[tuple[str, str]]) -> Mapping[tuple[str, str], int]:
        units, wanted = Counter[tuple[str, str]](), set(deliveries)
        for row in self._read({stream: 0 for stream, _ in deliveries}):
            if isinstance(row.event, StockExpected | StockReceived) and (row.stream, row.event.delivery) in wanted:
                units[row.stream, row.event.delivery] += row.event.quantity * isinstance(row.event, StockReceived)
        return dict(units)

    def announcements(self, delivery: str) -> Mapping[str, StockExpected]:
        expected = [row for row in self._all_events() if isinstance(row.event, StockExpected)]
        first = {row.stream: row.event for row in reversed(expected) if row.event.delivery == delivery}
        return dict(sorted(first.items()))

    def warehouses(self) -> Sequence[str]:
        return sorted({warehouse_and_sku(recorded.stream)[0] for recorded in self._all_events()})
