"""Read the quantities of a count from a table: our own columns, or an export of Shopify, WooCommerce or Odoo.

An export lists a whole catalog, so rows without stock of their own are skipped. WooCommerce's `Stock` and Shopify's
columns per location exclude the units that the shop has reserved for open orders, although those are still on hand.
Two products of a shop can share a SKU and show the same goods, so such rows are never added up.
A `place` is a stock location in an export, whereas a row's `.location` is its position in the file, for messages.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from orderwright.application.back_office.stock.stock_csv import (
    COUNT,
    NAMED_WAREHOUSE,
    SKU,
    ColumnNames,
    StockRow,
    StockTable,
    describe_no_quantity,
    other_row,
)
from orderwright.application.support.files.csv_cells import (
    BLANK,
    TOTAL,
    clean_cell,
    describe_error_value,
    parse_id,
    parse_units,
    states_no_quantity,
)
from orderwright.application.support.files.csv_reader import (
    Column,
    Row,
    Table,
    header_candidates,
    naming_advice,
    normalize_header,
)
from orderwright.application.support.files.text_files import MemoryFile, UnreadableTextError
from orderwright.application.support.files.xlsx_reader import table_lines
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id

_SHOPIFY_DETAILS = re.compile(r"|handle|title|option\d(name|value)|sku|hscode|coo|barcode|binname|variant.*")
_ODOO_QUANTITIES = {"quantity", "inventoriedquantity", "onhand", "onhandquantity", "quantityonhand"}
_ODOO_PRODUCT = re.compile(r"\[(.+?)\]")  # the start of "[CUP-BLUE] Blue cup"
_WOOCOMMERCE_TYPE = re.compile(
    r"(simple|variable|variation|grouped|external|bundle|composite|(variable-)?subscription(_variation)?)"
    r"(, ?(downloadable|virtual))*"
)
_SAMPLE_ROWS = 100


class _Layout(NamedTuple):
    """The headers of an export's SKU and quantity columns."""

    sku: str
    quantities: Sequence[str]
    has_location_columns: bool = False  # each quantity column is a location; otherwise the first filled one counts
    excludes_reserved: bool = False
    is_shop: bool = True
    product_type: str = "type"


