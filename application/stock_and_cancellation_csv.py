"""Read stock quantities and order cancellations from CSV files. Errors name the line of the invalid row."""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from textwrap import dedent
from typing import NamedTuple

from orderwright.application.files.csv_reader import Column, Row, Table, header_candidates, normalize_header
from orderwright.application.files.text_files import MemoryFile, TextLines
from orderwright.domain import id_encoding
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.events import CancelReason

MAX_UNITS = 1_000_000_000

_INTEGER = re.compile(r"([+-]?\d{1,30})(?:[.,]0{1,2})?")
_GROUPED_INTEGER = re.compile(
    r"([+-]?[1-9][0-9]{0,2}([.,'\u2019 \xa0\u202f])[0-9]{3}(?:\2[0-9]{3}){0,9})(?!\2)([.,]00?)?"
)
_AMBIGUOUS_NUMBER = re.compile(r"[+-]?[0-9]{1,3}([.,])[0-9]{3}")
_SCIENTIFIC_NOTATION = re.compile(r"[0-9](?:[.,][0-9]+)?E\+[0-9]+")
TOTAL = re.compile(r"((grand |sub)?totals?|sum|summe|gesamt):?", re.IGNORECASE)
_FOOTNOTE = re.compile(r"(?!\S+ +\S+ +[+-]?[0-9]+$)[^,;|\t ]+ [^,;|\t]+")  # words, but not a row with other delimiters

_QUANTITY = ("quantity", "qty", "units", "pieces", "pcs")
_RECEIVED = ("received", "quantity received", "qty received", "received quantity", "received qty", "delivered")
_ADJUSTED = ("adjustment", "change", "difference", "delta")
_EXPECTED = ("expected", "ordered", "quantity ordered", "qty ordered", "ordered quantity", "ordered qty")
_COUNTED = ("count", "counted", "stock", "in stock", "quantity on hand", "qty on hand")
_WAREHOUSE = Column("warehouse", ("warehouse id", "warehouse code", "location", "site"))
SKU = Column("sku", ("variant sku", "product sku", "product code", "item code", "item no", "item number"))
NAMED_WAREHOUSE = Column("warehouse", ("warehouse id", "warehouse code"), required=False)  # a location may be a shelf
COUNT = Column("on_hand", (*_QUANTITY, *_COUNTED), numeric=True)
DELIVERY = Column("delivery", ("delivery id", "purchase order", "po", "po number", "po no"), required=False)
DATE = Column(
    "date", ("expected date", "expected on", "delivery date", "arrival date", "due date", "eta"), required=False
)
REASON = Column("reason", required=False)
_CANCELLATION_COLUMNS = (
    Column("order_id", ("order", "order no", "order number")),
    Column("line", ("line no", "line number", "order line"), required=False, numeric=True),
    Column("quantity", (*_QUANTITY, "cancel qty", "cancel quantity"), required=False, numeric=True),
    REASON,
    Column("note", ("notes", "comment", "comments", "remark", "remarks"), required=False),
)
_ORDER_DETAILS = re.compile(r"customer(id|name|email)?|email|phone|(order)?date|(created|placed)(at)?|status|ticket")
"""The extra columns allowed in a row that cancels a whole order. None of them suggests a partial cancellation."""


class StockRow(NamedTuple):
    """A quantity of one SKU at one warehouse, with the row's location in the file and its extra columns."""

    location: str
    warehouse: str
    sku: str
    units: int
    extra: Mapping[str, str]


