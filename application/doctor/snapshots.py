"""Whether each snapshot of a stock is what its events come to."""

from collections.abc import Iterator, Sequence
from typing import Protocol

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.store import StockStore
from orderwright.domain.stock import Ledger, Stock

PAGE = 1000


class Snapshots(StockStore, Protocol):
    def known(self, after: str, limit: int) -> Sequence[str]:
        """Return a page of the streams that have a snapshot."""


def examine(stock: Snapshots) -> Finding:
    """Fold every stock that has a snapshot from its first event."""
    if wrong := next(_wrong(stock), None):
        why = f"the snapshot of {wrong} is not what its events come to"
        fix = "TRUNCATE stock_snapshots; then restart the workers, which make them anew"
        return Finding(check="stock snapshots", state="fail", why=why, fix=fix, promise="P11")
    return Finding(check="stock snapshots", state="ok", why="each is what its events come to", promise="P11")


def _wrong(stock: Snapshots) -> Iterator[str]:
    after = ""
    while streams := stock.known(after, PAGE):
        after = streams[-1]
        for stream, (state, version) in stock.snapshots(streams).items():
            ledger = Ledger()
            while ledger.version < version:
                for event in stock.events({stream: ledger.version}, min(PAGE, version - ledger.version))[stream]:
                    ledger.apply(event)
            if _whole(ledger.stock()) != _whole(state):
                yield stream


def _whole(stock: Stock) -> tuple[Stock, list[str]]:
    """With the order of the queue, which equal mappings need not share."""
    return stock, list(stock.backorders)