@dataclass(slots=True, kw_only=True)
class CountFile:
    """A file of counted stock. `warehouse` receives its rows; without it, each row must name its own.

    `locations` selects from an export. `reserved` has a shop's reserved units by SKU, to be added to its export.
    `rows_without_sku` counts the skipped rows that have units, in a file that is no known export.
    """

    path: Path | MemoryFile
    warehouse: str = ""
    locations: Sequence[str] = ()
    reserved: Mapping[str, int] | None = None
    names: ColumnNames = field(default_factory=ColumnNames)
    encoding: str | None = None
    warnings: list[str] = field(default_factory=list)
    rows_without_sku: int = 0
    totals: list[StockRow] = field(default_factory=list)
    ignored: list[StockRow] = field(default_factory=list)
    _layout: _Layout | None = None

    def __iter__(self) -> Iterator[StockRow]:
        """Yield the rows for `skip_totals`, including negative ones and those with a `problem`.

        Raise `CommandRefused` first if anything is invalid or ambiguous.
        """
        layout = _detect_layout(self.path, self.names, encoding=self.encoding, adds_reserved=self.reserved is not None)
        self._layout = layout
        excludes_reserved = layout is not None and layout.excludes_reserved
        if self.reserved is not None and not excludes_reserved:
            naming = naming_advice(self.path, self.names.columns(SKU, COUNT))
            advice = "remove it" if layout else f"if this is WooCommerce's export, {naming}"
            raise CommandRefused(f"--add-reserved is only for exports that omit the units of open orders; {advice}")
        if self.reserved is None and excludes_reserved:
            raise CommandRefused(
                "this export omits the units of open orders, so it is not a count of the shelves; add them with "
                "`stock count --add-reserved SHOP`, or put the units on hand in a file with the columns sku and quantity"
            )
        if layout is None:
            if self.locations:
                raise CommandRefused("--location selects rows only in an export of Shopify or Odoo")
            table = StockTable(
                self.path,
                "on_hand",
                signed=True,
                warehouse=self.warehouse,
                names=self.names,
                encoding=self.encoding,
                allows_empty=True,
                warnings=self.warnings,
            )
            yield from table
            self.rows_without_sku = table.rows_without_sku
            self.totals = table.totals
            self.ignored = table.ignored
        else:
            yield from self._export_rows(layout)

    def select(self, rows: list[StockRow]) -> list[StockRow]:
        """Select an export's locations and add the reserved units. The file's totals apply before these steps."""
        if self._layout is None:
            return rows
        reserved = dict(self.reserved or {})
        selected = []
        for row in self._at_locations(_mark_repeats(rows) if self._layout.is_shop else rows):
            units = 0 if row.problem else reserved.pop(decode_id(row.sku), 0)
            if units:
                self.warnings.append(f"{row.location}: added {units} x {decode_id(row.sku)} for the shop's open orders")
            selected.append(row._replace(units=row.units + units))
        return selected

    def _export_rows(self, layout: _Layout) -> Iterator[StockRow]:
        """Yield the stock of all places, with the place as the row's `warehouse`. Warn about each skipped row."""
        columns = [
            Column(layout.sku, exact=bool(self.names.sku), is_sku=True),
            Column("location", required=False),
            Column(layout.product_type, required=False),
        ]
        columns += [Column(name, numeric=name == layout.quantities[-1], exact=True) for name in layout.quantities]
        if normalize_header(layout.sku) in map(normalize_header, layout.quantities):
            raise CommandRefused("the SKU and the quantity need different columns")
        for name in layout.quantities:
            if name.endswith("?") or normalize_header(name) == "instock":
                raise CommandRefused(f"the column {name[:40]!r} is a flag, not a quantity; use the number of units")
        table = Table(self.path, columns, encoding=self.encoding)
        records = list(table.read(iter))
        products = [record.cells[layout.sku] for record in records if record.cells[layout.quantities[-1]]]
        has_names = normalize_header(layout.sku) == "product" and any(" " in text or "[" in text for text in products)
        for record in records:
            cell = record.raw[layout.sku]
            sku = clean_cell(cell, is_escaped=True)  # exports escape cells that a spreadsheet would change
            if has_names:  # Odoo writes only the name of a product that has no SKU
                match = _ODOO_PRODUCT.match(sku)
                cell = sku = match[1] if match else ""
            for place, quantity in _quantities_by_place(layout, record, self.locations).items():
                reason = _why_no_stock(sku, cell, record.cells[layout.product_type])
                if not reason and states_no_quantity(quantity):
                    reason = describe_no_quantity(quantity)
                    if quantity and not layout.is_shop:  # the sum of the SKU's other rows would be too low
                        encoded = parse_id(cell, "sku", record.location, is_escaped=True)
                        yield StockRow(record.location, place, encoded, 0, {}, reason)
                        continue
                if TOTAL.fullmatch(sku):
                    self.totals.append(other_row(record.location, place, sku, quantity))
                elif reason:
                    self.ignored.append(other_row(record.location, place, sku, quantity))
                if reason:
                    subject = " at ".join(filter(None, [sku[:64] or "the row", place[:64]]))
                    column = f", column {place[:40]!r}" if layout.has_location_columns else ""
                    table.skip(record.location + column, f"{subject} {reason}")
                    continue
                name = f"the column {place[:40]!r}" if layout.has_location_columns else "the quantity"
                units = parse_units(quantity, name, record.location, signed=True)
                yield StockRow(
                    record.location, place, parse_id(cell, "sku", record.location, is_escaped=True), units, {}
                )
        self.warnings += table.warnings

    def _at_locations(self, rows: Sequence[StockRow]) -> list[StockRow]:
        """Give each row its warehouse. Several locations are added up only if the operator has selected them."""
        places = sorted({row.warehouse for row in rows})
        names = ", ".join(repr(place[:64]) for place in places[:20])
        if not self.warehouse:
            are_warehouse_ids = all(re.fullmatch(r"[\w.]+", place) for place in places)
            if self.locations or self.reserved is not None or not are_warehouse_ids:
                raise CommandRefused("name the warehouse that has this stock: stock count WAREHOUSE --file FILE")
            return list(rows)
        if len(places) > 1 and "" in places:
            unplaced = next(row for row in rows if not row.warehouse)
            raise CommandRefused("the location is empty; enter a value", field=unplaced.location)
        if len(places) > 1 and not self.locations:
            is_upload = isinstance(self.path, MemoryFile)
            advice = "keep only the rows of one" if is_upload else "select yours with --location"
            raise CommandRefused(f"the file has stock at several locations ({names}); {advice}")
        selected = set() if self.locations else set(places)
        for location in self.locations:
            parts = {place for place in places if _is_in(place, [location])}
            if not parts:
                raise CommandRefused(f"the file has no stock at {location!r}; its locations are {names}")
            selected |= parts
        return [row._replace(warehouse=self.warehouse) for row in rows if row.warehouse in selected]


