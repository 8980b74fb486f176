"""Check the stock records against orders, returns and a physical count."""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from orderwright.application.feed.reader import PAGE, LogReader, Progress
from orderwright.application.ports.store import EventReader
from orderwright.application.stock_and_cancellation_csv import StockTable
from orderwright.domain.process import stock_stream
from orderwright.domain.reconciliation.ledgers import Difference, StockReconciler
from orderwright.domain.reconciliation.returns import ReturnReconciler


def reconcile_stock(
    store: EventReader, counted: Mapping[str, int] | None = None, *, on_progress: Progress = lambda _done, _total: None
) -> Iterator[Difference]:
    """Yield all differences of stock and returns. `counted` maps stock streams to counted units on hand.

    A read can end in the middle of a transaction's events, so only differences that survive a second read are reported.
    """
    ledger, returns, first = StockReconciler(), ReturnReconciler(), LogReader(store, on_progress)

    def differences_after_reading(log: LogReader, after: int) -> Iterator[Difference]:
        for number, recorded in enumerate(log.events(after=after), 1):
            ledger.read(recorded.stream, recorded.event)
            returns.read(recorded.stream, recorded.event)
            if number % PAGE == 0:
                ledger.flush()
        yield from ledger.differences(counted)
        yield from returns.differences()

    if candidates := set(map(hash, differences_after_reading(first, 0))):
        second = LogReader(store, on_progress)
        yield from (item for item in differences_after_reading(second, first.end) if hash(item) in candidates)


@dataclass(slots=True)
class StockCount:
    """Units on hand by stock stream, with warnings about skipped rows or a guessed encoding."""

    units: Counter[str] = field(default_factory=Counter)
    warnings: list[str] = field(default_factory=list)


def read_count(path: Path) -> StockCount:
    """Read the file. Raise `CommandRefused` with the line number for an invalid row.

    Rows for the same warehouse and SKU are summed, because a SKU may be stored on several shelves.
    """
    table = StockTable(path, "on_hand")
    count = StockCount(warnings=table.warnings)
    for row in table:
        count.units[stock_stream(row.warehouse, row.sku)] += row.units
    return count
