"""Read a table of orders and tracking numbers. Errors name the line of the invalid row.

A row names an order, or a parcel by the reference that the address export has passed to the carrier's portal. A portal
lists all its labels, so a row may be void or belong to no order. Such a row is skipped, but a damaged value refuses the
file, because the same damage may be invisible in other rows.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from unicodedata import normalize

from orderwright.application.back_office.shipping.batch_shipping import MAX_SHIPMENTS, Shipment
from orderwright.application.back_office.shipping.parcel_references import parse_reference
from orderwright.application.support.files.csv_cells import (
    DATE_CELL,
    TOTAL,
    clean_cell,
    describe_error_value,
    parse_id,
    parse_units,
    refuse_error_value,
)
from orderwright.application.support.files.csv_reader import Column, Row, Table
from orderwright.application.support.files.text_files import MemoryFile
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import MAX_ID_LENGTH, decode_id, validate_id

_REFERENCE_HEADERS = (
    *("reference", "reference number", "reference no", "reference 1", "order reference", "customer reference"),
    *("shipment reference", "channel reference", "sendungsreferenz", "kundenreferenz", "referenz"),
)
_STATUS_HEADERS = ("status", "label status", "shipment status", "tracking status")
_COLUMNS = (
    Column("order_id", ("order", "order no", "order number"), fallbacks=_REFERENCE_HEADERS),
    Column(
        "tracking",
        ("tracking number", "tracking no", "tracking code", "tracking id", "shipment tracking number"),
        fallbacks=("consignment number", "waybill number", "sendungsnummer", "paketnummer"),
    ),
    Column("reference", required=False, fallbacks=_REFERENCE_HEADERS),
    Column(
        "carrier",
        ("carrier name", "shipping carrier", "shipment carrier", "tracking company", "courier"),
        required=False,
    ),
    Column("parcel", ("parcel no", "parcel number"), required=False, numeric=True),
    Column("quantity", ("qty", "quantity shipped", "qty shipped", "shipped quantity", "shipped qty"), required=False),
    Column(
        "voided", ("void flag", "is voided", "shipment voided"), required=False, fallbacks=("void", "void indicator")
    ),
    Column("return_label", ("is return label",), required=False),
    *(Column(header, required=False, takes_first=True) for header in _STATUS_HEADERS),
)
_NO_ORDER = "the row names no order"
_YES = {"true", "yes", "y", "1", "x", "ja", "wahr", "oui", "vrai"}
_VOID = re.compile(
    r"((label|shipment)[ _])?"
    r"(void(ed)?|cancell?ed|deleted|refunded|refund[ _]?(pending|requested|submitted|approved)|storniert|annul[ée]e?)"
    r"(?![^\W_])",  # details may follow, as in "Voided by sender"
    re.IGNORECASE,
)
_FORMATTED_NUMBER = re.compile(
    r"[0-9](?:[.,][0-9]+)?E\+?[0-9]{1,3}|[0-9]+[.,]0{1,2}|[0-9]{1,3}(?:[.,][0-9]{3})+(?:[.,]00)?", re.IGNORECASE
)


def read_shipments(  # noqa: PLR0913 - one parameter per option
    path: Path | MemoryFile,
    carrier: str = "",
    is_order: Callable[[str], bool] = lambda _: False,
    *,
    encoding: str | None = None,
    order_header: str = "",
    tracking_header: str = "",
    max_parcels: int = MAX_SHIPMENTS,
) -> tuple[list[Shipment], list[str]]:
    """Return the shipments and warnings. Raises `CommandRefused`.

    `carrier` is for rows that name none. `is_order` tells a reference from an order ID that looks like one, and is
    called only for a file within the limits. Beside the column `order_header`, only an exported reference counts.
    """
    order, tracking, *others = _COLUMNS
    order = order.named(order_header, option="--order-column")
    tracking = tracking.named(tracking_header, option="--tracking-column")
    table = Table(path, (order, tracking, *others), encoding=encoding, max_rows=MAX_SHIPMENTS)
    rows = list(table.read(lambda rows: _label_rows(table, rows)))
    if len(rows) > max_parcels:
        raise CommandRefused(f"the file is limited to {max_parcels:,} parcels; split it", field=str(path))
    if not rows:
        reasons = "".join(f"; {warning}" for warning in table.warnings[-3:])
        raise CommandRefused(f"the file has no rows with a parcel to ship{reasons}", field=str(path))
    indexes = table.header.indexes
    has_two_ids = indexes.get("reference") not in {None, indexes["order_id"]}
    shipments = []
    for row in rows:
        reference = row.cells["reference"]
        is_relevant = has_two_ids and (not order.header or parse_reference(reference) is not None)
        shipments.append(_shipment(row, carrier, is_order, reference_text=reference if is_relevant else ""))
    return shipments, table.warnings


def _label_rows(table: Table, rows: Iterator[Row]) -> Iterator[Row]:
    """Yield the rows that report a valid outbound label. A portal may list a label's purchase and its void as two rows."""
    all_rows = list(rows)
    voided = {row.cells["tracking"] for row in all_rows if _is_void(row) and re.search("[1-9]", row.cells["tracking"])}
    ignored: dict[str, None] = {}
    for row in all_rows:
        cells = row.cells
        if TOTAL.fullmatch(cells["order_id"]):
            table.warn(f"{row.location} was skipped as a totals row")
        elif _is_void(row):
            table.skip(row.location, "its label is voided")
        elif cells["tracking"] in voided:
            table.skip(row.location, "another row voids its label")
        elif cells["return_label"].lower() in _YES:
            table.skip(row.location, "its label is for a return")
        elif not (cells["order_id"] or cells.get("reference") or cells["tracking"]):
            table.skip(row.location, "it has neither an order nor a tracking number")
        else:
            ignored |= dict.fromkeys(row.unrecognized)
            yield row
    if ignored:
        table.warn(f"these columns were ignored: {', '.join(repr(name[:40]) for name in list(ignored)[:10])}")