def _detect_layout(
    path: Path | MemoryFile, names: ColumnNames, *, encoding: str | None, adds_reserved: bool
) -> _Layout | None:
    """Return the layout of an export, or None for any other file. A pipe can be read only once, so it is no export."""
    sku, quantity = names.columns(SKU, COUNT)
    if not path.is_file():
        return None
    try:
        candidates = header_candidates(table_lines(path, encoding))
    except UnreadableTextError:  # reading the rows reports it
        return None
    for header in candidates:
        if layout := _layout_of(header) or _shopify_products(header, names):
            return _with_names(layout, names)
    if not (any(names) or adds_reserved):
        return None
    return _translated_woocommerce(path, sku, quantity, encoding=encoding, is_declared=any(names) and adds_reserved)


def _with_names(layout: _Layout, names: ColumnNames) -> _Layout:
    """Read the named columns of a known export. Staff may have added a column with their own count."""
    layout = layout._replace(sku=names.sku or layout.sku)
    if not names.quantity:
        return layout
    quantity = normalize_header(names.quantity)
    is_usual = quantity in map(normalize_header, layout.quantities)
    excludes_reserved = layout.excludes_reserved if is_usual else quantity.startswith("available")
    return layout._replace(quantities=[names.quantity], excludes_reserved=excludes_reserved)


def _shopify_products(header: Sequence[str], names: ColumnNames) -> _Layout | None:
    """Refuse Shopify's product export, unless it has a count column or the user has named one."""
    headers = set(map(normalize_header, header))
    is_product_export = {"handle", "variantsku"} <= headers or {"urlhandle", "sku"} <= headers
    if not is_product_export or NAMED_WAREHOUSE.is_among(headers):
        return None
    if normalize_header(names.quantity) in {"variantinventoryqty", "inventoryquantity"}:
        return _Layout("variant sku" if "variantsku" in headers else "sku", [names.quantity], excludes_reserved=True)
    if names.quantity or COUNT.is_among(headers):
        return None
    raise CommandRefused(
        "this is Shopify's product export, which does not list the units on hand; export the inventory with all "
        "states instead, under Products > Inventory"
    )


