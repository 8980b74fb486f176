"""Check that reserved stock matches what orders need, and that recorded stock levels match a physical count."""

from collections.abc import Iterator, Mapping

from orderwright.application.ports.store import EventReader
from orderwright.application.reconcile.event_pages import PAGE, Progress, iter_events
from orderwright.domain.reconciliation.ledgers import Difference, StockReconciler


def reconcile_stock(
    store: EventReader, counted: Mapping[str, int] | None = None, *, on_progress: Progress = lambda _done, _total: None
) -> Iterator[Difference]:
    """Yield all stock differences. `counted` maps stock streams to counted units on hand.

    A read can end in the middle of a transaction's events, so only differences that survive a second read are reported.
    """
    ledger, first = StockReconciler(), store.low_water_mark()
    _read_into(ledger, store, 0, first, on_progress)
    candidates = {hash(difference) for difference in ledger.differences(counted)}
    if candidates:
        _read_into(ledger, store, first, store.low_water_mark(), on_progress)
        yield from (difference for difference in ledger.differences(counted) if hash(difference) in candidates)


def _read_into(ledger: StockReconciler, store: EventReader, after: int, up_to: int, on_progress: Progress) -> None:
    for number, (stream, event) in enumerate(iter_events(store, up_to, None, on_progress, after=after), 1):
        ledger.read(stream, event)
        if number % PAGE == 0:
            ledger.flush()
    ledger.flush()
