"""Find differences between the pipeline's own records and external records.

This module compares recorded payments with the payment gateway's transactions. It also compares recorded stock levels
with a physical stock count.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain
from typing import Protocol, get_args

from orderwright.application.back_office.reconcile.payments import (
    ORDERS_PER_READ,
    ExportReconciler,
    PaymentReconciler,
    ReadLedger,
    RecentOperations,
)
from orderwright.application.back_office.reconcile.provider_payments import ProviderReconciler
from orderwright.application.back_office.reconcile.stock import RecentStockReconciler, reconcile_stock
from orderwright.application.pipeline.feed.reader import Progress
from orderwright.application.pipeline.order_views import readable_views
from orderwright.application.pipeline.ports.payment_bindings import PaymentBindings
from orderwright.application.pipeline.ports.providers import PaymentListing
from orderwright.application.pipeline.ports.store import QueryStore, StockStore
from orderwright.application.pipeline.queries.point_in_time import HistoryStore, read_history
from orderwright.application.support.concurrency.batches import batches
from orderwright.domain import stock as stocks
from orderwright.domain.process.core.restore import Restore
from orderwright.domain.reconciliation.exported_payments import ExportedPayment
from orderwright.domain.reconciliation.ledgers import Difference, LedgerEntry
from orderwright.domain.reconciliation.orders import CHECKED_AFTER, order_differences
from orderwright.domain.reconciliation.transfers import TransferReconciler
from orderwright.domain.streams import require_order_id, warehouse_and_sku


class ReconciledStore(QueryStore, HistoryStore, Protocol):
    """The read access that reconciliation needs."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReconciliationQuery:
    """Creates reconcilers. A payment reconciler's totals are complete only after its `compare()` is fully iterated."""

    store: ReconciledStore
    bindings: PaymentBindings
    stock_store: StockStore
    latest_restore: Callable[[], Restore | None]

    def period_start(self, since: datetime) -> datetime:
        """Return `since`, or an earlier time if a restore in the period may have lost earlier events."""
        restore = self.latest_restore()
        return min(since, restore.since) if restore and restore.at >= since else since

    def operations(self, read_ledger: ReadLedger, since: datetime, *, is_file: bool) -> RecentOperations:
        return RecentOperations(self.store, read_ledger, since, is_file)

    def provider(
        self, listing: PaymentListing, since: datetime | None, grace: timedelta, on_progress: Progress
    ) -> ProviderReconciler:
        return ProviderReconciler(self.store, self.bindings, listing, since, grace, on_progress)

    def statement(
        self, pages: Iterator[Sequence[LedgerEntry]] | RecentOperations, grace: timedelta, on_progress: Progress
    ) -> PaymentReconciler:
        return PaymentReconciler(self.store, pages, grace_period=grace, on_progress=on_progress)

    def export(
        self, payments: Iterator[ExportedPayment], on_progress: Progress, *, skip_older_events: bool
    ) -> ExportReconciler:
        return ExportReconciler(self.store, payments, on_progress, skip_older_events)

    def stock(
        self, counted: Mapping[str, int] | None, since: datetime | None, on_progress: Progress
    ) -> Iterator[Difference]:
        """Yield the differences of stock and returns, then those of shipped goods and transfers."""
        if since:
            recent = RecentStockReconciler(self.store, self.stock_store, since, on_progress)
            yield from recent.compare(counted)
            yield from reconcile_orders(self.store, sorted(recent.orders_to_check))
            yield from reconcile_transfers(self.store, since)
        else:
            yield from reconcile_stock(self.store, counted, on_progress=on_progress)
            yield from reconcile_goods(self.store)


def reconcile_goods(store: HistoryStore) -> Iterator[Difference]:
    """Yield the goods that were charged but not sent, sent twice, or booked twice in a transfer.

    Unlike the differences of `reconcile_stock`, these do not mean that the records are damaged, so `doctor` omits them.
    """
    rows = chain.from_iterable(read_history(store, CHECKED_AFTER))
    yield from reconcile_orders(store, (require_order_id(row.stream) for row in rows))
    yield from reconcile_transfers(store)


def reconcile_orders(store: HistoryStore, order_ids: Iterable[str]) -> Iterator[Difference]:
    """Yield the differences between what these orders asked for, were charged for and were sent. IDs may repeat."""
    stocked_skus = {warehouse_and_sku(stream)[1] for stream in store.stock.versions()}
    reported = set[str]()
    for batch in batches(order_ids, ORDERS_PER_READ):
        for view in readable_views(store, sorted(set(batch) - reported)).values():
            for difference in order_differences(view, stocked_skus):
                reported.add(view.order_id)
                yield difference


def reconcile_transfers(store: HistoryStore, since: datetime | None = None) -> Iterator[Difference]:
    """Yield the differences of all transfers, or of those that changed since a time.

    A read can end in the middle of a transaction's events, so only differences that survive a second read are reported.
    """
    changed = _changed_transfers(store, since) if since else None
    if changed == {}:
        return
    start = min(changed.values()) if changed else None

    def differences() -> Iterator[Difference]:
        transfers = TransferReconciler()
        for row in chain.from_iterable(read_history(store, get_args(stocks.BookingEvent), since=start)):
            transfers.read(row.stream, row.event)
        return (item for key, item in transfers.differences() if changed is None or key in changed)

    if candidates := set(differences()):
        yield from (item for item in differences() if item in candidates)


def _changed_transfers(store: HistoryStore, since: datetime) -> dict[tuple[str, str], datetime]:
    """Return when each transfer that changed since a time was first announced, by SKU and delivery ID."""
    skus = defaultdict[str, set[str]](set)
    for row in chain.from_iterable(read_history(store, (stocks.StockReceived, stocks.StockTransferred), since=since)):
        skus[row.event.delivery].add(warehouse_and_sku(row.stream)[1])
    starts = {}
    for delivery in skus:
        announcements = store.stock.announcements(delivery)
        start = min((first.at for first in announcements.values()), default=since)  # a supplier can share the ID
        for stream, first in announcements.items():
            sku = warehouse_and_sku(stream)[1]
            if first.origin and sku in skus[delivery]:
                starts[sku, delivery] = start
    return starts
