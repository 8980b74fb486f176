"""Read stock quantities from a CSV or XLSX file, or from pasted lines. Errors name the line of the invalid row."""

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise, product
from pathlib import Path
from textwrap import dedent
from typing import NamedTuple, Protocol
from unicodedata import normalize

from orderwright.application.support.files.csv_cells import (
    BLANK,
    QUANTITY_HEADERS,
    SUBTOTALS,
    TOTAL,
    describe_error_value,
    is_total_label,
    parse_id,
    parse_units,
    states_no_quantity,
)
from orderwright.application.support.files.csv_reader import (
    Column,
    Header,
    Row,
    Table,
    header_candidates,
    normalize_header,
)
from orderwright.application.support.files.text_files import MemoryFile, TextLines
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id, encode_id

_MAX_NAMED_SKUS = 20
_FOOTNOTE = re.compile(r"(?!\S+ +\S+ +[+-]?[0-9]+$)[^,;|\t ]+ [^,;|\t]+")  # words, but not a row with other delimiters
_DELIMITER = re.compile(r"[,;|\t]")
_NUMBER_WITH_COMMA = re.compile(r"\S\s+([+-]?[0-9][0-9.]*\s*,\s*[0-9]+)\s*$")
_NUMBER_WITH_SPACE = re.compile(r"\S\s+([+-]?[0-9]{1,3}\s[0-9]{3}|[+-]?[0-9][0-9.]*,\s+[0-9]+)\s*$")
_SHELF = re.compile(r"(storage|bin|shelf)?(location|bin|shelf|rack|aisle)(name|code|no|number)?|lagerplatz|lagerort")

_RECEIVED = ("received", "quantity received", "qty received", "received quantity", "received qty", "delivered")
_ADJUSTED = ("adjustment", "change", "difference", "delta")
_EXPECTED = ("expected", "ordered", "quantity ordered", "qty ordered", "ordered quantity", "ordered qty")
_COUNTED = ("count", "counted", "stock", "in stock", "quantity on hand", "qty on hand")
_WAREHOUSE = Column("warehouse", ("warehouse id", "warehouse code", "location", "site"))
SKU = Column("sku", ("variant sku", "product sku", "product code", "item code", "item no", "item number"), is_sku=True)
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

    @property
    def label(self) -> str:
        return decode_id(self.sku)


_Sums = Mapping[tuple[str, str], tuple[int, int]]
KnownSkus = Callable[[Collection[tuple[str, str]]], Collection[str]]
"""Takes pairs of a warehouse and a decoded SKU, and returns the SKUs that exist."""


class StockFile(Protocol):
    """Iteration collects the rows that can only be `totals`, and the `ignored` rows that a total may include."""

    warehouse: str
    warnings: list[str]
    totals: list[StockRow]
    ignored: list[StockRow]

    def __iter__(self) -> Iterator[StockRow]: ...

    def select(self, rows: list[StockRow]) -> list[StockRow]:
        """Turn the rows that are no totals into the rows to book."""
        return rows


class ColumnNames(NamedTuple):
    """The headers that the user has named for the SKU and the quantity. An empty name leaves the usual headers."""

    sku: str = ""
    quantity: str = ""

    def columns(self, sku: Column, quantity: Column) -> tuple[Column, Column]:
        return sku.named(self.sku, option="--sku-column"), quantity.named(self.quantity, option="--quantity-column")


