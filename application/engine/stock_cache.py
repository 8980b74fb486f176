"""What a worker remembers of stock, so that little is left to read while it holds the locks of many articles.

Before the locks a stock is brought up to date from its snapshot, unless that was done a moment ago; under them only what has come since is
read. Every so many events a stock's snapshot is renewed, by whoever appends the event that makes the number full, or finds a long way from the
last one.
"""

from collections import Counter, OrderedDict
from collections.abc import Callable, Collection, Iterable, Sequence
from datetime import UTC, datetime, timedelta

from orderwright.application.ports.store import StockStore, Transaction
from orderwright.domain.process.steps import StockBook
from orderwright.domain.stock import Ledger

STOCKS = 10_000
ENTRIES = 1_000_000  # allocations and waiting orders of all of them
EVENTS_AT_ONCE = 500
STREAMS_AT_ONCE = 100
NEVER = datetime.min.replace(tzinfo=UTC)
RECENT = timedelta(seconds=0.5)  # what comes in the meantime is quickly read under the locks


def snapshot_interval(ledger: Ledger) -> int:
    """The number of events between two snapshots. Those of a large stock are large, so they are fewer."""
    return 100 if len(ledger) < 1_000 else 500


class StockCache:
    """Used by one thread. Whatever raises `StoreUnavailable` leaves it as true as it was."""

    def __init__(self, store: StockStore, clock: Callable[[], datetime], *, save_snapshots: bool = True) -> None:
        self._save_snapshots = save_snapshots
        self._store = store
        self._clock = clock
        self._ledgers: OrderedDict[str, Ledger] = OrderedDict()
        self._seen_at: dict[str, datetime] = {}
        self._entries: Counter[str] = Counter()
        self._due: set[str] = set()

    def __len__(self) -> int:
        return len(self._ledgers)

    def __contains__(self, stream: str) -> bool:
        return stream in self._ledgers

    def read(self, streams: Collection[str]) -> None:
        """Bring these up to date, whoever works on them at the same time."""
        unknown = sorted(stream for stream in set(streams) if stream not in self._ledgers)
        since = self._clock() - RECENT
        if old := [stream for stream in set(streams).difference(unknown) if self._seen_at.get(stream, NEVER) < since]:
            self._catch_up(old)
        for first in range(0, len(unknown), STREAMS_AT_ONCE):
            some = unknown[first : first + STREAMS_AT_ONCE]
            snapshots = self._store.snapshots(some)
            self._ledgers.update((stream, Ledger(*snapshots.get(stream, (None, 0)))) for stream in some)
            self._catch_up(some)
            self._renew_snapshots()
        self._renew_snapshots()

    def book(self, streams: Iterable[str]) -> StockBook:
        """These as they were when they were read last."""
        return StockBook({stream: self._ledgers[stream] for stream in streams})

    def locked_book(self, transaction: Transaction, streams: Collection[str], beside: Iterable[str]) -> StockBook:
        """Lock these, and the keys `beside` them, until the commit: the stocks as they are. Afterwards they are to be settled, or forgotten."""
        versions = {stream: self._ledgers[stream].version for stream in streams}
        for recorded in transaction.lock([*streams, *beside], versions):
            self._ledgers[recorded.stream].apply(recorded.event)
        return self.book(streams)

    def settle(self, streams: Iterable[str]) -> None:
        """What was applied to these is committed."""
        now = self._clock()
        for stream in streams:
            if ledger := self._ledgers.get(stream):
                self._note(stream, ledger, ledger.settle())
                self._ledgers.move_to_end(stream)
                self._seen_at[stream] = now
        while len(self._ledgers) > STOCKS or (self._entries.total() > ENTRIES and len(self._ledgers) > 1):
            self.forget([next(iter(self._ledgers))])

    def forget(self, streams: Iterable[str]) -> None:
        """Read these anew when they are needed again."""
        for stream in streams:
            self._ledgers.pop(stream, None)
            self._seen_at.pop(stream, None)
            self._entries.pop(stream, None)
            self._due.discard(stream)

    def clear(self) -> None:
        """Read everything anew."""
        self.forget(list(self._ledgers))

    def _catch_up(self, streams: Sequence[str]) -> None:
        read, seen_at = Counter[str](), dict.fromkeys(streams, self._clock())
        while streams:
            news = self._store.events({stream: self._ledgers[stream].version for stream in streams}, EVENTS_AT_ONCE)
            for stream, events in news.items():
                for event in events:
                    self._ledgers[stream].apply(event)
                read[stream] += len(events)
            streams = [stream for stream, events in news.items() if len(events) == EVENTS_AT_ONCE]
        self._seen_at |= seen_at
        self._due |= {stream for stream, count in read.items() if count >= snapshot_interval(self._ledgers[stream])}

    def _note(self, stream: str, ledger: Ledger, new: int) -> None:
        self._entries[stream] = len(ledger)
        interval = snapshot_interval(ledger)
        if ledger.version // interval != (ledger.version - new) // interval:
            self._due.add(stream)

    def _renew_snapshots(self) -> None:
        if self._due and self._save_snapshots:
            ledgers = {stream: self._ledgers[stream] for stream in self._due}
            self._store.keep({stream: (ledger.stock(), ledger.version) for stream, ledger in ledgers.items()})
            self._due.clear()
