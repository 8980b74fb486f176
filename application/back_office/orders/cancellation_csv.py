"""Read order cancellations from a CSV or XLSX file. Errors name the line of the invalid row."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orderwright.application.support.files.csv_cells import (
    QUANTITY_HEADERS,
    TOTAL,
    describe_error_value,
    parse_id,
    parse_units,
)
from orderwright.application.support.files.csv_reader import Column, Row, Table, normalize_header
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order.events import CancelReason
from orderwright.domain.redaction import redact_repr

_COLUMNS = (
    Column("order_id", ("order", "order no", "order number")),
    Column("line", ("line no", "line number", "order line"), required=False, numeric=True),
    Column("quantity", (*QUANTITY_HEADERS, "cancel qty", "cancel quantity"), required=False, numeric=True),
    Column("reason", required=False),
    Column("note", ("notes", "comment", "comments", "remark", "remarks"), required=False),
)
_ORDER_DETAILS = re.compile(r"customer(id|name|email)?|email|phone|(order)?date|(created|placed)(at)?|status|ticket")
"""The extra columns allowed in a row that cancels a whole order. None of them suggests a partial cancellation."""


@redact_repr("note")
@dataclass(frozen=True, slots=True, kw_only=True)
class Cancellation:
    """A request to cancel the given units of an order, or all open units if `lines` is empty.

    A row with a `problem` names no order, and is rejected without affecting the others.
    """

    location: str
    order_id: str
    lines: Sequence[tuple[int, int]]
    reason: CancelReason | None
    note: str
    problem: str = ""


def read_cancellations(
    path: Path, *, encoding: str | None = None, order_header: str = "", line_header: str = "", quantity_header: str = ""
) -> tuple[list[Cancellation], list[str]]:
    """Return one cancellation per order, merging its rows, and warnings. Raise `CommandRefused` for an invalid row."""
    order, line, quantity, *others = _COLUMNS
    named = (
        order.named(order_header, option="--order-column"),
        line.named(line_header, option="--line-column"),
        quantity.named(quantity_header, option="--quantity-column"),
    )
    table = Table(path, (*named, *others), encoding=encoding)
    by_order: dict[str, Cancellation] = {}
    for row in table.read(lambda rows: _parse_cancellations(table, rows)):
        key = row.location if row.problem else row.order_id
        first = by_order.get(key)
        by_order[key] = _merge(first, row) if first else row
    return list(by_order.values()), table.warnings


def _parse_cancellations(table: Table, rows: Iterator[Row]) -> Iterator[Cancellation]:
    for row in rows:
        if TOTAL.fullmatch(row.cells["order_id"]):
            table.warn(f"{row.location} was skipped as a totals row")
            continue
        cell = row.raw["order_id"]
        problem = describe_error_value(cell)
        yield Cancellation(
            location=row.location,
            order_id=encode_id(cell) if problem else parse_id(cell, "order_id", row.location),
            lines=_lines(row),
            reason=_reason(row.cells["reason"], row.location),
            note=row.cells["note"],
            problem=problem,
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
            "use the columns `line` and `quantity`, or name yours with --line-column and --quantity-column",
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