@dataclass(slots=True)
class StockTable(StockFile):
    """A table with `warehouse`, `sku` and a quantity column. With `warehouse`, all rows belong to that one.

    Iteration collects warnings about skipped rows. With `allows_empty`, an empty quantity or a word is the row's
    `problem` instead of an error. `names` is None if the user has no way to name columns.

    A count lists a whole catalog, so it skips rows without a SKU. `rows_without_sku` counts those that have units.
    Read the rows through `skip_totals`, because a possible subtotal such as `CUP Total` can have an empty warehouse.
    """

    path: Path | MemoryFile
    column: str
    extra_columns: Sequence[Column] = ()
    signed: bool = False
    expected: bool = False
    warehouse: str = ""
    names: ColumnNames | None = None
    encoding: str | None = None
    allows_empty: bool = False
    warnings: list[str] = field(default_factory=list)
    rows_without_sku: int = 0
    totals: list[StockRow] = field(default_factory=list)
    ignored: list[StockRow] = field(default_factory=list)

    def __iter__(self) -> Iterator[StockRow]:
        """Yield the rows. If any is invalid, raise `CommandRefused` with its line number before yielding the first."""
        synonyms = _ADJUSTED if self.signed else _RECEIVED
        quantity = Column(self.column, (*QUANTITY_HEADERS, *(_EXPECTED if self.expected else synonyms)), numeric=True)
        warehouse = NAMED_WAREHOUSE if self.warehouse else _WAREHOUSE
        columns = (SKU, COUNT if self.column == COUNT.name else quantity)
        if self.names is not None:
            columns = self.names.columns(*columns)
        table = Table(self.path, (warehouse, *columns, *self.extra_columns), encoding=self.encoding)
        yield from table.read(lambda rows: self._parse(table, rows))
        self.warnings[:] = table.warnings

    def _parse(self, table: Table, rows: Iterator[Row]) -> Iterator[StockRow]:  # noqa: PLR0915 - the rules share sums
        count = total = ignored_units = 0
        self.rows_without_sku = 0
        self.totals = []
        self.ignored = []
        has_only_flags = True
        seen = set[str]()  # the warehouses and SKUs that a subtotal can name
        for location, cells, unrecognized, raw, starts_with_total in rows:
            warehouse = "" if BLANK.fullmatch(cells["warehouse"]) else cells["warehouse"]
            error = describe_error_value(raw[SKU.name]) if self.column == COUNT.name else None
            sku = "" if error or BLANK.fullmatch(cells[SKU.name]) else cells[SKU.name]
            seen.update((cells["warehouse"], cells[SKU.name]))
            quantity = cells[self.column]
            totals = {total, total + ignored_units}  # a row without a SKU can be a product or a subtotal
            if self.warehouse and sku:
                warehouse, sku = self._with_given_warehouse(location, warehouse, sku, quantity)
            if not (warehouse and sku):
                label, missing = warehouse or sku, "sku" if warehouse or self.warehouse else "warehouse"
                is_sum = count > 1 and quantity in map(str, totals)
                is_unlabeled_sum = is_sum and not (cells["warehouse"] or cells[SKU.name])
                is_count_total = starts_with_total and self.column == COUNT.name and not sku
                is_total = is_total_label(label) or is_unlabeled_sum or is_count_total
                is_subtotal = not seen.isdisjoint(_groups_of(label))
                is_footnote = not quantity and (not label or _FOOTNOTE.fullmatch(label))
                if sku and is_subtotal and not is_total:
                    yield other_row(location, "", sku, quantity)
                elif is_total or is_subtotal or is_footnote:
                    table.warn(f"{location} has no {missing} and was skipped as a total or footnote")
                    self.totals.append(other_row(location, "", label if _groups_of(label) else "Total", quantity))
                elif self.column == COUNT.name and not sku and _is_other_product(warehouse, quantity, unrecognized):
                    table.skip(location, f"the SKU {error}" if error else "the row has no SKU")
                    self.rows_without_sku += bool(re.search("[1-9]", quantity))
                    self.ignored.append(other_row(location, warehouse or self.warehouse, cells[SKU.name], quantity))
                    ignored_units += self.ignored[-1].units
                else:
                    raise CommandRefused(
                        f"the SKU {error}"
                        if error
                        else f"{missing} is empty; enter a value. If the spreadsheet has merged cells, unmerge them first",
                        field=location,
                    )
                continue
            if self.allows_empty and states_no_quantity(quantity) and not _DELIMITER.search(sku):
                yield StockRow(
                    location, warehouse, parse_id(raw[SKU.name], "sku", location), 0, {}, describe_no_quantity(quantity)
                )
                continue
            units = parse_units(quantity, "quantity", location, signed=self.signed)
            sums_numeric_skus = starts_with_total and count > 1 and units in totals and sku.isdigit()
            if sums_numeric_skus or (not self.warehouse and is_total_label(warehouse)):
                table.warn(f"{location} was skipped as a totals row")
                self.totals.append(other_row(location, "", "Total", quantity))
                continue
            has_only_flags = has_only_flags and units in {0, 1}
            count, total = count + 1, total + units
            extra = {column.name: cells[column.name] for column in self.extra_columns}
            yield StockRow(location, warehouse, parse_id(raw[SKU.name], "sku", location), units, extra)
        if count and has_only_flags:
            self._refuse_flag_column(table.header)

    def _with_given_warehouse(self, location: str, warehouse: str, sku: str, quantity: str) -> tuple[str, str]:
        """Return the row's warehouse and SKU, or the label of a total or footnote with an empty SKU."""
        if warehouse not in {"", self.warehouse}:
            raise CommandRefused(f"this row is for warehouse {warehouse[:32]}, not {self.warehouse}", field=location)
        is_label = not warehouse and (TOTAL.fullmatch(sku) or (not quantity and _FOOTNOTE.fullmatch(sku)))
        return (sku, "") if is_label else (self.warehouse, sku)

    def _refuse_flag_column(self, header: Header) -> None:
        name = header.names[header.indexes[self.column]]
        is_woocommerce = {"id", "name", "instock"} <= set(map(normalize_header, header.names))
        if name.endswith("?") or is_woocommerce:
            problem = f"the column {name[:40]!r} is a flag, not a quantity; export the number of units too"
            raise CommandRefused(problem, field=str(self.path))


