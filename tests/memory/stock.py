"""`application.ports.store.StockStore` in memory."""

from collections.abc import Callable, Mapping, Sequence

from orderwright.application.ports.store import RecordedEvent
from orderwright.domain.stock import Stock, StockEvent
from orderwright.infrastructure.serialization import stock_snapshot


class MemoryStock:
    """Reads by the store's own `read`; snapshots are kept as text, so that nobody can change them."""

    def __init__(self, read: Callable[[Mapping[str, int]], Sequence[RecordedEvent]]) -> None:
        self._read = read
        self._snapshots: dict[str, tuple[bytes, int]] = {}

    def snapshots(self, streams: Sequence[str]) -> Mapping[str, tuple[Stock, int]]:
        """See `application.ports.store.StockStore.snapshots`."""
        found = {stream: self._snapshots[stream] for stream in streams if stream in self._snapshots}
        return {
            stream: (stock_snapshot.decode(state), version)
            for stream, (state, version) in found.items()
            if self._read({stream: version - 1})
        }

    def keep(self, stocks: Mapping[str, tuple[Stock, int]]) -> None:
        """See `application.ports.store.StockStore.keep`."""
        self._snapshots |= {
            stream: (stock_snapshot.encode(stock), version) for stream, (stock, version) in stocks.items()
        }

    def events(self, after: Mapping[str, int], most: int) -> Mapping[str, Sequence[StockEvent]]:
        """See `application.ports.store.StockStore.events`."""
        found: dict[str, list[StockEvent]] = {}
        for recorded in self._read(after):
            if recorded.version <= after[recorded.stream] + most:
                found.setdefault(recorded.stream, []).append(recorded.event)
        return found
