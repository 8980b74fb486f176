"""Find differences between the pipeline's own records and external records.

This module compares recorded payments with the payment gateway's transactions. It also compares recorded stock levels
with a physical stock count.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Protocol

from orderwright.application.feed.reader import Progress
from orderwright.application.ports.payment_bindings import PaymentBindings
from orderwright.application.ports.store import QueryStore, StockStore
from orderwright.application.queries.point_in_time import HistoryStore
from orderwright.application.reconcile.exported_payments import ExportReconciler
from orderwright.application.reconcile.goods_reconciliation import (
    reconcile_goods,
    reconcile_orders,
    reconcile_transfers,
)
from orderwright.application.reconcile.payments import PaymentReconciler
from orderwright.application.reconcile.provider_payments import PaymentListing, ProviderReconciler
from orderwright.application.reconcile.recent_payments import ReadLedger, RecentOperations
from orderwright.application.reconcile.recent_stock import RecentStockReconciler
from orderwright.application.reconcile.stock import reconcile_stock
from orderwright.domain.process.core.restore import Restore
from orderwright.domain.reconciliation.exported_payments import ExportedPayment
from orderwright.domain.reconciliation.ledgers import Difference, LedgerEntry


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