def pasted_table(
    text: str, *, known: Callable[[Collection[str]], Collection[str]], has_header: bool = False
) -> MemoryFile:
    """Return pasted or typed lines as a file for `StockTable`. Lines without a header are a SKU and its quantity.

    The first line determines the delimiter. In a line without it, the last space separates the two values. `known`
    returns those of the given SKUs that exist.
    """
    if has_header or _has_header(text):
        return MemoryFile(text.encode())
    text = dedent(text)  # removes empty columns on the left
    first = text.strip().partition("\n")[0]
    delimiter = next((sign for sign in "\t;|," if sign in first), "\t")
    _refuse_ambiguous_lines(text, delimiter, known)
    lines = [line if delimiter in line else delimiter.join(line.rsplit(maxsplit=1)) for line in text.split("\n")]
    text = "\n".join(lines)
    if _has_header(text):
        return MemoryFile(text.encode())
    if delimiter in first.strip(f"{delimiter} ").partition(delimiter)[2]:
        raise CommandRefused(
            "there are more than two columns; add a first line that names them, with SKU and Quantity, or enter your "
            'own headers under "Use other headers"'
        )
    return MemoryFile(f"sku{delimiter}quantity\n{text}".encode(), added_lines=1)


def _refuse_ambiguous_lines(text: str, delimiter: str, known: Callable[[Collection[str]], Collection[str]]) -> None:
    """Refuse a line such as `CUP 1,200`, unless `CUP 1` is a known SKU and `CUP` is not."""
    readings = []
    for number, line in enumerate(normalize("NFC", text).split("\n"), 1):
        is_ambiguous = delimiter not in line or (delimiter == "," and line.count(",") == 1)
        pattern = _NUMBER_WITH_COMMA if delimiter in line else _NUMBER_WITH_SPACE
        if is_ambiguous and (match := pattern.search(line)):
            long_sku = line.rsplit(delimiter if delimiter in line else None, 1)[0].strip()
            short_sku = line[: match.start(1)].strip()
            readings.append((number, match[1], long_sku, short_sku))
    existing = known({sku for _, _, *skus in readings for sku in skus})
    for number, digits, long_sku, short_sku in readings:
        if long_sku not in existing or short_sku in existing:
            raise CommandRefused(
                f"{digits[:30]!r} could be one number, or the end of the SKU and a quantity; write the quantity with "
                "digits only, or put a semicolon before the quantity in every line",
                field=f"line {number}",
            )


def _is_other_product(warehouse: str, quantity: str, other_columns: Sequence[str]) -> bool:
    """Tell a product without a SKU from a damaged row, and from a further shelf of the SKU in a merged cell above."""
    if other_columns:
        return not all(_SHELF.fullmatch(normalize_header(name)) for name in other_columns)
    return bool(quantity) or not (_DELIMITER.search(warehouse) or " " in warehouse)


