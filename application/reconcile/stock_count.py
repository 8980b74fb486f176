"""Read a physical stock count from a CSV file with the columns `warehouse`, `sku` and `on_hand`.

Rows for the same warehouse and SKU are summed, because a SKU may be stored on several shelves.
"""

from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from orderwright.application.stock_and_cancellation_csv import StockTable
from orderwright.domain.process import stock_stream


@dataclass(slots=True)
class StockCount:
    """Units on hand by stock stream, with warnings about skipped rows or a guessed encoding."""

    units: Counter[str] = field(default_factory=Counter)
    warnings: list[str] = field(default_factory=list)


def read_count(path: Path) -> StockCount:
    """Read the file. Raise `CommandRefused` with the line number for an invalid row."""
    table = StockTable(path, "on_hand")
    count = StockCount(warnings=table.warnings)
    for row in table:
        count.units[stock_stream(row.warehouse, row.sku)] += row.units
    return count
