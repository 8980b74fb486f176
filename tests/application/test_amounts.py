"""Each released amount grammar keeps its meaning."""

from functools import partial

import pytest

from orderwright.application import amounts
from orderwright.domain.errors import CommandRefused

TEXTS = ("5", "5.5", "5.50", "1,040.50", "1,040")


@pytest.mark.parametrize(
    ("parse", "expected"),
    [
        (amounts.parse_decimal_or_minor_units, [5, None, 550, None, None]),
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