@dataclass(slots=True)
class StockTable:
    """A CSV file with `warehouse`, `sku` and a quantity column. With `warehouse`, all rows belong to that one.

    Iteration collects warnings about skipped rows and a guessed encoding.
    """

    path: Path | MemoryFile
    column: str
    extra_columns: Sequence[Column] = ()
    signed: bool = False
    expected: bool = False
    warehouse: str = ""
    warnings: list[str] = field(default_factory=list)

    def __iter__(self) -> Iterator[StockRow]:
        """Yield the rows. If any is invalid, raise `CommandRefused` with its line number before yielding the first."""
        synonyms = _ADJUSTED if self.signed else _RECEIVED
        quantity = Column(self.column, (*_QUANTITY, *(_EXPECTED if self.expected else synonyms)), numeric=True)
        warehouse = NAMED_WAREHOUSE if self.warehouse else _WAREHOUSE
        table = Table(
            self.path, (warehouse, SKU, COUNT if self.column == COUNT.name else quantity, *self.extra_columns)
        )
        yield from table.read(lambda rows: self._parse(table, rows))
        self.warnings[:] = table.warnings

    def _parse(self, table: Table, rows: Iterator[Row]) -> Iterator[StockRow]:
        count = total = 0
        has_only_flags = True
        for location, cells, _ in rows:
            warehouse, sku, quantity = cells["warehouse"], cells["sku"], cells[self.column]
            if self.warehouse and sku:
                if warehouse not in {"", self.warehouse}:
                    raise CommandRefused(
                        f"this row is for warehouse {warehouse[:32]}, not {self.warehouse}", field=location
                    )
                is_label = not warehouse and (TOTAL.fullmatch(sku) or (not quantity and _FOOTNOTE.fullmatch(sku)))
                warehouse, sku = (sku, "") if is_label else (self.warehouse, sku)
            if not (warehouse and sku):
                label, missing = warehouse or sku, "sku" if warehouse or self.warehouse else "warehouse"
                is_total = TOTAL.fullmatch(label) or (not label and count > 1 and quantity == str(total))
                is_footnote = not quantity and (not label or _FOOTNOTE.fullmatch(label))
                if not (is_total or is_footnote):
                    raise CommandRefused(
                        f"{missing} is empty; enter a value. If the spreadsheet has merged cells, unmerge them first",
                        field=location,
                    )
                table.warn(f"{location} has no {missing} and was skipped as a total or footnote")
                continue
            units = parse_units(quantity, "quantity", location, signed=self.signed)
            has_only_flags = has_only_flags and units in {0, 1}
            if count and units == total and (TOTAL.fullmatch(sku) or TOTAL.fullmatch(warehouse)):
                raise CommandRefused("this looks like a totals row; remove it", field=location)
            count, total = count + 1, total + units
            extra = {column.name: cells[column.name] for column in self.extra_columns}
            yield StockRow(location, warehouse, parse_id(sku, "sku", location), units, extra)
        header = table.header.names[table.header.indexes[self.column]]
        is_woocommerce = {"id", "name", "instock"} <= set(map(normalize_header, table.header.names))
        if count and has_only_flags and (header.endswith("?") or is_woocommerce):
            problem = f"the column {header[:40]!r} is a flag, not a quantity; export the number of units too"
            raise CommandRefused(problem, field=str(self.path))


def pasted_table(text: str) -> MemoryFile:
    """Return pasted or typed lines as a file for `StockTable`. Lines without a header are a SKU and its quantity.

    The first line determines the delimiter. In a line without it, the last space separates the two values.
    """
    if _has_header(text):
        return MemoryFile(text.encode())
    text = dedent(text)  # removes empty columns on the left
    first = text.strip().partition("\n")[0]
    delimiter = next((sign for sign in "\t;|," if sign in first), "\t")
    lines = [line if delimiter in line else delimiter.join(line.rsplit(maxsplit=1)) for line in text.split("\n")]
    text = "\n".join(lines)
    if _has_header(text):
        return MemoryFile(text.encode())
    if delimiter in first.strip(f"{delimiter} ").partition(delimiter)[2]:
        raise CommandRefused("there are more than two columns; add a first line that names them, with SKU and Quantity")
    return MemoryFile(f"sku{delimiter}quantity\n{text}".encode(), added_lines=1)


def _has_header(text: str) -> bool:
    candidates = header_candidates(TextLines(MemoryFile(text.encode())))
    names = {normalize_header(name) for cells in candidates for name in cells}
    return SKU.is_among(names) or COUNT.is_among(names) or "product" in names


