"""Cache stock state in each worker, so that the worker reads as little as possible while it holds a stock lock.

Before a worker locks a SKU, the worker loads the latest stock snapshot and the events that follow the snapshot. After
locking the SKU, the worker needs to read only the events that are not yet in the cache. The worker saves a new snapshot
after a set number of events.
"""

from collections import Counter, OrderedDict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta

from orderwright.application.pipeline.ports.store import RecordedEvent, StockStore, Transaction
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.process.steps import StockBook
from orderwright.domain.stock import Ledger

MAX_STREAMS = 10_000
MAX_ENTRIES = 1_000_000  # limit on allocations, backorders and reservations across all cached streams
EVENTS_PER_READ = 500
STREAMS_PER_READ = 100
NEVER = datetime.min.replace(tzinfo=UTC)
FRESH_FOR = timedelta(seconds=0.5)  # so few events arrive in this time that reading them under the lock is cheap
POOLED_FOR = timedelta(seconds=1)


def snapshot_interval(ledger: Ledger) -> int:
    """Return the number of events between snapshots. Large ledgers are snapshotted less often."""
    return 100 if len(ledger) < 1_000 else 500


class StockCache:
    """LRU cache of stock ledgers. Not thread-safe. Remains consistent after `StoreUnavailable`."""

    def __init__(self, store: StockStore, clock: Callable[[], datetime], *, save_snapshots: bool = True) -> None:
        self._save_snapshots = save_snapshots
        self._store = store
        self._clock = clock
        self._ledgers: OrderedDict[str, Ledger] = OrderedDict()
        self._refreshed_at: dict[str, datetime] = {}
        self._entries: Counter[str] = Counter()
        self._snapshots_due: set[str] = set()

    def __len__(self) -> int:
        return len(self._ledgers)

    def __contains__(self, stream: str) -> bool:
        return stream in self._ledgers

    def read(self, streams: Collection[str], *, max_age: timedelta = FRESH_FOR) -> None:
        """Load these streams without locking them, or refresh those that were read at least `max_age` ago."""
        uncached = sorted(stream for stream in set(streams) if stream not in self._ledgers)
        since = self._clock() - max_age
        if stale := [
            stream for stream in set(streams).difference(uncached) if self._refreshed_at.get(stream, NEVER) <= since
        ]:
            self._catch_up(stale)
        for chunk in batches(uncached, STREAMS_PER_READ):
            snapshots = self._store.snapshots(chunk)
            self._ledgers.update((stream, Ledger(*snapshots.get(stream, (None, 0)))) for stream in chunk)
            self._catch_up(chunk)
            self._renew_snapshots()
        self._renew_snapshots()

    def book(self, streams: Iterable[str]) -> StockBook:
        """Return the cached state of these streams."""
        return StockBook({stream: self._ledgers[stream] for stream in streams})

    def locked_book(self, transaction: Transaction, streams: Collection[str], extra_locks: Iterable[str]) -> StockBook:
        """Lock the streams and the additional keys until commit, and return the current stock.

        Afterwards, the caller must either mark the streams as committed or evict them.
        """
        self.lock(transaction, streams, extra_locks)
        return self.book(streams)

    def lock(
        self, transaction: Transaction, streams: Collection[str], extra_locks: Iterable[str]
    ) -> Sequence[RecordedEvent]:
        """Lock and refresh the streams as `locked_book` does, and return the events that the cache had missed."""
        versions = {stream: self._ledgers[stream].version for stream in streams}
        missed = transaction.lock([*streams, *extra_locks], versions)
        for recorded in missed:
            self._ledgers[recorded.stream].apply(recorded.event)
        return missed

    def mark_committed(self, streams: Iterable[str]) -> None:
        """Mark the changes to these streams as committed, and evict old entries if the cache is full."""
        now = self._clock()
        for stream in streams:
            ledger = self._ledgers.get(stream)
            if ledger is not None:  # a ledger without open orders is falsy
                self._track_growth(stream, ledger, ledger.settle())
                self._ledgers.move_to_end(stream)
                self._refreshed_at[stream] = now
        while len(self._ledgers) > MAX_STREAMS or (self._entries.total() > MAX_ENTRIES and len(self._ledgers) > 1):
            self.evict([next(iter(self._ledgers))])

    def evict(self, streams: Iterable[str]) -> None:
        """Evict these streams."""
        for stream in streams:
            self._ledgers.pop(stream, None)
            self._refreshed_at.pop(stream, None)
            self._entries.pop(stream, None)
            self._snapshots_due.discard(stream)

    def clear(self) -> None:
        """Evict all streams."""
        self.evict(list(self._ledgers))

    def _catch_up(self, streams: Sequence[str]) -> None:
        read, refreshed_at = Counter[str](), dict.fromkeys(streams, self._clock())
        while streams:
            new_events = self._store.events(
                {stream: self._ledgers[stream].version for stream in streams}, EVENTS_PER_READ
            )
            for stream, events in new_events.items():
                for event in events:
                    self._ledgers[stream].apply(event)
                read[stream] += len(events)
            streams = [stream for stream, events in new_events.items() if len(events) == EVENTS_PER_READ]
        self._refreshed_at |= refreshed_at
        self._snapshots_due |= {
            stream for stream, count in read.items() if count >= snapshot_interval(self._ledgers[stream])
        }

    def _track_growth(self, stream: str, ledger: Ledger, new: int) -> None:
        self._entries[stream] = len(ledger)
        interval = snapshot_interval(ledger)
        if ledger.version // interval != (ledger.version - new) // interval:
            self._snapshots_due.add(stream)

    def _renew_snapshots(self) -> None:
        if self._snapshots_due and self._save_snapshots:
            ledgers = {stream: self._ledgers[stream] for stream in self._snapshots_due}
            self._store.save_snapshots({stream: (ledger.stock(), ledger.version) for stream, ledger in ledgers.items()})
            self._snapshots_due.clear()


class StockCachePool:
    """Lends caches to the threads of a process, so that a request does not load all reservations of a popular SKU.

    Unlike a worker, a client does not notice that a restore has removed the events which it has cached. The pool therefore
    discards each cache after `POOLED_FOR`, which is shorter than any restore or failover.
    """

    def __init__(self, store: StockStore, clock: Callable[[], datetime], *, save_snapshots: bool = True) -> None:
        self._save_snapshots = save_snapshots
        self._store = store
        self._clock = clock
        self._idle: list[tuple[StockCache, datetime]] = []

    @contextmanager
    def borrow(self) -> Iterator[StockCache]:
        """Lend a cache. The borrower commits or undoes its changes. After an error, the cache is discarded."""
        now = self._clock()
        cache, created_at = StockCache(self._store, self._clock, save_snapshots=self._save_snapshots), now
        with suppress(IndexError):
            idle = self._idle.pop()
            if timedelta(0) <= now - idle[1] < POOLED_FOR:
                cache, created_at = idle
        yield cache
        self._idle.append((cache, created_at))
