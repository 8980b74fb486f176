"""Check the stock records against orders, returns and a physical count."""

from collections.abc import Iterator, Mapping

from orderwright.application.ports.store import EventReader
from orderwright.application.reconcile.event_pages import PAGE, Progress, iter_events
from orderwright.application.support.pending_writes import wait_for_head
from orderwright.domain.reconciliation.ledgers import Difference, StockReconciler
from orderwright.domain.reconciliation.returns import ReturnReconciler


def reconcile_stock(
    store: EventReader, counted: Mapping[str, int] | None = None, *, on_progress: Progress = lambda _done, _total: None
) -> Iterator[Difference]:
    """Yield all differences of stock and returns. `counted` maps stock streams to counted units on hand.

    A read can end in the middle of a transaction's events, so only differences that survive a second read are reported.
    """
    ledger, returns, first = StockReconciler(), ReturnReconciler(), wait_for_head(store)

    def differences_after_reading(after: int, up_to: int) -> Iterator[Difference]:
        for number, (stream, event) in enumerate(iter_events(store, up_to, None, on_progress, after=after), 1):
            ledger.read(stream, event)
            returns.read(stream, event)
            if number % PAGE == 0:
                ledger.flush()
        yield from ledger.differences(counted)
        yield from returns.differences()

    if candidates := set(map(hash, differences_after_reading(0, first))):
        yield from (item for item in differences_after_reading(first, wait_for_head(store)) if hash(item) in candidates)
