"""Parse the payments CSV exported from the Stripe Dashboard. Columns are matched by name."""

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from pathlib import Path

from orderwright.application.pipeline.amounts import parse_grouped_amount
from orderwright.application.support.files.csv_reader import Column, Row, Table
from orderwright.application.support.files.text_files import TextLines, UnreadableTextError
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused
from orderwright.domain.reconciliation.exported_payments import ExportedPayment
from orderwright.domain.values import Money

_COLUMNS = (
    Column("id", ("charge id", "payment id")),
    Column("amount", numeric=True),
    Column("currency"),
    Column("status"),
    Column("captured"),
    Column("created", ("created date", "created utc", "created date utc"), required=False),
    Column("amount_refunded", ("refunded amount",), required=False, numeric=True),
    Column("paymentintent_id", ("payment intent",), required=False),
    Column("description", required=False),
)
# Spreadsheets localize booleans.
_TRUE = frozenset({"true", "yes", "y", "1", "wahr", "vrai", "verdadero", "verdadeiro", "vero", "waar"})
_FALSE = frozenset({"false", "no", "n", "0", "falsch", "faux", "falso", "onwaar", ""})
_NOT_PAID = re.compile(r"failed|cancell?ed|blocked|incomplete|requires.*", re.IGNORECASE)
_MAX_DESCRIPTION_LENGTH = 80


def is_csv(path: Path, *, encoding: str | None = None) -> bool:
    """Return whether the file looks like CSV rather than JSON. Return False for a pipe, which can be read only once."""
    try:
        first = next((line for line in TextLines(path, encoding) if line.strip()), "") if path.is_file() else ""
    except UnreadableTextError:
        return False  # the reader of statements names the file and the cause
    return bool(first) and not first.lstrip().startswith(("{", "["))


def read_payments(path: Path, *, encoding: str | None = None) -> Iterator[ExportedPayment]:
    """Yield each payment, skipping totals, footnotes and attempts that never got a charge ID.

    Raises `CommandRefused` with the line and column of an invalid value.
    """
    return Table(path, _COLUMNS, encoding=encoding).read(_parse_payments)


def _parse_payments(rows: Iterator[Row]) -> Iterator[ExportedPayment]:
    for location, cells, *_ in rows:
        if cells["id"] and any(cells[name] for name in ("currency", "status", "captured", "created")):
            yield _parse_payment(cells, location)
        elif cells["captured"].lower() in _TRUE:
            raise CommandRefused("a captured payment has an empty `id` column; export the file again", field=location)
        elif cells["id"].startswith(("ch_", "py_", "pi_")):
            raise CommandRefused("the row is incomplete; export the file again", field=location)


def _parse_payment(row: Mapping[str, str], location: str) -> ExportedPayment:
    currency = row["currency"].upper()
    if currency not in EXPONENTS:
        raise CommandRefused("currency must be an ISO 4217 code", field=location)
    captured = row["captured"].lower() in _TRUE
    if not captured and row["captured"].lower() not in _FALSE:
        raise CommandRefused(
            f"the `Captured` column must be true or false, not {row['captured'][:10]!r}", field=location
        )
    return ExportedPayment(
        references=tuple(filter(None, (row["id"], row.get("paymentintent_id")))),
        amount=Money(amount=parse_grouped_amount(row["amount"], currency, f"{location}: Amount"), currency=currency),
        returned=parse_grouped_amount(row.get("amount_refunded") or "0", currency, f"{location}: Amount Refunded"),
        is_captured=captured,
        is_authorized=not captured and not _NOT_PAID.fullmatch(row["status"]),
        at=_parse_timestamp(row["created"], location),
        description=row.get("description", "")[:_MAX_DESCRIPTION_LENGTH],
    )


def _parse_timestamp(text: str, location: str) -> datetime:
    try:
        timestamp = datetime.fromisoformat(text.removesuffix(" UTC"))
        return timestamp.astimezone(UTC) if timestamp.tzinfo else timestamp.replace(tzinfo=UTC)
    except (ValueError, OverflowError):
        raise CommandRefused(
            "the `Created` column must be a UTC date and time such as 2026-07-02 15:04", field=location
        ) from None