def _is_void(row: Row) -> bool:
    has_void_status = any(_VOID.match(row.cells[header].strip(".!*")) for header in (*_STATUS_HEADERS, "voided"))
    return has_void_status or row.cells["voided"].lower() in _YES


def _shipment(row: Row, carrier: str, is_order: Callable[[str], bool], *, reference_text: str) -> Shipment:
    location = row.location
    cells = row.cells
    order_text = cells["order_id"]
    if not (order_text or parse_reference(reference_text)):
        return Shipment(order_id="", location=location, problem=_NO_ORDER)
    if cells["quantity"]:
        raise CommandRefused(
            "the row has a quantity, but a file ships only whole parcels; if every parcel is complete, remove the "
            "column. Report a partial shipment with `orderwright parcels shipped ORDER --line`",
            field=location,
        )
    for name in ("tracking", "carrier"):
        refuse_error_value(row.raw[name], f"{location}: {name}")
    shipment = Shipment(
        order_id="",
        parcel=_parcel(cells["parcel"], location),
        tracking=_tracking(row.raw["tracking"], location),
        carrier=cells["carrier"] or carrier,
        location=location,
    )
    # An exported reference takes precedence, because a portal's own order number could be the ID of another order.
    by_reference = _exported_parcel(shipment, reference_text, is_order)
    by_order = _exported_parcel(shipment, order_text, is_order)
    if by_reference and by_order and by_reference.name != by_order.name:
        return replace(by_reference, problem=f"the row names two parcels, {reference_text} and {order_text}")
    if by_reference:
        return by_reference if by_order else replace(by_reference, other_id=order_text)
    if by_order:
        return by_order
    error = describe_error_value(row.raw["order_id"])
    if error or not order_text or _is_too_long(order_text):  # a long text may be a remark
        return replace(shipment, problem=f"the order cell {error}" if error else _NO_ORDER)
    order_id = decode_id(parse_id(row.raw["order_id"], "order_id", location))
    return replace(shipment, order_id=order_id, may_be_shop_number=True, other_id=reference_text)


def _exported_parcel(shipment: Shipment, text: str, is_order: Callable[[str], bool]) -> Shipment | None:
    """Return the shipment with the order and parcel of a reference, or None if the text is no exported reference."""
    reference = parse_reference(text)
    if reference is None:
        return None
    order_id = validate_id(reference.order_id, f"{shipment.location}: reference")
    if is_order(text):
        if is_order(order_id) and shipment.parcel is None:
            raise CommandRefused(
                f"{text} is an order, and also parcel {reference.number} of order {order_id}; write the order's ID "
                "and the parcel's number in the columns order_id and parcel",
                field=shipment.location,
            )
        return None
    problem = ""
    if shipment.parcel not in {None, reference.number}:
        problem = f"{text} names parcel {reference.number}, but the parcel column has {shipment.parcel}"
    return replace(
        shipment, order_id=order_id, parcel=reference.number, export_version=reference.export_version, problem=problem
    )


def _is_too_long(text: str) -> bool:
    """Return whether the text exceeds an order ID, even once its combining marks are normalized."""
    return len(normalize("NFC", text[: 4 * MAX_ID_LENGTH + 1])) > MAX_ID_LENGTH


def _parcel(text: str, location: str) -> int | None:
    if text and not parse_units(text, "parcel", location):
        raise CommandRefused("parcel numbers start at 1", field=location)
    return parse_units(text, "parcel", location) if text else None


def _tracking(text: str, location: str) -> str:
    if _FORMATTED_NUMBER.fullmatch(text) or DATE_CELL.fullmatch(text):
        raise CommandRefused(
            f"a spreadsheet formatted the tracking number as {text[:40]}, so digits may be lost; format "
            "the column as text and enter the full tracking numbers again",
            field=location,
        )
    if re.search(r"[\t\n]", text):
        raise CommandRefused(
            "the tracking cell has a line break or a tab, so it may hold several values; keep one tracking number",
            field=location,
        )
    text = " ".join(clean_cell(text, is_escaped=True).split())
    has_thousands_separators = re.fullmatch(r"[0-9]{1,3}( [0-9]{3}){4,}", text)
    return text.replace(" ", "") if has_thousands_separators else text
