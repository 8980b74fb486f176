"""Reconcile recorded payments with the payment gateway's ledger, entry by entry.

The first pass checks that every ledger entry has a matching payment event. The second pass checks that the ledger
contains every payment operation that completed before reconciliation started.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from orderwright.application.feed.reader import LogReader, Progress
from orderwright.application.ports.store import QueryStore, RecordedEvent
from orderwright.application.reconcile.recent_payments import RecentOperations
from orderwright.domain.payment import Authorized
from orderwright.domain.process import payment_stream
from orderwright.domain.reconciliation import ledgers
from orderwright.domain.reconciliation.ledgers import Difference, LedgerEntry, RecordedOperation
from orderwright.domain.streams import order_of_key, require_order_id

GRACE_PERIOD = timedelta(minutes=5)


@dataclass(slots=True)
class PaymentReconciler:
    """One reconciliation against the ledger. Also totals both sides in minor units by (operation, currency).

    `statement` is the whole ledger in pages, or the operations of a period.
    """

    store: QueryStore
    statement: Iterable[Sequence[LedgerEntry]] | RecentOperations
    grace_period: timedelta = GRACE_PERIOD
    on_progress: Progress = lambda _done, _total: None
    recorded_totals: Counter[tuple[str, str]] = field(default_factory=Counter)
    gateway_totals: Counter[tuple[str, str]] = field(default_factory=Counter)
    _ledger_key_hashes: set[int] = field(default_factory=set)

    def compare(self) -> Iterator[Difference]:
        """Yield differences for ledger entries, then for operations missing from the ledger.

        Payments are reloaded for each page of the ledger, in order to recognize captures and refunds that are still in
        progress. Memory use grows by one integer per ledger entry.
        """
        started, log = self.store.now(), LogReader(self.store, self.on_progress)
        pages: Iterable[Sequence[LedgerEntry]]
        if isinstance(self.statement, RecentOperations):
            pages, events = self.statement.entries(log), self.statement.events()
        else:
            pages, events = self.statement, log.events("payment")
        for page in pages:
            yield from self._compare_page(page)
        yield from self._missing_from_ledger(started, events)

    def _compare_page(self, page: Sequence[LedgerEntry]) -> Iterator[Difference]:
        operations = self._load_operations({order_of_key(entry.key) for entry in page})
        now = self.store.now()
        for entry in page:
            self.gateway_totals[entry.operation, entry.amount.currency] += entry.amount.amount
            if hash(entry.key) in self._ledger_key_hashes:
                yield ledgers.duplicate_entry(entry)
                continue
            self._ledger_key_hashes.add(hash(entry.key))
            difference = ledgers.compare_entry(
                entry, operations.get(entry.key), now=now, grace_period=self.grace_period
            )
            if difference:
                yield difference

    def _load_operations(self, order_ids: set[str]) -> dict[str, RecordedOperation]:
        streams = {payment_stream(order_id): 0 for order_id in sorted(order_ids)}
        by_stream: dict[str, list[Any]] = {}
        for recorded in self.store.read(streams):
            by_stream.setdefault(recorded.stream, []).append(recorded.event)
        operations: dict[str, RecordedOperation] = {}
        for events in by_stream.values():
            operations |= ledgers.recorded_operations(events)
        return operations

    def _missing_from_ledger(self, started: datetime, events: Iterable[RecordedEvent]) -> Iterator[Difference]:
        """Yield recorded operations that the ledger lacks, except those completed after `started`."""
        for stored in events:
            stream, event = stored.stream, stored.event
            for recovered in ledgers.recovered_operations(event).values():
                if recovered.amount:
                    self.recorded_totals[recovered.operation, recovered.amount.currency] += recovered.amount.amount
            if type(event) not in ledgers.COMPLETED or not event.reference:
                continue
            in_ledger = hash(event.key) in self._ledger_key_hashes
            recorded = None if in_ledger else self._load_operations({require_order_id(stream)}).get(event.key)
            if not in_ledger and recorded is None:
                continue  # covered by a payment that was captured at authorization
            captured_immediately = isinstance(event, Authorized) and event.taken
            operation = "capture" if captured_immediately else ledgers.COMPLETED[type(event)]
            self.recorded_totals[operation, event.amount.currency] += event.amount.amount
            if recorded is not None and event.at <= started:
                yield ledgers.missing_from_ledger(event.key, recorded)
