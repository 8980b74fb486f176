"""The payments that Stripe's dashboard exports as CSV, read by the names of their columns."""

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

_NEEDED = ("id", "amount", "currency", "status", "captured")
_OTHERS = ("created", "created_date", "amount_refunded", "paymentintent_id", "description")
_NOT_PAID = re.compile(r"failed|cancell?ed|blocked|incomplete|requires.*", re.IGNORECASE)
_LONGEST_WORDS = 80


def is_table(path: Path) -> bool:
    """Movements as JSON begin otherwise. What can be read only once is never a table."""
    first = next((line for line in TextLines(path) if line.strip()), "") if path.is_file() else ""
    return bool(first) and not first.lstrip().startswith(("{", "["))


def payments_of(path: Path) -> Iterator[ExportedPayment]:
    """Every payment; a row without an id is none, but perhaps the totals. Raises `CommandRefused` with line and column."""
    for number, row in read_table(path, _NEEDED, _OTHERS):
        if row["id"]:
            yield _payment(row, f"{path} line {number}")


def _payment(row: Mapping[str, str], place: str) -> ExportedPayment:
    currency = row["currency"].upper()
    if currency not in EXPONENTS:
        raise CommandRefused("currency must be an ISO 4217 code", field=place)
    took = row["captured"].lower() in {"true", "wahr", "vrai", "1"}  # spreadsheets translate it
    return ExportedPayment(
        references=tuple(filter(None, (row["id"], row.get("paymentintent_id")))),
        amount=Money(amount=_minor_units(row["amount"], currency, f"{place}: Amount"), currency=currency),
        returned=_minor_units(row.get("amount_refunded") or "0", currency, f"{place}: Amount Refunded"),
        took=took,
        holds=not took and not _NOT_PAID.fullmatch(row["status"]),
        at=_moment(row.get("created") or row.get("created_date") or "", place),
        words=row.get("description", "")[:_LONGEST_WORDS],
    )


def _minor_units(text: str, currency: str, place: str) -> int:
    """`1,040.50`, `1.040,50` and `1040.5` of euros are 104050. At most as many decimals as the currency has, so a thousand is none."""
    exponent = EXPONENTS[currency]
    decimals = rf"(?:[.,]([0-9]{{1,{exponent}}}))?" if exponent else "()"
    found = re.fullmatch(rf"([0-9]{{1,18}}(?:[.,][0-9]{{3}}){{0,6}}?){decimals}", text)
    if found is None:
        raise CommandRefused(f"must be an amount of {currency} such as 1,040.50", field=place)
    return int(re.sub(r"\D", "", found[1]) + (found[2] or "").ljust(exponent, "0"))


def _moment(text: str, place: str) -> datetime:
    try:
        return datetime.fromisoformat(text).replace(tzinfo=UTC)
    except ValueError:
        raise CommandRefused("Created must be written as 2026-07-02 15:04, in UTC", field=place) from None
