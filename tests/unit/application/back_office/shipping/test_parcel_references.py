"""Test that a tracking file finds the parcel that the address export has named."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from orderwright.application.back_office.shipping.parcel_references import parcel_reference
from orderwright.application.back_office.shipping.shipment_csv import read_shipments
from orderwright.application.support.files.csv_export import csv_chunks
from orderwright.application.support.files.text_files import MemoryFile
from orderwright.domain.errors import CommandRefused


def read(content, orders=()):
    shipments, _ = read_shipments(MemoryFile(content.encode()), is_order=lambda text: text in orders)
    return [(shipment.order_id, shipment.parcel) for shipment in shipments]


@given(st.text('0a=+-@;,/P#"ü', min_size=1, max_size=64), st.integers(1, 999), st.integers(1, 12))
@example('="007"', 1, 1)
def test_an_exported_reference_is_read_back(order_id, number, version):
    content = "".join(csv_chunks(["reference", "tracking"], [[parcel_reference(order_id, number, version), "1"]]))
    assert read(content) == [(order_id, number)]


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("Sendungsreferenz;Sendungsnummer\nA/P2;1\n", ("A", 2)),
        ('Reference,Tracking\n="A/P2",1\n', ("A", 2)),
        ("Order Number,Tracking\nA/P2,1\n", ("A", 2)),
        ("Order Number,Customer Reference,Tracking\n1001,A/P2,1\n", ("A", 2)),
        ("Order Number,Reference,Tracking\nA,fragile,1\n", ("A", None)),
        ("Reference,Tracking\n2026/1,1\n", ("2026/1", None)),
    ],
)
def test_a_reference_is_found_in_the_column_that_the_portal_uses(content, expected):
    assert read(content) == [expected]


def test_beside_a_named_order_column_only_an_exported_reference_counts():
    file = MemoryFile(b"Commande,Reference,Tracking\nA,A/P1V2,1\nB,C,2\n")
    shipments, _ = read_shipments(file, order_header="Commande")
    assert [(row.order_id, row.export_version, row.other_id) for row in shipments] == [("A", 2, "A"), ("B", None, "")]


@pytest.mark.parametrize("separator", ["\n", "\t"])
def test_two_tracking_numbers_in_one_cell_are_not_joined(separator):
    with pytest.raises(CommandRefused, match="keep one tracking number"):
        read(f'reference,tracking\nA/P1,"001{separator}002"\n')


def test_an_order_id_that_looks_like_a_reference_is_never_guessed():
    assert read("order,tracking\nA/P2,1\n", orders={"A/P2"}) == [("A/P2", None)]
    assert read("order,parcel,tracking\nA/P2,1,1\n", orders={"A", "A/P2"}) == [("A/P2", 1)]
    with pytest.raises(CommandRefused, match="is an order, and also parcel 2 of order A"):
        read("order,tracking\nA/P2,1\n", orders={"A", "A/P2"})


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        ("reference,parcel,tracking\nA/P2,1,1\n", "A/P2 names parcel 2, but the parcel column has 1"),
        ("order,reference,tracking\nA/P1,B/P1,1\n", "the row names two parcels, B/P1 and A/P1"),
        ("order,tracking\n,1\n", "the row names no order"),
        (f"reference,tracking\n{'Samples for the trade fair. ' * 3},1\n", "the row names no order"),
        ("order,reference,tracking\n,fragile,1\n", "the row names no order"),
    ],
)
def test_a_row_that_names_no_parcel_or_two_is_not_shipped(content, problem):
    [shipment], _ = read_shipments(MemoryFile(content.encode()))
    assert shipment.problem == problem


@pytest.mark.parametrize(
    ("header", "void", "valid"),
    [
        ("Status", "VOID", "Active"),
        ("Status", "Refunded", "Purchased"),
        ("Label status", "Refund pending", "Printed"),
        ("Tracking Status", "Canceled", "Not cancelled"),
        ("Status", "Voided - refund pending", "Voidable"),
        ("Status", "Cancelled by sender", "Partially refunded"),
        ("Status", "REFUND_APPROVED", "Refundable"),
        ("Void Indicator", "Y", "N"),
        ("Void Flag", "WAHR", "FALSCH"),
    ],
)
def test_every_void_label_is_skipped_and_listed(header, void, valid):
    content = f"Reference,Tracking,{header}\n" + f"A/P1,1,{void}\n" * 12 + f"A/P1,2,{valid}\n"
    shipments, warnings = read_shipments(MemoryFile(content.encode()))
    assert [shipment.tracking for shipment in shipments] == ["2"]
    assert warnings == [f"line {line}: skipped, because its label is voided" for line in range(2, 14)]


def test_a_label_does_not_ship_if_another_row_voids_it():
    content = "Reference,Tracking,Void\nA/P1,1,N\nA/P1,1,Y\nB/P1,2,N\nC/P1,,Y\nD/P1,,N\n"
    shipments, warnings = read_shipments(MemoryFile(content.encode()))
    assert [shipment.order_id for shipment in shipments] == ["B", "D"]
    assert warnings[0] == "line 2: skipped, because another row voids its label"


@pytest.mark.parametrize(("rows", "limit"), [(1_001, "1,000 parcels"), (10_001, "10,000 rows")])
def test_an_oversized_file_is_refused_before_any_lookup(rows, limit):
    file = MemoryFile(b"reference,tracking\n" + b"A/P1,1\n" * rows)
    with pytest.raises(CommandRefused, match=f"limited to {limit}"):
        read_shipments(file, is_order=pytest.fail, max_parcels=1_000)
