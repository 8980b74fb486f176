"""Read the recipes of bundles from a CSV file with one row per component."""

from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from orderwright.application.pipeline.bundles.catalog import MAX_COMPONENTS
from orderwright.application.pipeline.bundles.models import BundleComponent
from orderwright.application.pipeline.submission import parse_note
from orderwright.application.support.files.csv_cells import parse_id, parse_units
from orderwright.application.support.files.csv_reader import Column, Row, Table
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id

_COLUMNS = (
    Column("bundle", ("bundle sku", "kit", "kit sku", "parent sku")),
    Column("component", ("component sku", "child sku")),
    Column("quantity", ("qty", "units", "pieces", "pcs", "component quantity", "component qty"), numeric=True),
    Column("price_weight", required=False, numeric=True),
    Column("name", ("component name",), required=False),
)


def read_bundles(path: Path, *, encoding: str | None = None) -> tuple[dict[str, list[BundleComponent]], list[str]]:
    """Return the components by bundle, and warnings. Raises `CommandRefused` with the line of an invalid row."""
    table = Table(path, _COLUMNS, encoding=encoding)
    bundles = dict[str, list[BundleComponent]]()
    for sku, component in table.read(lambda rows: _parse(table, rows)):
        bundles.setdefault(sku, []).append(component)
    if not bundles:
        raise CommandRefused("the file has no rows below its header", field=str(path))
    return bundles, table.warnings


def _parse(table: Table, rows: Iterator[Row]) -> Iterator[tuple[str, BundleComponent]]:
    seen = defaultdict[str, set[str]](set)
    ignored = set[str]()
    for location, cells, unrecognized, raw, _ in rows:
        if empty := [name for name in ("bundle", "component", "quantity") if not cells[name]]:
            raise CommandRefused(
                f"{empty[0]} is empty; enter a value in every row, and remove any totals and footnotes. If the "
                "spreadsheet has merged cells, unmerge them first",
                field=location,
            )
        for name in (name for name in unrecognized if name not in ignored):
            ignored.add(name)
            table.warn(f"the column {name[:40]!r} was ignored; the optional columns are `price_weight` and `name`")
        bundle = decode_id(parse_id(raw["bundle"], "bundle", location))
        sku = decode_id(parse_id(raw["component"], "component", location))
        if sku in seen[bundle]:
            raise CommandRefused(
                f"{sku} is listed twice for {bundle}; list it once, with its total quantity", field=location
            )
        seen[bundle].add(sku)
        if len(seen[bundle]) > MAX_COMPONENTS:
            raise CommandRefused(f"{bundle} has more than {MAX_COMPONENTS} components; remove some", field=location)
        quantity = parse_units(cells["quantity"], "quantity", location)
        if not quantity:
            raise CommandRefused("quantity must be at least 1; remove the row to omit the component", field=location)
        weight = parse_units(cells["price_weight"], "price_weight", location) if cells["price_weight"] else None
        name = parse_note(cells["name"], f"{location}: name")
        yield bundle, BundleComponent(sku=sku, quantity=quantity, price_weight=weight, name=name)
