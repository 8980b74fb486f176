"""Test that CSV import reads the same rows from every file variant, or reports the line and cause of an error."""

import csv
import os
import tracemalloc
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.back_office.stock.stock_csv import REASON, StockTable, pasted_table
from orderwright.application.support.files.csv_cells import parse_units
from orderwright.application.support.files.csv_reader import Column
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id

HEADER = "warehouse,sku,quantity"
ROWS = st.lists(
    st.tuples(
        st.sampled_from(["NORTH", "SOUTH"]),
        st.text('ABü,;|"/', min_size=1, max_size=6),
        st.integers(0, 10**9),
        st.text('aé ,;|\t"\n', max_size=9).map(str.strip),
    ),
    max_size=5,
)


@pytest.fixture
def save(tmp_path):
    def write(text):
        (tmp_path / "t.csv").write_text(text)
        return tmp_path / "t.csv"

    return write


@given(rows=ROWS, order=st.permutations(range(4)), data=st.data())
def test_rows_survive_any_spreadsheet_format(tmp_path_factory, rows, order, data):
    def pick(*options):
        return data.draw(st.sampled_from(options))

    path = tmp_path_factory.getbasetemp() / "formats.csv"
    header = (pick("warehouse", "Warehouse ID"), pick(" SKU ", "Item No."), pick("QTY", "Quantity (pcs)"), "Reason")
    number = pick("{}", "{}.0", "{},00", "{:,}.00")
    with path.open("w", encoding=pick("utf-8", "utf-8-sig", "utf-16"), newline="") as file:
        quoting = pick(csv.QUOTE_ALL, csv.QUOTE_MINIMAL)
        writer = csv.writer(file, delimiter=pick(*",;\t|"), lineterminator=pick("\n", "\r\n"), quoting=quoting)
        writer.writerows(pick([], [["Delivery, May"], []]))
        for row in [header, *((*row[:2], number.format(row[2]), row[3]) for row in rows)]:
            writer.writerow(row[index] for index in order)
    table = StockTable(path, "quantity", (REASON,))
    assert [(row.warehouse, decode_id(row.sku), row.units, row.extra["reason"]) for row in table] == rows


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("\nN,A,1\nN,B,2,500", "line 3: the row has 4 cells, but the header has 3"),
        (",note\nN,A,1,\nN,B,2,5,", "line 3: the row has 5 cells"),
        (",note\nN,B,2,500,", "line 2: the comma in 2,500 could be a thousands separator"),
        (",note\nN,B,2,500\nN,A,1", "line 2: the comma in 2,500 could be a thousands separator"),
        (",note\nN,B,2,000", "line 2: the comma in 2,000 could be a thousands separator"),
        (",note\nN,B,1,200", "line 2: the comma in 1,200 could be a thousands separator"),
        (",Description\nN,B,1,200", "line 2: the comma in 1,200 could be a thousands separator"),
        (",Anmerkung\nN,B,1,200\nN,A,1,blau", "line 2: the comma in 1,200 could be a thousands separator"),
        (",Info\nN,A,1,12\nN,C,1,new\nN,B,1,200", "line 4: the comma in 1,200 could be a thousands separator"),
        (",Delivery note\nN,B,1,200\nN,A,1,", "line 2: the comma in 1,200 could be a thousands separator"),
        (",Comments\nN,A,1,\nN,B,1,200", "line 3: the comma in 1,200 could be a thousands separator"),
        (",\nN,B,2,500", "line 2: the comma in 2,500 could be a thousands separator"),
        (',note\nN,A,1,\nN,B,2,"Tent\nN,C,3,Peg', "line 3: a quote"),
        (',note\nN,B,2,"Tent\nN,C,3,Peg 9"', "line 2: a quote"),
        (',note\nN,A,1,"two\nlines"\nN,B,x,', "line 4: quantity must be a whole number"),
        (" (ordered),quantity (received)\nN,A,9,6", "line 1: .* could both be the `quantity` column"),
        (",Received\nN,A,9,6", "line 1: .* could both be the `quantity` column"),
        ("\nN,A,1\n,B,2", "line 3: warehouse is empty"),
        ("\nN,A,1\nN;B;2", "line 3: sku is empty"),
        ("\nN,A,1\nN B 2", "line 3: sku is empty"),
        ("\nN,A,1\nN,B,501234567890", "line 3: quantity exceeds"),
        ("\nN,A,1.000", "line 2: .*thousands separator"),
        ("\nN,A,1.2E+03", "line 2: quantity is in scientific notation"),
        (" ordered\nN,A,1", "line 1 lacks quantity"),
    ],
)
def test_ambiguous_file_is_rejected_before_its_first_row(save, text, error):
    with pytest.raises(CommandRefused, match=error):
        next(iter(StockTable(save(HEADER + text), "quantity")))


