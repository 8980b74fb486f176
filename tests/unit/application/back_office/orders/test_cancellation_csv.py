"""Test that a CSV file of cancellations never cancels more than its rows clearly state."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orderwright.application.back_office.orders.cancellation_csv import read_cancellations
from orderwright.domain.errors import CommandRefused


@pytest.fixture
def save(tmp_path):
    def write(text):
        (tmp_path / "t.csv").write_text(text)
        return tmp_path / "t.csv"

    return write


def test_cancellation_columns_match_by_synonym(save):
    rows, _ = read_cancellations(
        save('Order #,Line No,Qty,Comment,Customer\nA,2,1,"too\nbig",Ada\nB,,,,Bo\nTotal,,1\n```')
    )
    assert [(row.order_id, row.lines, row.note) for row in rows] == [("A", [(2, 1)], "too\nbig"), ("B", [], "")]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("order_id,Pos,Menge\nA,2,1", "unrecognized columns 'Pos', 'Menge'"),
        ("order_id,line,quantity,sku\nA,,,CUP", "unrecognized columns 'sku'"),
        ("order_id;;\nA;2;1", "unrecognized columns 'column 2'"),
        ("order_id\nA,2,1", "3 cells"),
        ("order_id,qty\nA,1", "`line` and `quantity`"),
        ('order_id,line,qty\nA,1,"1,200"', "thousands separator"),
    ],
)
def test_unclear_row_never_cancels_the_whole_order(save, text, error):
    with pytest.raises(CommandRefused, match=f"line 2: .*{error}"):
        read_cancellations(save(text))


@given(end=st.integers(0, 60))
def test_a_file_that_is_cut_off_inside_a_row_is_rejected_or_gets_a_warning(tmp_path_factory, end):
    path = tmp_path_factory.getbasetemp() / "cut.csv"
    path.write_text(text := "order_id,line,quantity\nA-1001,1,12\nA-1002,2,10\n"[:end])
    with suppress(CommandRefused):
        _, warnings = read_cancellations(path)
        assert text.endswith("\n") or "cut off" in warnings[0]


def test_a_cancellation_that_is_cut_off_does_not_cancel_the_whole_order(save):
    with pytest.raises(CommandRefused, match="line 2: the file appears to be cut off"):
        read_cancellations(save("order_id,line,quantity\nA-1"))