def _has_header(text: str) -> bool:
    candidates = header_candidates(TextLines(MemoryFile(text.encode())))
    names = {normalize_header(name) for cells in candidates for name in cells}
    return SKU.is_among(names) or COUNT.is_among(names) or "product" in names


def _groups_of(label: str) -> set[str]:
    """Return the SKUs or warehouses whose subtotal can have this label: `CUP` for `CUP Total` or `Total CUP`."""
    return {match[1] for form in SUBTOTALS if (match := form.fullmatch(label))}


def other_row(location: str, warehouse: str, label: str, quantity: str) -> StockRow:
    """Return a total or an ignored row, whose units are never booked. They may be `1,100`, or `(3)` for -3."""
    text = re.sub(r" ?[-\u2212\u2013]", "-", quantity)  # a minus sign or an en dash
    units = int(re.sub(r"[.,](0{1,2}|0{4,})[-)]?$|\D", "", text)[:30] or 0)
    if not (is_total_label(label) or _groups_of(label) or re.fullmatch(r"[+-]?[\d.,]+", quantity)):
        units = 0  # a spreadsheet's sum omits text, such as `3 boxes`
    problem = "" if re.search(r"\d", text) else describe_no_quantity(quantity)
    sign = -1 if re.search(r"^[-(]|\d-$", text) else 1
    return StockRow(location, warehouse, encode_id(label), sign * units, {}, problem)


def skip_totals(table: StockFile, *, known: KnownSkus) -> list[StockRow]:
    """Return the rows to book, without a spreadsheet's totals, and add a warning for each of those.

    A total is skipped only if it equals the rows that it covers: those of its SKU, its warehouse or the file. Any
    other row that is named like a total refuses the file, unless its SKU is known or the grand total includes it.
    Do not add a further rule. Quantities cannot prove what a row is, so each new rule would misread other files.
    """
    rows = list(table)
    labeled = _unknown_labels(rows, table.warehouse, known)
    warehouses = {row.warehouse for row in rows}
    totals = [row for row in labeled if is_total_label(row.label) or _groups_of(row.label) & warehouses]
    stated = [row for row in (*table.totals, *totals) if not row.problem]
    products = _without(rows, totals)
    doubtful = [row for row in _without(labeled, totals) if not row.problem]
    sums = _sums(products, table.ignored)
    if not any(row.units in sums["", ""] for row in stated):  # otherwise, the grand total includes the doubtful rows
        unique = [row for row in doubtful if row.units == sums[row.warehouse, row.label][0]]  # a SKU has one subtotal
        subtotals = [row for row in unique if row.units in _covered(row, sums)]
        for above, row in pairwise(rows):  # as in `MAIN,A,3`, `,A Total,3`: one warehouse's part of a SKU
            if not row.warehouse and row.units in _covered(row._replace(warehouse=above.warehouse), sums):
                subtotals.append(row)
        products = _without(products, subtotals)
        sums = _sums(products, table.ignored)
        if not any(row.units in sums["", ""] for row in stated):
            _refuse_doubtful(_without(doubtful, subtotals), subtotals, products)
    for row in stated:
        if row.units not in (covered := _covered(row, sums)):
            problem = f"{row.label!r} is {row.units}, but the rows that it covers add up to {next(iter(covered), 0)}"
            raise CommandRefused(f"{problem}; correct the quantities, or remove the totals", field=row.location)
    table.warnings += [f"{row.location} was skipped as a totals row" for row in _without(rows, products)]
    selected = table.select(products)
    for row in selected:
        if not row.warehouse:
            raise CommandRefused("warehouse is empty; enter a value, or remove this subtotal", field=row.location)
        if TOTAL.fullmatch(row.sku) and row.units and 2 * row.units in _covered(row, sums):  # a known SKU `Total`
            raise CommandRefused("this looks like a totals row; remove it", field=row.location)
    return selected


