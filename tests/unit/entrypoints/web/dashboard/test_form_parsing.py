"""How every dashboard form reads an amount."""

import pytest

from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.errors import CommandRefused
from orderwright.entrypoints.web.dashboard.form_parsing import parse_amount
from orderwright.entrypoints.web.dashboard.formatting import money


@pytest.mark.parametrize(
    ("text", "currency", "minor"),
    [("20", "EUR", 2000), (" 20,5", "EUR", 2050), ("0.05", "EUR", 5), ("500", "JPY", 500), ("1.250", "KWD", 1250)],
)
def test_amounts_are_in_major_units(text, currency, minor):
    assert parse_amount(text, currency, "price") == minor


def test_an_amount_that_a_page_prints_can_be_pasted_back_in_every_currency():
    for currency in EXPONENTS:
        for minor in (1, 1000, 1_200_000, 123_456_789):
            assert parse_amount(f" {money(minor, currency)} ", currency, "price") == minor, currency


@pytest.mark.parametrize(
    ("text", "currency"),
    [
        *((text, "EUR") for text in ("1,000", "1.000", "1 000", "1e3", "-5", "", "$5.00", "-€5.00", "€1.200", "€1,20")),
        ("5.0", "JPY"),
        ("¥1.499", "JPY"),
        ("1,250", "KWD"),
        ("KWD 1,250", "KWD"),
        ("$5.00", "CAD"),
    ],
)
def test_an_ambiguous_or_foreign_amount_is_refused_with_the_rule(text, currency):
    with pytest.raises(CommandRefused, match=f"price: enter the amount in {currency} without thousands separators"):
        parse_amount(text, currency, "price")


@pytest.mark.parametrize("text", ["0", "0,00", "€0.00"])
def test_zero_is_an_amount_only_where_the_form_allows_it(text):
    assert parse_amount(text, "EUR", "fee", allow_zero=True) == 0
    with pytest.raises(CommandRefused):
        parse_amount(text, "EUR", "amount")
