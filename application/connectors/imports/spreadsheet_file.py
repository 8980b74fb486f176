"""Read orders from a CSV or XLSX file, and format rejected rows as CSV so that the user can correct them."""

import csv
import re
from codecs import BOM_UTF8
from collections.abc import Iterator
from io import StringIO

import orjson

from orderwright.application.connectors.imports.draft_mapping import looks_like_rates
from orderwright.application.connectors.imports.mapping import TableMapping
from orderwright.application.connectors.imports.order_conversion import ImportOptions, ShopOrder, SkipReason, convert
from orderwright.application.connectors.imports.order_file import OrderFile, RecordGroups
from orderwright.application.connectors.imports.order_from_rows import Layout, TableOrder
from orderwright.application.pipeline.intake.submit_report import RejectedLine
from orderwright.application.support.files.csv_cells import clean_order_cell
from orderwright.application.support.files.csv_export import escape_formula
from orderwright.application.support.files.csv_reader import Table
from orderwright.application.support.files.text_files import TextLines
from orderwright.application.support.files.xlsx_reader import XlsxLines
from orderwright.domain.errors import CommandRefused

REASON_COLUMN = "Rejection reason"

Rows = Iterator[tuple[int, list[str]]]

_NO_SHIPPING_STATUS = (
    "the file may not say which orders have shipped; remove the orders that you shipped without Orderwright, or they "
    "ship again"
)
_MAX_SAMPLES = 1_000
_TOTAL = re.compile(r"((grand |sub)?totals?|sum|summe|gesamt):?|", re.IGNORECASE)
_NUMBER = re.compile(r"[-+][0-9.,]+")
_ESCAPE_MARKERS = (b"'", b"=", b"N/A", b"NULL", b"NaN", b"\\")


class TableFile(OrderFile):
    """A CSV or XLSX file of orders.

    The constructor reads the whole table, so a malformed file raises `CommandRefused` before any order is stored.
    """

    def __init__(self, text: TextLines, mapping: TableMapping, options: ImportOptions, groups: RecordGroups) -> None:
        self.description = f"{mapping.shop} orders ({'XLSX' if isinstance(text, XlsxLines) else 'CSV'})"
        self._options, self._groups = options, groups
        table = Table(text.path, mapping.columns())
        with table.open(text, literal_quotes=mapping.literal_quotes) as (self._header, cells):
            self._layout = Layout(mapping, self._header.indexes)
            rows = self._with_unambiguous_numbers(cells, text) if isinstance(text, XlsxLines) else cells
            if not ("total" in mapping.order or mapping.discounts_are_amounts):
                rows = self._refuse_discount_rates(rows)
            groups.load(self._keyed(rows, table))
        self.warnings = tuple(table.warnings)
        if not mapping.require and set(mapping.skip.get(SkipReason.FULFILLED, ())) <= set(mapping.optional):
            self.warnings += (_NO_SHIPPING_STATUS,)

    def convert(self, record: bytes) -> ShopOrder:
        rows = orjson.loads(record)
        if any(map(record.__contains__, _ESCAPE_MARKERS)):
            rows = [[clean_order_cell(cell) if cell and cell[0] in "'=#N\\" else cell for cell in row] for row in rows]
        return convert(TableOrder(self._layout, rows), self._options)

    def rejects_header(self) -> bytes:
        return BOM_UTF8 + self._csv([self._header.names], REASON_COLUMN)  # Excel needs the mark to recognize UTF-8

    def format_reject(self, record: bytes | None, rejection: RejectedLine) -> bytes:
        if record is None:
            return self._csv([[""] * len(self._header.names)], f"line {rejection.line}: {rejection.reason}")
        return self._csv(orjson.loads(record), rejection.reason)

    def _with_unambiguous_numbers(self, rows: Rows, sheet: XlsxLines) -> Rows:
        """Write numeric cells with the mapping's decimal separator, and so that 1.234 cannot be read as 1234."""
        for line, cells in rows:
            for index in self._layout.number_columns.intersection(sheet.fractions):
                number = re.sub(r"\.[0-9]{3}$", r"\g<0>0", cells[index])
                cells[index] = number.replace(".", self._layout.mapping.decimal or ".")
            yield line, cells

    def _refuse_discount_rates(self, rows: Rows) -> Rows:
        """Yield the rows, then refuse a discount column that may hold rates. A total would reveal this mistake."""
        columns = [*self._layout.order.get("discount", ()), *self._layout.line.get("discount", ())]
        samples: dict[int, set[str]] = {index: set() for index in columns}
        for line, cells in rows:
            for index, values in samples.items():
                if len(values) < _MAX_SAMPLES:
                    values.add(cells[index])
            yield line, cells
        for index, values in samples.items():
            if looks_like_rates(list(values)):
                raise CommandRefused(
                    "its values look like rates, but a discount must be an amount; map a column with that amount "
                    "instead. If they are amounts, map `order.total` or set `discounts_are_amounts = true` in the mapping",
                    field=self._layout.names[index],
                )

    def _keyed(self, rows: Rows, table: Table) -> Iterator[tuple[str, int, bytes]]:
        """Yield each row with its order ID.

        A row without an ID belongs to the order above it, unless an order-level value such as the address differs.
        """
        above = [""] * len(self._header.names)
        key, id_column, products = "", self._layout.id_column, self._layout.product_columns
        for line, cells in rows:
            order_id = cells[id_column]
            if (_TOTAL.fullmatch(order_id) or " " in order_id) and _is_summary(cells, order_id, products):
                table.warn(f"line {line} has no product and was skipped as a total or footnote")
                continue
            if order_id or any(self._layout.conflicts(i, above, cells) for i in self._layout.order_columns):
                key, above = clean_order_cell(order_id) or f"\n{line}", cells
            yield key, line, orjson.dumps(cells)

    def _csv(self, rows: list[list[str]], last_cell: str) -> bytes:
        kept = [index for index, name in enumerate(self._header.names) if name != REASON_COLUMN]
        buffer = StringIO()
        writer = csv.writer(buffer, delimiter=self._header.delimiter)
        for row in rows:
            cells = [*(row[index] for index in kept), last_cell]
            writer.writerow([cell if _NUMBER.fullmatch(cell) else escape_formula(cell) for cell in cells])
        return buffer.getvalue().encode()


def _is_summary(cells: list[str], order_id: str, products: list[int]) -> bool:
    """Return whether the row is a totals row or a footnote."""
    if _TOTAL.fullmatch(order_id):
        return not any(cells[index] for index in products) or order_id != ""
    return sum(map(bool, cells)) == 1