@pytest.mark.parametrize(
    "text",
    [
        "\nN,A,1,\nN,B,2,",
        ",bin\nN,A,1,200\nN,B,2,300",
        ",price\nN,A,1,200\nN,B,2,9.50\nTotal,,3,",
        ",Delivery note\nN,A,1,200\nN,B,2,200",
        ",location\nN,A,1,shelf\nN,B,2\n",
        f"\nN,A,1\n\ufeff{HEADER}\nN,B\u200b,2",
        '\nN,="A",1\nN,B,2\n,,3\nPrinted on 3 May',
    ],
)
def test_harmless_irregularities_are_accepted(save, text):
    assert [row[1:4] for row in StockTable(save(HEADER + text), "quantity")] == [("N", "A", 1), ("N", "B", 2)]


def test_data_above_the_header_is_rejected(save):
    with pytest.raises(CommandRefused, match="line 1: this row is above the header"):
        list(StockTable(save(f"N,A,1\n{HEADER}\nX,B,2"), "quantity"))


@pytest.mark.parametrize("text", ["-1 200", "\u22121200", "-1'200", "-1.200,00"])
def test_unambiguous_number_formats_are_accepted(text):
    assert parse_units(text, "quantity", signed=True) == -1200


def test_pipe_is_read_once():
    source, sink = os.pipe()
    with os.fdopen(sink, "w") as file:
        file.write(f"{HEADER}\nN,A,7\n")
    with os.fdopen(source):
        assert [row.units for row in StockTable(Path(f"/dev/fd/{source}"), "quantity")] == [7]


def test_file_is_not_held_in_memory(save):
    path = save(f"{HEADER},note\n" + f"N,A,1,{'x' * 8_000}\n" * 1_000)
    tracemalloc.start()
    try:
        assert sum(row.units for row in StockTable(path, "quantity", (Column("note", required=False),))) == 1_000
        assert tracemalloc.get_traced_memory()[1] < path.stat().st_size / 2
    finally:
        tracemalloc.stop()


def pasted(text, known=()):
    file = pasted_table(text, known=set(known).intersection)
    return [(row.location, row.sku, row.units) for row in StockTable(file, "quantity", warehouse="MAIN")]


@pytest.mark.parametrize(
    "text",
    [
        "CUP\t12\nPOT\t3\n",
        "CUP\t12\t\t\nPOT\t3\t\t\n",
        "\tCUP\t12\n\tPOT\t3\n",
        "CUP 12\n  POT   3 \n",
        "CUP, 12\nPOT 3\n",
        "CUP;12,00\nPOT;3\n",
        "CUP 12\nPOT\t3\n\n",
    ],
)
def test_pasted_lines_need_no_header(text):
    assert pasted(text) == [("line 1", "CUP", 12), ("line 2", "POT", 3)]


@pytest.mark.parametrize("text", ["CUP 1;200", "CUP 1\t200", "sku,quantity\nCUP 1,200"])
def test_a_pasted_sku_can_end_in_a_number(text):
    assert [(decode_id(sku), units) for _, sku, units in pasted(text + "\n")] == [("CUP 1", 200)]


@pytest.mark.parametrize("text", ["CUP 1,200\n", "CUP 1, 200\n", "CUP 1 200\n", "POT,3\n CUP 1 ,200\n"])
def test_an_ambiguous_line_is_accepted_if_only_its_longer_sku_is_known(text):
    _, sku, units = pasted(text, known=["CUP 1"])[-1]
    assert (decode_id(sku), units) == ("CUP 1", 200)
    for known in ([], ["CUP"], ["CUP", "CUP 1"]):
        with pytest.raises(CommandRefused, match="could be one number"):
            pasted(text, known)


@pytest.mark.parametrize("text", ["sku qty\nCUP 12\n", "Qty\tName\tItem no\n12\tCup, blue\tCUP\n"])
def test_pasted_lines_can_have_a_header(text):
    assert pasted(text) == [("line 2", "CUP", 12)]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("CUP\t42\t12\n", "more than two columns"),
        ("CUP,1,200\n", "more than two columns"),
        ("CUP 12\nPOT 1,200\n", "line 2: .* could be a thousands separator"),
        ("CUP-BLUE 1,200\n", "line 1: .* could be"),
        ("\nCUP 1.200,00 \nPOT 3\n", "line 2: .* could be"),
        ("POT,3\nCUP 1,200\n", "line 2: .* could be"),
        ("POT 3\nCUP 1, 200\n", "line 2: .* could be"),
        ("CUP 1 200\n", "line 1: .* could be"),
        ("sku qty\nCUP 1\u202f200\n", "line 2: .* could be"),
        ("CUP 12\nPOT\n", "line 2: quantity must be a whole number"),
        ("CUP\t12\nPOT\t3\t4\n", "line 2: the row has 3 cells"),
    ],
)
def test_ambiguous_pasted_lines_are_refused(text, error):
    with pytest.raises(CommandRefused, match=error):
        pasted(text)