def _translated_woocommerce(
    path: Path | MemoryFile, sku: Column, quantity: Column, *, encoding: str | None, is_declared: bool
) -> _Layout | None:
    """Recognize WooCommerce's export in any language by its product types, which are not translated.

    The export can omit that column, so `is_declared` says that the user has named its columns and adds reserved units.
    """
    try:
        with Table(path, [sku, quantity]).open(table_lines(path, encoding), allow_footnote=True) as (header, rows):
            sample = [cells for _, cells in islice(rows, _SAMPLE_ROWS)]
    except CommandRefused:
        if is_declared:
            raise
        return None  # reading the rows reports it
    if NAMED_WAREHOUSE.is_among(set(map(normalize_header, header.names))):
        return None
    type_columns = [
        name
        for index, name in enumerate(header.names)
        if 2 * sum(bool(_WOOCOMMERCE_TYPE.fullmatch(cells[index])) for cells in sample) > len(sample)
    ]
    if not (type_columns or is_declared):
        return None
    sku_header = header.names[header.indexes[sku.name]]
    quantity_header = header.names[header.indexes[quantity.name]]
    return _Layout(sku_header, [quantity_header], excludes_reserved=True, product_type=next(iter(type_columns), "type"))


def _layout_of(names: Sequence[str]) -> _Layout | None:
    """Recognize an export by its header. A file with a warehouse column has our own layout."""
    headers = {normalize_header(name): name for name in names}
    if NAMED_WAREHOUSE.is_among(headers):
        return None
    if "sku" in headers:
        has_location = "location" in headers or "site" in headers
        is_woocommerce = "instock" in headers or {"id", "type"} <= headers.keys()
        if is_woocommerce and "stock" in headers and not has_location:
            return _Layout("sku", [headers["stock"]], excludes_reserved=True)
        on_hand = [name for name in names if normalize_header(name) in {"onhand", "onhandcurrent", "onhandnew"}]
        if on_hand and ("handle" in headers or len(on_hand) > 1):  # Shopify, with a row per location
            return _Layout("sku", sorted(on_hand, key=lambda name: "new" not in name.lower()))
        places = [name for name in names if not _SHOPIFY_DETAILS.fullmatch(normalize_header(name))]
        has_own_columns = has_location or COUNT.is_among(headers)
        if places and {"handle", "option1value"} <= headers.keys() and not has_own_columns:  # Shopify, by column
            return _Layout("sku", places, has_location_columns=True, excludes_reserved=True)
    quantities = [name for name in names if normalize_header(name) in _ODOO_QUANTITIES]
    if len(quantities) == 1 and not SKU.is_among(headers):  # Odoo
        for name in ("internalreference", "productinternalreference", "product"):
            if name in headers:
                return _Layout(name, quantities, is_shop=False)
    return None


def _is_in(place: str, locations: Sequence[str]) -> bool:
    """Tell whether `locations`, if any, select the place. In Odoo, `WH/Stock/Shelf 1` is a part of `WH/Stock`."""
    return not locations or any(f"{place}/".casefold().startswith(f"{name}/".casefold()) for name in locations)


def _mark_repeats(rows: Sequence[StockRow]) -> list[StockRow]:
    counts = Counter((row.warehouse, row.sku) for row in rows)
    problem = "is in several rows that may show the same goods"
    return [row._replace(problem=problem) if counts[row.warehouse, row.sku] > 1 else row for row in rows]


def _quantities_by_place(layout: _Layout, record: Row, locations: Sequence[str]) -> dict[str, str]:
    if layout.has_location_columns:  # a cell such as `not stocked` is reported only if its column is selected
        cells = {name: record.cells[name] for name in layout.quantities}
        return {name: cell for name, cell in cells.items() if _is_in(name, locations) or not states_no_quantity(cell)}
    filled = [record.cells[name] for name in layout.quantities if record.cells[name]]
    return {record.cells["location"]: filled[0] if filled else ""}


def _why_no_stock(sku: str, cell: str, product_type: str) -> str:
    if product_type.lower().startswith(("variable", "grouped")):
        return "is a parent product"
    if not sku or TOTAL.fullmatch(sku) or BLANK.fullmatch(sku):
        return "has no SKU"
    if describe_error_value(cell):
        return "is a spreadsheet error instead of a SKU"
    return ""
