"""In-memory fake of the stock snapshot store."""

from collections.abc import Callable, Mapping, Sequence

from orderwright.application.ports.store import RecordedEvent
from orderwright.domain.stock import Stock, StockEvent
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

    def booked_quantities(self, command_ids: Mapping[str, str]) -> Mapping[str, int]:
        rows = self._read({stream: 0 for stream, command_id in command_ids.items() if self._is_done(command_id)})
        return {row.stream: row.event.quantity for row in rows if row.meta.command_id == command_ids[row.stream]}

    def warehouses(self) -> Sequence[str]:
        return sorted({warehouse_and_sku(recorded.stream)[0] for recorded in self._all_events()})