def _unknown_labels(rows: Sequence[StockRow], warehouse: str, known: KnownSkus) -> list[StockRow]:
    """Return the rows whose SKU is unknown and named like a total. Refuse a pivot table whose groups are collapsed."""
    labeled = [row for row in rows if is_total_label(row.label) or _groups_of(row.label)]
    items = {(warehouse or row.warehouse or rows[0].warehouse, row.label) for row in labeled}
    existing = set(known(items) if items else ())
    unknown = [row for row in labeled if row.label not in existing]
    groups = {(place, group) for place, label in items if not is_total_label(label) for group in _groups_of(label)}
    if len(unknown) == len(rows) and len(groups) > 1 and known(groups):
        remedy = "include the rows of the SKUs. If these are new products, receive one of them on its own first"
        raise CommandRefused(f"the file has only subtotals; {remedy}", field=rows[0].location)
    return unknown


def _sums(products: Iterable[StockRow], ignored: Iterable[StockRow]) -> _Sums:
    """Add up the units by warehouse and SKU, without and with the ignored rows. An empty name stands for all."""
    sums = {("", ""): (0, 0)}
    for is_product, rows in ((True, products), (False, ignored)):
        for row in rows:
            for key in product({row.warehouse, ""}, {row.label, ""}):
                of_products, of_all = sums.get(key, (0, 0))
                sums[key] = (of_products + (row.units if is_product else 0), of_all + row.units)
    return sums


def _covered(total: StockRow, sums: _Sums) -> list[int]:
    """Return the sums that a row with this label can state."""
    keys = [key for group in sorted(_groups_of(total.label)) for key in ((total.warehouse, group), (group, ""))]
    if is_total_label(total.label):
        keys = [(total.warehouse, ""), ("", "")]
    return [units for key in keys for units in sums.get(key, ())]


def _refuse_doubtful(inexact: list[StockRow], exact: list[StockRow], products: list[StockRow]) -> None:
    """Without a grand total, one subtotal must add up several rows: `Paste,1` and `Paste Total,1` can be products."""
    singles = {(row.label, row.units) for row in products}
    has_sum = any(singles.isdisjoint(product(_groups_of(row.label), [row.units])) for row in exact)
    for row in inexact if has_sum else inexact + exact:
        remedy = "correct or remove it. For a product, add a row with only `Grand Total` and the sum of all products"
        raise CommandRefused(f"{row.label!r} could be a subtotal or a new product; {remedy}", field=row.location)


def _without(rows: Iterable[StockRow], others: Iterable[StockRow]) -> list[StockRow]:
    keys = {(row.location, row.warehouse) for row in others}  # a line of an export can have several warehouses
    return [row for row in rows if (row.location, row.warehouse) not in keys]


def merge_rows(rows: Iterable[StockRow], *extra_keys: str) -> list[StockRow]:
    """Sum the rows of the same warehouse, SKU and `extra_keys`."""
    merged: dict[tuple[str, ...], StockRow] = {}
    for row in rows:
        key = (row.warehouse, row.sku, *(row.extra[name] for name in extra_keys))
        merged[key] = merged[key]._replace(units=merged[key].units + row.units) if key in merged else row
    return list(merged.values())


def product_names(rows: Iterable[StockRow]) -> dict[str, str]:
    """Return the names in the column `NAME`, by decoded SKU."""
    names = [(decode_id(row.sku), row.extra.get(NAME.name)) for row in rows]
    return {sku: name for sku, name in names if name and not describe_error_value(name)}


def describe_no_quantity(cell: str) -> str:
    """Return the `problem` of a row whose quantity is empty or a word."""
    return f"has {cell[:30]!r} instead of a quantity" if cell else "has no quantity"


def describe_sums(rows: Iterable[StockRow]) -> str:
    """Name the SKUs whose rows `merge_rows` adds up, or return an empty string if there are none."""
    counts = Counter((row.warehouse, row.sku) for row in rows)
    skus = list(dict.fromkeys(decode_id(sku) for (_, sku), count in counts.items() if count > 1))
    more = f" and {len(skus) - _MAX_NAMED_SKUS} more" if len(skus) > _MAX_NAMED_SKUS else ""
    names = ", ".join(skus[:_MAX_NAMED_SKUS])
    return f"the quantities of lines with the same SKU were added up: {names}{more}" if skus else ""