def merge_rows(rows: Iterable[StockRow], *extra_keys: str) -> list[StockRow]:
    """Sum the rows of the same warehouse, SKU and `extra_keys`."""
    merged: dict[tuple[str, ...], StockRow] = {}
    for row in rows:
        key = (row.warehouse, row.sku, *(row.extra[name] for name in extra_keys))
        merged[key] = merged[key]._replace(units=merged[key].units + row.units) if key in merged else row
    return list(merged.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class Cancellation:
    """A request to cancel the given units of an order, or all open units if `lines` is empty."""

    location: str
    order_id: str
    lines: Sequence[tuple[int, int]]
    reason: CancelReason | None
    note: str


def read_cancellations(path: Path) -> tuple[list[Cancellation], list[str]]:
    """Return one cancellation per order, merging its rows, and warnings. Raise `CommandRefused` for an invalid row."""
    table = Table(path, _CANCELLATION_COLUMNS)
    by_order: dict[str, Cancellation] = {}
    for row in table.read(lambda rows: _parse_cancellations(table, rows)):
        first = by_order.get(row.order_id)
        by_order[row.order_id] = _merge(first, row) if first else row
    return list(by_order.values()), table.warnings


def parse_units(text: str, name: str, location: str | None = None, *, signed: bool = False) -> int:
    """Parse a whole number, such as `12`, `12.00` or `1 200`. Raise `CommandRefused` if it is invalid or ambiguous."""
    text = text.strip().replace("\N{MINUS SIGN}", "-")
    if match := _INTEGER.fullmatch(text):
        units = int(match[1])
    elif match := _AMBIGUOUS_NUMBER.fullmatch(text):
        raise CommandRefused(
            f"{name} must be a whole number, but the {match[1]!r} in {text} could be a thousands separator or a "
            "decimal separator; write digits only",
            field=location,
        )
    elif match := _GROUPED_INTEGER.fullmatch(text):
        units = int(match[1].replace(match[2], ""))
    elif _SCIENTIFIC_NOTATION.fullmatch(text.lstrip("-")):
        raise CommandRefused(f"{name} is in scientific notation and may be rounded; write digits only", field=location)
    else:
        raise CommandRefused(f"{name} must be a whole number, such as 12, not {text[:10]!r}", field=location)
    if abs(units) > MAX_UNITS:
        raise CommandRefused(
            f"{name} exceeds the limit of {MAX_UNITS:,}; check whether a barcode was entered in this cell by mistake",
            field=location,
        )
    if units < 0 and not signed:
        raise CommandRefused(f"{name} must not be negative, but is {units}", field=location)
    return units


def parse_id(text: str, name: str, location: str) -> str:
    """Return the encoded ID in a cell. Raise `CommandRefused` if it is invalid or a spreadsheet has rounded it."""
    if _SCIENTIFIC_NOTATION.fullmatch(text):
        raise CommandRefused(
            f"the {name} was shortened by a spreadsheet to scientific notation; format the column as text "
            "and enter the full value again",
            field=location,
        )
    if text.startswith('="') and text.endswith('"'):  # exports write ="007" to keep leading zeros in Excel
        text = text[2:-1]
    return id_encoding.encode_id(id_encoding.validate_id(text, f"{location}: {name}"))


def _parse_cancellations(table: Table, rows: Iterator[Row]) -> Iterator[Cancellation]:
    for row in rows:
        if TOTAL.fullmatch(row.cells["order_id"]):
            table.warn(f"{row.location} was skipped as a totals row")
            continue
        yield Cancellation(
            location=row.location,
            order_id=parse_id(row.cells["order_id"], "order_id", row.location),
            lines=_lines(row),
            reason=_reason(row.cells["reason"], row.location),
            note=row.cells["note"],
        )


def _merge(first: Cancellation, row: Cancellation) -> Cancellation:
    if not (first.lines and row.lines):
        raise CommandRefused(
            "the order is listed twice, and one of its rows cancels the whole order; remove one row", field=row.location
        )
    return replace(
        first, lines=[*first.lines, *row.lines], reason=first.reason or row.reason, note=first.note or row.note
    )


def _lines(row: Row) -> list[tuple[int, int]]:
    if row.cells["line"] or row.cells["quantity"]:
        line, quantity = (parse_units(row.cells[name] or "0", name, row.location) for name in ("line", "quantity"))
        if not (line and quantity):
            raise CommandRefused(
                "the `line` and `quantity` columns must both be positive integers, or both be empty", field=row.location
            )
        return [(line, quantity)]
    unknown = [repr(name[:40]) for name in row.unrecognized if not _ORDER_DETAILS.fullmatch(normalize_header(name))]
    if unknown:
        raise CommandRefused(
            f"this row has values in the unrecognized columns {', '.join(unknown[:10])}, so it is unclear how much "
            "of the order to cancel. To cancel the whole order, remove those columns. To cancel only some units, "
            "use the columns `line` and `quantity`",
            field=row.location,
        )
    return []


def _reason(text: str, location: str) -> CancelReason | None:
    if not text:
        return None
    try:
        return CancelReason(text.lower())
    except ValueError:
        raise CommandRefused(f"the reason must be one of {', '.join(CancelReason)}", field=location) from None
