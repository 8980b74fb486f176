"""Test reading stock counts from CSV files in the formats that spreadsheets produce."""

from pathlib import Path

import pytest

from orderwright.application.back_office.reconcile.stock import read_count
from orderwright.domain.errors import CommandRefused

TABLE = [
    ["warehouse", "sku", "on_hand", "name"],
    ["NORD", "KB-40", "12", "Kühlbox, 40 l"],
    ["NORD", "TENT", "3", ""],
]
COUNTED = {"stock-NORD+KB-40": 12, "stock-NORD+TENT": 3}


def write_csv(
    path: Path, rows: list[list[str]], *, separator: str = ",", encoding: str = "utf-8", end: str = "\r\n"
) -> Path:
    cells = [[f'"{cell}"' if separator in cell or '"' in cell else cell for cell in row] for row in rows]
    path.write_bytes((end.join(map(separator.join, cells)) + end).encode(encoding))
    return path


@pytest.mark.parametrize("separator", [",", ";", "\t", "|"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_separator_encoding_and_line_ending_are_detected(
    tmp_path: Path, separator: str, encoding: str, end: str
) -> None:
    count = read_count(write_csv(tmp_path / "c.csv", TABLE, separator=separator, encoding=encoding, end=end))
    assert count.units == COUNTED
    assert not count.warnings


def test_titles_blank_rows_other_columns_and_the_order_of_columns_do_not_matter(tmp_path: Path) -> None:
    rows = [
        ["Stocktaking, December", "", "", "", ""],
        ["", "", "", "", ""],
        ["", " On hand ", "SKU", "Shelf", "Warehouse"],
        ["", "", "", "", ""],
        ["", "12.00", "KB-40", "A", "NORD"],
        ["", "2", "TENT", "B", "NORD"],
        ["", "1", "TENT", "C", "NORD"],
    ]
    assert read_count(write_csv(tmp_path / "c.csv", rows)).units == COUNTED


def test_totals_row_is_skipped_with_a_warning(tmp_path: Path) -> None:
    count = read_count(
        write_csv(tmp_path / "c.csv", [*TABLE, ["Total", "", "15", ""], *[["", "Subtotal", "15", ""]] * 20])
    )
    assert count.units == COUNTED
    assert "c.csv line 4 has no sku and was skipped" in count.warnings[0]
    assert count.warnings[-1] == "... and 11 more warnings"


@pytest.mark.parametrize(
    ("row", "reason"),
    [
        (["NORD", "TENT", "1,204", ""], "line 4: quantity must be a whole number"),
        (["NORD", "TENT", "-1", ""], "line 4: quantity"),
        (["NORD", "TENT", "", ""], "line 4: quantity"),
        (["NORD", "5.48793E+12", "1", ""], "line 4: the sku was shortened"),
        (["NORD", "x" * 200_000, "1", ""], "a cell is too long"),
        (["NORD", "x" * 2_000_000, "1", ""], "line 4 does not end"),
    ],
)
def test_invalid_row_is_reported_with_its_line_number(tmp_path: Path, row: list[str], reason: str) -> None:
    with pytest.raises(CommandRefused, match=reason):
        read_count(write_csv(tmp_path / "c.csv", [*TABLE, row]))


@pytest.mark.parametrize("content", [b"", b"sku,on_hand\nTENT,1\n", b"x\n" * 100, b"PK\x03\x04...."])
def test_file_without_the_required_header_is_rejected(tmp_path: Path, content: bytes) -> None:
    (tmp_path / "c.csv").write_bytes(content)
    with pytest.raises(CommandRefused, match="no header row with the columns warehouse, sku, on_hand|compressed"):
        read_count(tmp_path / "c.csv")
