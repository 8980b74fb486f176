"""Reads stock that somebody counted, from a table with the columns `warehouse`, `sku` and `on_hand`.

One article may lie on several shelves: its rows are added up.
"""

from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from orderwright.application.csv_import import StockTable
from orderwright.domain.process import stock_stream


@dataclass(slots=True)
class Count:
    """Units on hand by stock stream; `remarks` say what was passed over or guessed."""

    units: Counter[str] = field(default_factory=Counter)
    remarks: list[str] = field(default_factory=list)


def read_count(path: Path) -> Count:
    """Raises `CommandRefused` with the line and what is wrong there."""
    table = StockTable(path, "on_hand")
    count = Count(remarks=table.remarks)
    for row in table:
        count.units[stock_stream(row.warehouse, row.sku)] += row.units
    return count
