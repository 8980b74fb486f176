"""Exported CSV must not contain spreadsheet formulas."""

import csv
from decimal import Decimal
from io import StringIO
from itertools import repeat

import pytest

from orderwright.application.support.files.csv_export import csv_chunks


@pytest.mark.parametrize("text", ["=1+1", "+1", "-A1", "@SUM(A1)", " =1", "\t=1", "a;=1", "a,=1", "a\r=1", 'a;"=1'])
def test_no_cell_starts_a_formula_with_any_delimiter(text):
    written = "".join(csv_chunks(["n", "text"], [(1, text)]))
    for delimiter in ",;\t":
        cells = [cell for row in csv.reader(StringIO(written, newline=""), delimiter=delimiter) for cell in row]
        assert not [cell for cell in cells if cell.strip().startswith(tuple("=+-@"))]


def test_rows_are_streamed_with_numbers_and_ordinary_text_unchanged():
    chunks = csv_chunks(["id", "net", "units"], repeat(("A-1", Decimal("-1.50"), -2)))
    assert next(chunks).startswith("id,net,units\r\nA-1,-1.50,-2\r\n")
    assert set(next(chunks).splitlines()) == {"A-1,-1.50,-2"}
