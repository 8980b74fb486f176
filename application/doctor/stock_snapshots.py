"""Health check that verifies each stock snapshot by replaying the stock's events and comparing the result."""

from collections.abc import Iterator, Sequence
from typing import Protocol

from orderwright.application.doctor.findings import Finding
from orderwright.application.ports.store import StockStore
from orderwright.domain.stock import Ledger, Stock

PAGE_SIZE = 1000


class Snapshots(StockStore, Protocol):
    def snapshot_streams(self, after: str, limit: int) -> Sequence[str]:
        """Return a page of the streams that have a snapshot."""


def examine(stock: Snapshots) -> Finding:
    """Replay every stock stream that has a snapshot and report the first mismatch."""
    if stream := next(_mismatched_streams(stock), None):
        why = f"the snapshot of {stream} does not match its events"
        fix = "run `TRUNCATE stock_snapshots;` in PostgreSQL, then restart the workers, which rebuild the snapshots"
        return Finding(check="stock snapshots", state="fail", why=why, fix=fix, promise="P11")
    return Finding(check="stock snapshots", state="ok", why="all stock snapshots match their events", promise="P11")


def _mismatched_streams(stock: Snapshots) -> Iterator[str]:
    after = ""
    while streams := stock.snapshot_streams(after, PAGE_SIZE):
        after = streams[-1]
        for stream, (state, version) in stock.snapshots(streams).items():
            ledger = Ledger()
            while ledger.version < version:
                for event in stock.events({stream: ledger.version}, min(PAGE_SIZE, version - ledger.version))[stream]:
                    ledger.apply(event)
            if _comparable(ledger.stock()) != _comparable(state):
                yield stream


def _comparable(stock: Stock) -> tuple[Stock, list[str]]:
    """Add the order of the backorder queue, which mapping equality ignores."""
    return stock, list(stock.backorders)
