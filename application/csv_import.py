"""Tables that people hand in, as spreadsheets save them: units of stock, and orders to cancel. A row that cannot be meant is refused with its line."""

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
_SHORTENED = re.compile(r"[0-9](?:[.,][0-9]+)?E\+[0-9]+")
_REMARKS = 10


class StockRow(NamedTuple):
    """So many units of an article at a warehouse; `said` holds what else stands in the row."""

    place: str
    warehouse: str
    sku: str
    units: int
    said: Mapping[str, str]


@dataclass(slots=True)
class StockTable:
    """Rows of `warehouse`, `sku` and the column with the units. `remarks` say what was passed over or guessed, once all rows were read."""

    path: Path
    column: str
    others: Sequence[str] = ()
    signed: bool = False
    remarks: list[str] = field(default_factory=list)

    def __iter__(self) -> Iterator[StockRow]:
        """Raises `CommandRefused` with the line and what is wrong there."""
        lines, passed_over = TextLines(self.path), 0
        for number, row in read_table(self.path, ("warehouse", "sku", self.column), self.others, lines=lines):
            if row["warehouse"] and row["sku"]:
                yield self._row(f"{self.path} line {number}", row)
            elif (passed_over := passed_over + 1) <= _REMARKS:
                missing = "sku" if row["warehouse"] else "warehouse"
                remark = f"{self.path} line {number} names no {missing} and is not counted: a row of totals?"
                self.remarks.append(remark)
        if passed_over > _REMARKS:
            self.remarks.append(f"... nor are {passed_over - _REMARKS} lines more")
        if lines.was_guessed:
            self.remarks.append(f"{self.path} is not UTF-8; it was read as Windows-1252")

    def _row(self, place: str, row: Mapping[str, str]) -> StockRow:
        if _SHORTENED.fullmatch(row["sku"]):
            raise CommandRefused("the sku was shortened by a spreadsheet: format its column as text", field=place)
        sku = keys.encode_id(keys.checked(row["sku"], f"{place}: sku"))
        found = _UNITS.fullmatch(row[self.column])
        if found is None or (found[1][0] in "+-" and not self.signed):
            written = "-3 or 12" if self.signed else "1204"
            raise CommandRefused(f"{self.column} must be a whole number of units, written as {written}", field=place)
        said = {name: row.get(name, "") for name in self.others}
        return StockRow(place, row["warehouse"], sku, int(found[1]), said)


@dataclass(frozen=True, slots=True, kw_only=True)
class Cancellation:
    """Of one order: all that is open, or some units of some lines."""

    place: str
    order_id: str
    lines: Sequence[tuple[int, int]]
    reason: CancelReason | None
    note: str


def read_cancellations(path: Path) -> Iterator[Cancellation]:
    """Rows about one order are one cancellation. Raises `CommandRefused` with the line and what is wrong there."""
    found: dict[str, Any] = {}
    for number, row in read_table(path, ("order_id",), ("line", "quantity", "reason", "note")):
        place = f"{path} line {number}"
        key = keys.encode_id(keys.checked(row["order_id"], f"{place}: order_id"))
        lines = _lines(row, place)
        if key in found:
            if not (lines and found[key]["lines"]):
                raise CommandRefused("the order stands here twice, once without a line", field=place)
            found[key]["lines"] += lines
        else:
            reason = _reason(row.get("reason", ""), place)
            found[key] = {"place": place, "lines": lines, "reason": reason, "note": row.get("note", "")}
    for key, told in found.items():
        yield Cancellation(order_id=key, **told)


def _lines(row: Mapping[str, str], place: str) -> list[tuple[int, int]]:
    line, quantity = row.get("line", ""), row.get("quantity", "")
    if not line and not quantity:
        return []
    numbers = [_UNITS.fullmatch(text) for text in (line, quantity)]
    if not all(number and int(number[1]) > 0 for number in numbers):
        raise CommandRefused("line and quantity belong together: 2 and 1 are one unit of line 2", field=place)
    return [(int(numbers[0][1]), int(numbers[1][1]))]  # type: ignore[index] # both matched


def _reason(text: str, place: str) -> CancelReason | None:
    if not text:
        return None
    try:
        return CancelReason(text.lower())
    except ValueError:
        raise CommandRefused(f"reason must be one of {', '.join(CancelReason)}", field=place) from None
