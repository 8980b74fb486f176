"""Parsing of Stripe's payments CSV, including amounts reformatted by spreadsheets."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from orderwright.domain.errors import CommandRefused
from orderwright.domain.values import Money
from orderwright.infrastructure.gateways.stripe.payments_export import is_csv, read_payments

HEADER = "id,Description,Created (UTC),Amount,Amount Refunded,Currency,Status,Captured,Card Last4,PaymentIntent ID\n"


def write_export(path: Path, *rows: str, header: str = HEADER) -> Path:
    path.write_text(header + "\n".join(rows))
    return path


def test_payment_has_both_charge_and_intent_references(tmp_path: Path) -> None:
    row = 'ch_tent,Order N-7,2026-03-02 09:15,"2,049.50",49.50,eur,Paid,true,4242,pi_tent'
    (payment,) = read_payments(write_export(tmp_path / "p.csv", row, "", ",Total,,2049.50,49.50,,,,,"))
    assert payment.references == ("ch_tent", "pi_tent")
    assert (payment.amount, payment.returned, payment.is_captured) == (
        Money(amount=204_950, currency="EUR"),
        4_950,
        True,
    )
    assert payment.at == datetime(2026, 3, 2, 9, 15, tzinfo=UTC)
    assert "Order N-7" in payment.describe()


@pytest.mark.parametrize(
    ("text", "currency", "units"),
    [
        ('"1,040.50"', "usd", 104_050),
        ('"1.040,50"', "eur", 104_050),
        ("1 040.50", "eur", 104_050),
        ("5400.00", "jpy", 5_400),
        ("40.5", "eur", 4_050),
        ("49", "eur", 4_900),
        ('"1,040"', "eur", 104_000),
        ("5400", "jpy", 5_400),
        ('"5,400"', "jpy", 5_400),
        ("1.250", "kwd", 1_250),
    ],
)
def test_amounts_are_minor_units(tmp_path: Path, text: str, currency: str, units: int) -> None:
    (payment,) = read_payments(
        write_export(tmp_path / "p.csv", f"ch_1,,2026-03-02 09:15,{text},,{currency},Paid,TRUE,,")
    )
    assert payment.amount.amount == units


@pytest.mark.parametrize(("status", "holds"), [("Failed", False), ("Canceled", False), ("Uncaptured", True)])
def test_uncaptured_payment_holds_funds_unless_failed_or_cancelled(tmp_path: Path, status: str, holds: bool) -> None:
    (payment,) = read_payments(write_export(tmp_path / "p.csv", f"ch_1,,2026-03-02 09:15,5,,eur,{status},false,,"))
    assert (payment.is_captured, payment.is_authorized, payment.has_money()) == (False, holds, holds)


@pytest.mark.parametrize(
    ("row", "reason"),
    [
        ("ch_1,,2026-03-02 09:15,many,,eur,Paid,true,,", "line 2: Amount: must be an amount in EUR"),
        ("ch_1,,2026-03-02 09:15,0.500,,eur,Paid,true,,", "line 2: Amount"),
        ("ch_1,,2026-03-02 09:15,5,,eur,Paid,maybe,,", "line 2: the `Captured` column must be true or false"),
        (",,2026-03-02 09:15,5,,eur,Paid,true,,", "line 2: a captured payment has an empty `id` column"),
        ("ch_1,Ord", "line 2: the row is incomplete"),
        ("ch_1,,02/03/2026 09:15,5,,eur,Paid,true,,", "line 2: the `Created` column must be a UTC date and time"),
        ("ch_1,,2026-03-02 09:15,5,,euro,Paid,true,,", "line 2: currency"),
    ],
)
def test_invalid_row_is_reported_with_its_line_number(tmp_path: Path, row: str, reason: str) -> None:
    with pytest.raises(CommandRefused, match=reason):
        list(read_payments(write_export(tmp_path / "p.csv", row)))


def test_csv_is_distinguished_from_json(tmp_path: Path) -> None:
    assert is_csv(write_export(tmp_path / "p"))
    assert not is_csv(write_export(tmp_path / "p", header='\n {"key": 1}'))
    assert not is_csv(write_export(tmp_path / "p", header=""))


def test_utc_offset_is_converted(tmp_path: Path) -> None:
    (payment,) = read_payments(write_export(tmp_path / "p.csv", "ch_1,,2026-03-02T09:15+02:00,5,,eur,Paid,true,,"))
    assert payment.at == datetime(2026, 3, 2, 7, 15, tzinfo=UTC)
