"""Each amount grammar reads what its documentation says."""

from functools import partial

import pytest

from orderwright.application.pipeline import amounts
from orderwright.domain.errors import CommandRefused

TEXTS = ("5", "5.5", "5.50", "1,040.50", "1,040")


@pytest.mark.parametrize(
    ("parse", "expected"),
    [
        (amounts.parse_exact_decimal, [None, None, 550, None, None]),
        (amounts.parse_major_units, [500, 550, 550, None, None]),
        (partial(amounts.parse_grouped_amount, location="Amount"), [500, 550, 550, 104050, 104000]),
        (partial(amounts.parse_spreadsheet_amount, field="price"), [500, 550, 550, 104050, None]),
    ],
)
def test_grammar_matches_the_table_in_the_module_docstring(parse, expected):
    def read(text):
        try:
            return parse(text, "EUR")
        except CommandRefused:
            return None

    assert [read(text) for text in TEXTS] == expected


@pytest.mark.parametrize(
    ("currency", "accepted", "refused"),
    [
        ("EUR", {"0": 0, "20.00": 2000, "20,00": 2000}, ("20", "20.0", "20.001", "20.", "1.000", "-20.00", "2e3")),
        ("JPY", {"20": 20}, ("20.00", "1,000")),
        ("KWD", {"20.000": 20000}, ("20", "20.00", "20.0000", "1,000")),
    ],
)
def test_an_option_needs_all_decimal_places_of_the_currency(currency, accepted, refused):
    assert {text: amounts.parse_exact_decimal(text, currency) for text in accepted} == accepted
    for text in refused:
        with pytest.raises(CommandRefused, match=f"write the amount in {currency}"):
            amounts.parse_exact_decimal(text, currency)
