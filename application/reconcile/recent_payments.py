"""Select the payment operations of a period, so that reconciliation can skip all others.

An operation belongs to the period if it has an event or a ledger entry in it. It is then compared with all its events
and entries, so the start of the period never separates a request from its result.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import chain, groupby

from orderwright.application.feed.reader import LogReader
from orderwright.application.ports.store import EventReader, RecordedEvent
from orderwright.domain.reconciliation import ledgers
from orderwright.domain.reconciliation.ledgers import LedgerEntry
from orderwright.domain.streams import order_of_key, payment_stream

CLOCK_SKEW = timedelta(hours=1)
"""How much earlier than Orderwright a gateway may date the same operation."""
ORDERS_PER_READ = 200

ReadLedger = Callable[[datetime | None], Iterable[Sequence[LedgerEntry]]]
"""Returns pages with at least the entries that were posted since a time, or with all entries for None."""


@dataclass(slots=True)
class RecentOperations:
    """Both sides of the operations since a time. Iterate `entries` to its end before `events`.

    A file cannot be asked for earlier entries. `not_covered` collects the start times of the operations that it lacks
    and that may precede both the file and the period. They are left out.
    """

    store: EventReader
    read_ledger: ReadLedger
    since: datetime
    is_file: bool = False
    not_covered: list[datetime] = field(default_factory=list)
    _keys: set[str] = field(default_factory=set)

    def entries(self, log: LogReader) -> Iterator[Sequence[LedgerEntry]]:
        """Yield all ledger entries of the operations, in pages."""
        oldest = self.since
        for recorded in log.events("payment", after=log.position_before(self.since)):
            self._keys.update(ledgers.keys_of(recorded.event))
        for entry in chain.from_iterable(self.read_ledger(self.since)):
            self._keys.add(entry.key)
            oldest = min(oldest, entry.at)
        started, missing = self._look_up()
        for page in self._read(min([self.since, *started.values()]) - CLOCK_SKEW, self._keys):
            missing.difference_update(entry.key for entry in page)
            yield page
        if self.is_file:
            earlier = {key for key in missing if started[key] - CLOCK_SKEW < oldest}
            self.not_covered += (started[key] for key in earlier)
            self._keys -= earlier
        elif missing:  # an entry can be much older than its events, as after a restore
            yield from self._read(None, missing)

    def events(self) -> Iterator[RecordedEvent]:
        """Yield all events of the operations."""
        for recorded in read_payments(self.store, map(order_of_key, self._keys)):
            if not self._keys.isdisjoint(ledgers.keys_of(recorded.event)):
                yield recorded

    def _read(self, since: datetime | None, keys: set[str]) -> Iterator[Sequence[LedgerEntry]]:
        return ([entry for entry in page if entry.key in keys] for page in self.read_ledger(since))

    def _look_up(self) -> tuple[dict[str, datetime], set[str]]:
        """Return the time of each operation's first event, and the keys of those that the ledger must contain."""
        started: dict[str, datetime] = {}
        done: set[str] = set()
        for _, stream in groupby(read_payments(self.store, map(order_of_key, self._keys)), lambda item: item.stream):
            events = [recorded.event for recorded in stream]
            for event in events:
                for key in self._keys.intersection(ledgers.keys_of(event)):
                    started.setdefault(key, event.at)
            operations = ledgers.recorded_operations(events)
            done.update(key for key, item in operations.items() if key in self._keys and item.reference)
        return started, done


def read_payments(store: EventReader, order_ids: Iterable[str]) -> Iterator[RecordedEvent]:
    """Yield the payment events of these orders, stream by stream."""
    streams = sorted(set(map(payment_stream, order_ids)))
    for first in range(0, len(streams), ORDERS_PER_READ):
        events = store.read(dict.fromkeys(streams[first : first + ORDERS_PER_READ], 0))
        yield from sorted(events, key=lambda recorded: (recorded.stream, recorded.version))
