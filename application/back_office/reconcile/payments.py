"""Reconcile recorded payments with the payment gateway's ledger, or with a file exported from its dashboard.

The ledger is compared entry by entry. The first pass checks that every ledger entry has a matching payment event. The
second pass checks that the ledger contains every payment operation that completed before reconciliation started.

A reconciliation of a period skips all other operations. An operation belongs to the period if it has an event or a
ledger entry in it. It is then compared with all its events and entries, so the start of the period never separates a
request from its result.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import chain, groupby
from typing import Any

from orderwright.application.pipeline.damaged_orders import omit
from orderwright.application.pipeline.feed.reader import LogReader, Progress
from orderwright.application.pipeline.order_views import History, readable
from orderwright.application.pipeline.ports.store import EventReader, QueryStore, RecordedEvent
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain.errors import CommandRefused
from orderwright.domain.payment import Authorized
from orderwright.domain.reconciliation import exported_payments, ledgers
from orderwright.domain.reconciliation.exported_payments import ExportedPayment, RecordedAuthorization
from orderwright.domain.reconciliation.ledgers import Difference, LedgerEntry, RecordedOperation
from orderwright.domain.streams import order_of_key, payment_stream, require_order_id

CLOCK_SKEW = timedelta(hours=1)
"""How much earlier than Orderwright a gateway may date the same operation."""
ORDERS_PER_READ = 200

ReadLedger = Callable[[datetime | None], Iterable[Sequence[LedgerEntry]]]
"""Returns pages with at least the entries that were posted since a time, or with all entries for None."""

GRACE_PERIOD = timedelta(minutes=5)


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
    for batch in batches(sorted(set(order_ids)), ORDERS_PER_READ):
        for history in readable_payments(store, batch).values():
            yield from history.events


def payment_histories(store: EventReader, order_ids: Iterable[str]) -> Iterator[list[Any]]:
    """Yield one list of payment events for each of these orders. This takes a single read."""
    for history in readable_payments(store, set(order_ids)).values():
        yield [recorded.event for recorded in history.events]


def readable_payments(store: EventReader, order_ids: Collection[str]) -> dict[str, History]:
    """Read only the payment streams of these orders, and omit the damaged ones."""
    return readable(store, order_ids, History.of, streams=map(payment_stream, order_ids))


@dataclass(slots=True)
class PaymentReconciler:
    """One reconciliation against the ledger. Also totals both sides in minor units by (operation, currency).

    `statement` is the whole ledger in pages, or the operations of a period. The totals are complete only after
    `compare()` is fully iterated.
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
        started, log = self.store.now(), LogReader(self.store, self.on_progress, on_damage=omit)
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
        operations: dict[str, RecordedOperation] = {}
        for events in payment_histories(self.store, sorted(order_ids)):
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


@dataclass(slots=True)
class ExportReconciler:
    """One reconciliation against an export. After `compare` finishes, `compared` is the number of exported payments.

    It holds the export in memory, as one small record per payment, and reads the event log in batches. The export
    covers a limited period. A payment that the pipeline recorded outside that period is not reported as missing from it.

    With `skip_older_events`, the events before the export's period are read only if a payment is still unmatched.
    """

    store: EventReader
    export: Iterable[ExportedPayment]
    on_progress: Progress = lambda _done, _total: None
    skip_older_events: bool = False
    compared: int = 0
    _has_intent_ids: bool = False
    _matched: set[ExportedPayment] = field(default_factory=set)

    def compare(self) -> Iterator[Difference]:
        """Yield differences for recorded payments, then for payments that exist only in the export."""
        log = LogReader(self.store, self.on_progress, on_damage=omit)
        by_reference = {reference: exported for exported in self.export for reference in exported.references}
        self._has_intent_ids = any(reference.startswith("pi_") for reference in by_reference)
        times = [exported.at for exported in by_reference.values()]
        if not times:
            return
        oldest, newest, payments = min(times), max(times), dict.fromkeys(by_reference.values())
        unmatched = [payment for payment in payments if payment.has_money()]
        start = log.position_before(oldest - CLOCK_SKEW) if self.skip_older_events else 0
        for reader, after in ((log, start), (LogReader(self.store, self.on_progress, up_to=start, on_damage=omit), 0)):
            for authorization in self._authorizations(reader, after):
                yield from self._compare_payment(authorization, by_reference, oldest, newest)
            unmatched = [payment for payment in unmatched if payment not in self._matched]
            if not unmatched:
                break
        self.compared = len(payments)
        yield from map(exported_payments.missing_from_events, unmatched)

    def _compare_payment(
        self,
        authorization: RecordedAuthorization,
        by_reference: Mapping[str, ExportedPayment],
        oldest: datetime,
        newest: datetime,
    ) -> Iterator[Difference]:
        exported = next(
            (by_reference[reference] for reference in authorization.references() if reference in by_reference), None
        )
        if exported is None:
            if (
                authorization.authorized.reference.startswith("pi_")
                and not self._has_intent_ids
                and oldest <= authorization.authorized.at
            ):
                raise CommandRefused(
                    "the export has no PaymentIntent ID column: export the payments from Stripe again and include "
                    "this column. Alternatively, omit --statement to fetch the payments from Stripe's API"
                )
            if oldest <= authorization.authorized.at <= newest:
                yield exported_payments.missing_from_export(authorization)
            return
        self._matched.add(exported)
        if difference := exported_payments.compare_payment(exported, authorization, newest=newest):
            yield difference

    def _authorizations(self, log: LogReader, after: int) -> Iterator[RecordedAuthorization]:
        """Yield the authorizations that were recorded after a position, reading their payments page by page."""
        for page in log.pages("payment", after=after):
            keys = [recorded.event.key for recorded in page if isinstance(recorded.event, Authorized)]
            requested = set(keys)
            for events in payment_histories(self.store, map(order_of_key, keys)) if keys else ():
                authorizations = exported_payments.recorded_authorizations(events)
                yield from (item for item in authorizations if item.authorized.key in requested)
