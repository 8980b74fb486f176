"""Stock, count, tracking and cancellation files are read alike from CSV and XLSX, with the user's own headers."""

import csv
from datetime import date

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.back_office.orders.cancellation_csv import read_cancellations
from orderwright.application.back_office.shipping.shipment_csv import read_shipments
from orderwright.application.back_office.stock.count_file import CountFile
from orderwright.application.back_office.stock.stock_csv import ColumnNames, StockTable
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from tests.kit.stock_exports import workbook


def stock(path, *names):
    table = StockTable(path, "quantity", warehouse="MAIN", names=ColumnNames(*names))
    return [(decode_id(row.sku), row.units) for row in table]


def count(path, *names):
    file = CountFile(path=path, warehouse="MAIN", names=ColumnNames(*names))
    return [(decode_id(row.sku), row.units) for row in file]


def tracking(path, order="", number=""):
    shipments, _ = read_shipments(path, order_header=order, tracking_header=number)
    return [(shipment.order_id, int(shipment.tracking)) for shipment in shipments]


def cancellations(path, order="", quantity=""):
    rows, _ = read_cancellations(path, order_header=order, quantity_header=quantity)
    return [(decode_id(row.order_id), row.lines[0][1]) for row in rows]


HEADERS = {
    stock: ("SKU", "Qty"),
    count: ("SKU", "On hand"),
    tracking: ("Order", "Tracking"),
    cancellations: ("Order", "Qty"),
}
ROWS = st.dictionaries(st.text('07Aü,;|"', min_size=1, max_size=5), st.integers(1, 10**9), min_size=1, max_size=4)
every_reader = pytest.mark.parametrize("read", HEADERS)


@every_reader
@given(rows=ROWS, delimiter=st.sampled_from([*",;\t", None]), is_named=st.booleans(), is_reversed=st.booleans())
def test_rows_survive_any_format_and_headers(tmp_path_factory, read, rows, delimiter, is_named, is_reversed):
    names = ("Référence", "Parcel number") if is_named else ()
    table = [["Line", *(names or HEADERS[read])], *([1, *row] for row in rows.items())]
    table = [["Monday"], [], *(row[::-1] if is_reversed else row for row in table)]
    path = tmp_path_factory.getbasetemp() / "table"
    if delimiter:
        with path.open("w", encoding="utf-8", newline="") as file:
            csv.writer(file, delimiter=delimiter, quoting=csv.QUOTE_ALL).writerows(table)
    else:
        path.write_bytes(workbook(table))
    assert read(path, *names) == list(rows.items())


@every_reader
@pytest.mark.parametrize(
    ("row", "hidden", "error"),
    [
        ([date(2026, 3, 4), 1], (), "line 2: a spreadsheet turned the .* into a date"),
        ([10**17 + 1, 1], (), "line 2: .* scientific notation"),
        (["A", 9.4e21], (), "line 2: "),
        (["A", "1\n200"], (), "line 2: "),
        (["A", 1], [2], "hidden or filtered rows"),
    ],
)
def test_a_workbook_with_a_doubtful_value_is_refused(tmp_path, read, row, hidden, error):
    (tmp_path / "f.xlsx").write_bytes(workbook([[*HEADERS[read], "Line"], [*row, 1]], hidden=hidden))
    with pytest.raises(CommandRefused, match=error):
        read(tmp_path / "f.xlsx")


@every_reader
@pytest.mark.parametrize(
    ("names", "error"),
    [
        ((), r"no header row .* name other headers with --\w+-column"),
        (("Nr", "Menge"), "line 1 lacks Menge"),
        (("Nr", "Nr"), "different columns"),
    ],
)
def test_a_wrong_header_is_named(tmp_path, read, names, error):
    (tmp_path / "f.csv").write_text("Nr,Anzahl\n1,2\n")
    with pytest.raises(CommandRefused, match=error):
        read(tmp_path / "f.csv", *names)
