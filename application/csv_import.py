"""Read stock quantities and order cancellations from CSV files. Errors name the line of the invalid row."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from orderwright.application.support.text_files import TextLines
from orderwright.application.support.text_tables import read_table
from orderwright.domain import keys
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import CancelReason

_UNITS = re.compile(r"([+-]?[0-9]{1,12})(?:[.,]0{1,2})?")
_SCIENTIFIC_NOTATION = re.compile(r"[0-9](?:[.,][0-9]+)?E\+[0-9]+")
_MAX_WARNINGS = 10


class StockRow(NamedTuple):
    """A quantity of one SKU at one warehouse, with the row's location in the file and its extra columns."""

    location: str
    warehouse: str
    sku: str
    units: int
    extra: Mapping[str, str]


@dataclass(slots=True)
class StockTable:
    """A CSV file with `warehouse`, `sku` and a quantity column.

    Iteration collects warnings about skipped rows and a guessed encoding.
    """

    path: Path
    column: str
    extra_columns: Sequence[str] = ()
    signed: bool = False
    warnings: list[str] = field(default_factory=list)

    def __iter__(self) -> Iterator[StockRow]:
        """Yield the rows. Raise `CommandRefused` with the line number for an invalid row."""
        lines, skipped = TextLines(self.path), 0
        for number, row in read_table(self.path, ("warehouse", "sku", self.column), self.extra_columns, lines=lines):
            if row["warehouse"] and row["sku"]:
                yield self._row(f"{self.path} line {number}", row)
            elif (skipped := skipped + 1) <= _MAX_WARNINGS:
                missing = "sku" if row["warehouse"] else "warehouse"
                remark = f"{self.path} line {number} has no {missing} and was skipped (it may be a totals row)"
                self.warnings.append(remark)
        if skipped > _MAX_WARNINGS:
            self.warnings.append(f"... and {skipped - _MAX_WARNINGS} more lines were skipped")
        if lines.was_guessed:
            self.warnings.append(f"{self.path} is not UTF-8; it was read as Windows-1252")

    def _row(self, place: str, row: Mapping[str, str]) -> StockRow:
        if _SCIENTIFIC_NOTATION.fullmatch(row["sku"]):
            raise CommandRefused("the sku was shortened by a spreadsheet: format its column as text", field=place)
        sku = keys.encode_id(keys.validate_id(row["sku"], f"{place}: sku"))
        match = _UNITS.fullmatch(row[self.column])
        if match is None or (match[1][0] in "+-" and not self.signed):
            example = "-3 or 12" if self.signed else "1204"
            raise CommandRefused(f"{self.column} must be a whole number of units, written as {example}", field=place)
        extra = {name: row.get(name, "") for name in self.extra_columns}
        return StockRow(place, row["warehouse"], sku, int(match[1]), extra)


@dataclass(frozen=True, slots=True, kw_only=True)
class Cancellation:
    """A request to cancel the given units of an order, or all open units if `lines` is empty."""

    location: str
    order_id: str
    lines: Sequence[tuple[int, int]]
    reason: CancelReason | None
    note: str


def read_cancellations(path: Path) -> Iterator[Cancellation]:
    """Yield one cancellation per order, merging its rows. Raise `CommandRefused` for an invalid row."""
    by_order: dict[str, Any] = {}
    for number, row in read_table(path, ("order_id",), ("line", "quantity", "reason", "note")):
        place = f"{path} line {number}"
        key = keys.encode_id(keys.validate_id(row["order_id"], f"{place}: order_id"))
        lines = _lines(row, place)
        if key in by_order:
            if not (lines and by_order[key]["lines"]):
                raise CommandRefused("the order is listed twice, once without a line; remove one row", field=place)
            by_order[key]["lines"] += lines
        else:
            reason = _reason(row.get("reason", ""), place)
            by_order[key] = {"location": place, "lines": lines, "reason": reason, "note": row.get("note", "")}
    for key, fields in by_order.items():
        yield Cancellation(order_id=key, **fields)


def _lines(row: Mapping[str, str], place: str) -> list[tuple[int, int]]:
    line, quantity = row.get("line", ""), row.get("quantity", "")
    if not line and not quantity:
        return []
    numbers = [_UNITS.fullmatch(text) for text in (line, quantity)]
    if not all(number and int(number[1]) > 0 for number in numbers):
        raise CommandRefused("line and quantity must both be positive integers, or both be empty", field=place)
    return [(int(numbers[0][1]), int(numbers[1][1]))]  # type: ignore[index] # both matched


def _reason(text: str, place: str) -> CancelReason | None:
    if not text:
        return None
    try:
        return CancelReason(text.lower())
    except ValueError:
        raise CommandRefused(f"reason must be one of {', '.join(CancelReason)}", field=place) from None
