"""Parse the payments CSV exported from the Stripe Dashboard. Columns are matched by name."""

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from pathlib import Path

from orderwright.application.support.text_files import TextLines
from orderwright.application.support.text_tables import read_table
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused
from orderwright.domain.reconciliation.exported_payments import ExportedPayment
from orderwright.domain.values import Money

_REQUIRED_COLUMNS = ("id", "amount", "currency", "status", "captured")
_OPTIONAL_COLUMNS = ("created", "created_date", "amount_refunded", "paymentintent_id", "description")
_NOT_PAID = re.compile(r"failed|cancell?ed|blocked|incomplete|requires.*", re.IGNORECASE)
_MAX_DESCRIPTION_LENGTH = 80


def is_csv(path: Path) -> bool:
    """Return whether the file looks like CSV rather than JSON. Return False for a pipe, which can be read only once."""
    first = next((line for line in TextLines(path) if line.strip()), "") if path.is_file() else ""
    return bool(first) and not first.lstrip().startswith(("{", "["))


def read_payments(path: Path) -> Iterator[ExportedPayment]:
    """Yield each payment, skipping rows without an ID (such as totals).

    Raises `CommandRefused` with the line and column of an invalid value.
    """
    for number, row in read_table(path, _REQUIRED_COLUMNS, _OPTIONAL_COLUMNS):
        if row["id"]:
            yield _parse_payment(row, f"{path} line {number}")


def _parse_payment(row: Mapping[str, str], location: str) -> ExportedPayment:
    currency = row["currency"].upper()
    if currency not in EXPONENTS:
        raise CommandRefused("currency must be an ISO 4217 code", field=location)
    captured = row["captured"].lower() in {"true", "wahr", "vrai", "1"}  # spreadsheets localize booleans
    return ExportedPayment(
        references=tuple(filter(None, (row["id"], row.get("paymentintent_id")))),
        amount=Money(amount=_minor_units(row["amount"], currency, f"{location}: Amount"), currency=currency),
        returned=_minor_units(row.get("amount_refunded") or "0", currency, f"{location}: Amount Refunded"),
        is_captured=captured,
        is_authorized=not captured and not _NOT_PAID.fullmatch(row["status"]),
        at=_parse_timestamp(row.get("created") or row.get("created_date") or "", location),
        description=row.get("description", "")[:_MAX_DESCRIPTION_LENGTH],
    )


def _minor_units(text: str, currency: str, location: str) -> int:
    """Parse an amount into minor units: in EUR, `1,040.50`, `1.040,50` and `1040.5` are all 104050.

    A separator followed by more digits than the currency has decimals is a thousands separator.
    """
    exponent = EXPONENTS[currency]
    decimals = rf"(?:[.,]([0-9]{{1,{exponent}}}))?" if exponent else "()"
    match = re.fullmatch(rf"([0-9]{{1,18}}(?:[.,][0-9]{{3}}){{0,6}}?){decimals}", text)
    if match is None:
        raise CommandRefused(f"must be an amount of {currency} such as 1,040.50", field=location)
    return int(re.sub(r"\D", "", match[1]) + (match[2] or "").ljust(exponent, "0"))


def _parse_timestamp(text: str, location: str) -> datetime:
    try:
        return datetime.fromisoformat(text).replace(tzinfo=UTC)
    except ValueError:
        raise CommandRefused("Created must be written as 2026-07-02 15:04, in UTC", field=location) from None
