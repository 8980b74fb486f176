"""Read stock quantities from a CSV file or from pasted lines. Errors name the line of the invalid row."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import dedent
from typing import NamedTuple

from orderwright.application.files.csv_cells import QUANTITY_HEADERS, TOTAL, parse_id, parse_units
from orderwright.application.files.csv_reader import Column, Row, Table, header_candidates, normalize_header
from orderwright.application.files.text_files import MemoryFile, TextLines
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id

_MAX_NAMED_SKUS = 20
_FOOTNOTE = re.compile(r"(?!\S+ +\S+ +[+-]?[0-9]+$)[^,;|\t ]+ [^,;|\t]+")  # words, but not a row with other delimiters
_DELIMITER = re.compile(r"[,;|\t]")

_RECEIVED = ("received", "quantity received", "qty received", "received quantity", "received qty", "delivered")
_ADJUSTED = ("adjustment", "change", "difference", "delta")
_EXPECTED = ("expected", "ordered", "quantity ordered", "qty ordered", "ordered quantity", "ordered qty")
_COUNTED = ("count", "counted", "stock", "in stock", "quantity on hand", "qty on hand")
_WAREHOUSE = Column("warehouse", ("warehouse id", "warehouse code", "location", "site"))
SKU = Column("sku", ("variant sku", "product sku", "product code", "item code", "item no", "item number"))
NAMED_WAREHOUSE = Column("warehouse", ("warehouse id", "warehouse code"), required=False)  # a location may be a shelf
COUNT = Column("on_hand", (*QUANTITY_HEADERS, *_COUNTED), numeric=True)
DELIVERY = Column("delivery", ("delivery id", "purchase order", "po", "po number", "po no"), required=False)
DATE = Column(
    "date", ("expected date", "expected on", "delivery date", "arrival date", "due date", "eta"), required=False
)
REASON = Column("reason", required=False)
NAME = Column("product name", required=False, fallbacks=("item name", "name"), takes_first=True)


class StockRow(NamedTuple):
    """A quantity of one SKU at one warehouse, with the row's location in the file and its extra columns.

    A row with a `problem`, such as "has no quantity", has no usable quantity, so a count skips its SKU.
    """

    location: str
    warehouse: str
    sku: str
    units: int
    extra: Mapping[str, str]
    problem: str = ""


class ColumnNames(NamedTuple):
    """The headers that the user has named for the SKU and the quantity. An empty name leaves the usual headers."""

    sku: str = ""
    quantity: str = ""

    def columns(self, sku: Column, quantity: Column) -> tuple[Column, Column]:
        """Replace the usual columns with the named ones. Raise `CommandRefused` if both would read one column."""
        if self.sku:
            sku = Column(self.sku, exact=True)
        if self.quantity:
            quantity = Column(self.quantity, numeric=True, exact=True)
        if sku.is_among({normalize_header(quantity.name)}) or quantity.is_among({normalize_header(sku.name)}):
            raise CommandRefused("the SKU and the quantity need different columns")
        return sku, quantity


@dataclass(slots=True)
class StockTable:
    """A CSV file with `warehouse`, `sku` and a quantity column. With `warehouse`, all rows belong to that one.

    Iteration collects warnings about skipped rows and a guessed encoding. With `allows_empty`, an empty quantity is
    the row's `problem` instead of an error. `names` is None if the user has no way to name columns.
    """

    path: Path | MemoryFile
    column: str
    extra_columns: Sequence[Column] = ()
    signed: bool = False
    expected: bool = False
    warehouse: str = ""
    names: ColumnNames | None = None
    allows_empty: bool = False
    warnings: list[str] = field(default_factory=list)

    def __iter__(self) -> Iterator[StockRow]:
        """Yield the rows. If any is invalid, raise `CommandRefused` with its line number before yielding the first."""
        synonyms = _ADJUSTED if self.signed else _RECEIVED
        quantity = Column(self.column, (*QUANTITY_HEADERS, *(_EXPECTED if self.expected else synonyms)), numeric=True)
        warehouse = NAMED_WAREHOUSE if self.warehouse else _WAREHOUSE
        sku, quantity = (self.names or ColumnNames()).columns(SKU, COUNT if self.column == COUNT.name else quantity)
        advice = "" if self.names is None or all(self.names) else naming_advice(self.path)
        table = Table(self.path, (warehouse, sku, quantity, *self.extra_columns), header_advice=advice)
        yield from table.read(lambda rows: self._parse(table, rows, sku.name, quantity.name))
        self.warnings[:] = table.warnings

    def _parse(self, table: Table, rows: Iterator[Row], sku_column: str, quantity_column: str) -> Iterator[StockRow]:
        count = total = 0
        has_only_flags = True
        for location, cells, _ in rows:
            warehouse = cells["warehouse"]
            sku = cells[sku_column]
            quantity = cells[quantity_column]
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
            if self.allows_empty and not quantity and not _DELIMITER.search(sku):
                yield StockRow(location, warehouse, parse_id(sku, "sku", location), 0, {}, "has no quantity")
                continue
            units = parse_units(quantity, "quantity", location, signed=self.signed)
            has_only_flags = has_only_flags and units in {0, 1}
            if count and units == total and (TOTAL.fullmatch(sku) or TOTAL.fullmatch(warehouse)):
                raise CommandRefused("this looks like a totals row; remove it", field=location)
            count, total = count + 1, total + units
            extra = {column.name: cells[column.name] for column in self.extra_columns}
            yield StockRow(location, warehouse, parse_id(sku, "sku", location), units, extra)
        header = table.header.names[table.header.indexes[quantity_column]]
        is_woocommerce = {"id", "name", "instock"} <= set(map(normalize_header, table.header.names))
        if count and has_only_flags and (header.endswith("?") or is_woocommerce):
            problem = f"the column {header[:40]!r} is a flag, not a quantity; export the number of units too"
            raise CommandRefused(problem, field=str(self.path))


def naming_advice(path: Path | MemoryFile) -> str:
    """Say how to read a file whose headers are not recognized."""
    if isinstance(path, MemoryFile):
        return "enter the headers of your SKU and quantity columns below the file"
    return "name other headers with --sku-column and --quantity-column"


def pasted_table(text: str, *, has_header: bool = False) -> MemoryFile:
    """Return pasted or typed lines as a file for `StockTable`. Lines without a header are a SKU and its quantity.

    The first line determines the delimiter. In a line without it, the last space separates the two values.
    """
    if has_header or _has_header(text):
        return MemoryFile(text.encode())
    text = dedent(text)  # removes empty columns on the left
    first = text.strip().partition("\n")[0]
    delimiter = next((sign for sign in "\t;|," if sign in first), "\t")
    lines = [line if delimiter in line else delimiter.join(line.rsplit(maxsplit=1)) for line in text.split("\n")]
    text = "\n".join(lines)
    if _has_header(text):
        return MemoryFile(text.encode())
    if delimiter in first.strip(f"{delimiter} ").partition(delimiter)[2]:
        raise CommandRefused(
            "there are more than two columns; add a first line that names them, with SKU and Quantity, or enter your "
            "own headers below the file"
        )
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


def product_names(rows: Iterable[StockRow]) -> dict[str, str]:
    """Return the names in the column `NAME`, by decoded SKU."""
    return {decode_id(row.sku): name for row in rows if (name := row.extra.get(NAME.name))}


def describe_sums(rows: Iterable[StockRow]) -> str:
    """Name the SKUs whose rows `merge_rows` adds up, or return an empty string if there are none."""
    counts = Counter((row.warehouse, row.sku) for row in rows)
    skus = list(dict.fromkeys(decode_id(sku) for (_, sku), count in counts.items() if count > 1))
    more = f" and {len(skus) - _MAX_NAMED_SKUS} more" if len(skus) > _MAX_NAMED_SKUS else ""
    return (
        f"the quantities of lines with the same SKU were added up: {', '.join(skus[:_MAX_NAMED_SKUS])}{more}"
        if skus
        else ""
    )
