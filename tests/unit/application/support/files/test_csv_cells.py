"""Every kind of file removes the same text markers, and names the row and the cause of a damaged cell."""

import pytest

from orderwright.application.back_office.orders.cancellation_csv import read_cancellations
from orderwright.application.back_office.shipping.shipment_csv import read_shipments
from orderwright.application.back_office.stock.count_file import CountFile
from orderwright.application.back_office.stock.stock_csv import NAME, StockTable, product_names
from orderwright.application.pipeline.bundles.csv_file import read_bundles
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from tests.kit.imports.exports import read, shopify_rows, write_rows


def counted_sku(path, reserved=None):
    return next(iter(CountFile(path=path, warehouse="MAIN", reserved=reserved))).sku


FILES = {
    "count": ("sku,quantity\n{},7\n", counted_sku),
    "export": ("ID,Type,SKU,Stock\n1,simple,{},7\n", lambda path: counted_sku(path, reserved={})),
    "delivery": ("warehouse,sku,quantity\nMAIN,{},7\n", lambda path: next(iter(StockTable(path, "quantity"))).sku),
    "bundle": ("bundle,component,quantity\n{},CUP,2\n", lambda path: next(iter(read_bundles(path)[0]))),
    "cancellation": ("order_id\n{}\n", lambda path: read_cancellations(path)[0][0].order_id),
    "shipment": ("order_id,tracking\n{},T1\n", lambda path: read_shipments(path)[0][0].order_id),
    "tracking": ("order_id,tracking\nA,{}\n", lambda path: read_shipments(path)[0][0].tracking),
    "carrier": ("order_id,tracking,carrier\nA,T1,{}\n", lambda path: read_shipments(path)[0][0].carrier),
}


@pytest.fixture
def path(tmp_path):
    return tmp_path / "file.csv"


def value_of(path, kind, cell):
    template, reader = FILES[kind]
    path.write_text(template.format(cell), encoding="utf-8")
    return decode_id(reader(path))


@pytest.mark.parametrize("kind", FILES)
@pytest.mark.parametrize(
    ("cell", "value"),
    [('="007"', "007"), ("'007", "007"), ("'-A", "-A"), ('="1E+5"', "1E+5"), ('="#REF!"', "#REF!"), ("#A1!", "#A1!")],
)
def test_a_text_marker_is_removed_and_protects_its_value(path, kind, cell, value):
    assert value_of(path, kind, cell) == value


@pytest.mark.parametrize("sku", ["'90s-TEE", "NULL", "#REF"])
def test_a_sku_that_resembles_a_marker_or_an_error_is_unchanged(path, sku):
    assert value_of(path, "count", sku) == sku


def test_text_markers_are_removed_in_every_column(path):
    path.write_text('warehouse,sku,quantity\n="01",CUP,\'-2\n')
    [row] = StockTable(path, "quantity", signed=True)
    assert (row.warehouse, row.units) == ("01", -2)


@pytest.mark.parametrize(
    ("header", "row"),
    [
        ("sku,quantity", "{},{}"),
        ("warehouse,sku,quantity", "MAIN,{},{}"),
        ("ID,Type,SKU,Stock", "1,simple,{},{}"),
        ("Handle,SKU,Location,On hand", "cup,{},Shop,{}"),
        ("Handle,Option1 Value,SKU,Shop", "cup,Blue,{},{}"),
        ("Internal Reference,Quantity On Hand", "{},{}"),
    ],
)
@pytest.mark.parametrize(("cell", "quantity", "uncounted"), [("#N/A", 5, 1), ("Err:502", 0, 0), ("#REF!", "#REF!", 0)])
def test_a_count_skips_and_names_a_row_whose_sku_is_an_error_value(path, header, row, cell, quantity, uncounted):
    path.write_text("\n".join([header, row.format("CUP", 7), row.format(cell, quantity), row.format("POT", 2)]))
    omits_open_orders = header.endswith((",Stock", ",Shop"))
    file = CountFile(path=path, warehouse="MAIN", reserved={} if omits_open_orders else None)
    assert [(each.sku, each.units) for each in file] == [("CUP", 7), ("POT", 2)]
    assert "line 3" in file.warnings[-1]
    assert cell in file.warnings[-1]
    assert file.rows_without_sku == (uncounted if "sku,quantity" in header else 0)


def test_a_skipped_row_hides_no_further_shelf(path):
    path.write_text("sku,quantity,shelf\nCUP,7,A\n#REF!,5,B")
    with pytest.raises(CommandRefused, match=r"line 3.*#REF!"):
        list(CountFile(path=path, warehouse="MAIN"))


def test_a_count_skips_the_sum_of_numeric_skus_below_subtotals(path):
    path.write_text("Name,SKU,Counted\nCup,100,2\n,,2\nPot,200,3\nLid,400,1\n,,4\nTotal,700,6\n")
    assert [row.sku for row in CountFile(path=path, warehouse="MAIN")] == ["100", "200", "400"]


def test_a_count_does_not_take_an_error_value_for_a_total(path):
    path.write_text("sku,quantity\nCUP,2\nPOT,3\n#REF!,5\n")
    file = CountFile(path=path, warehouse="MAIN")
    assert (len(list(file)), file.rows_without_sku) == (2, 1)


@pytest.mark.parametrize("kind", ["delivery", "bundle", "tracking", "carrier"])
@pytest.mark.parametrize("cell", ["#REF!", "#N/A", "#BEZUG!", "Err:502"])
def test_an_error_value_is_refused_with_its_line(path, kind, cell):
    with pytest.raises(CommandRefused, match=f"line 2.*{cell}"):
        value_of(path, kind, cell)


@pytest.mark.parametrize(
    ("reader", "text"), [(read_shipments, "order,tracking\n#N/A,T1\nA,T2\n"), (read_cancellations, "order\n#N/A\nA\n")]
)
def test_an_error_value_in_place_of_an_order_affects_only_its_row(path, reader, text):
    path.write_text(text)
    (damaged, intact), _ = reader(path)
    assert "#N/A" in damaged.problem
    assert (intact.order_id, intact.problem) == ("A", "")


def test_an_error_value_does_not_become_a_product_name(path):
    path.write_text("warehouse,sku,quantity,name\nMAIN,CUP,1,#N/A\nMAIN,POT,1,Pot\n")
    assert product_names(StockTable(path, "quantity", [NAME])) == {"POT": "Pot"}


@pytest.mark.parametrize("kind", ["count", "export", "delivery", "bundle", "cancellation", "shipment"])
def test_a_no_break_space_in_an_id_is_named_with_its_line(path, kind):
    with pytest.raises(CommandRefused, match=r"line 2.*U\+00A0"):
        value_of(path, kind, "LENS\xa01.50")


@pytest.mark.parametrize(
    ("changes", "cause"),
    [
        ({"Lineitem sku": "#REF!"}, "#REF!"),
        ({"Lineitem sku": "", "Lineitem name": "#REF!"}, "#REF!"),
        ({"Name": "#VALUE!"}, "#VALUE!"),
        ({"Shipping City": "#NAME?"}, "#NAME?"),
        ({"Lineitem sku": "LENS\xa01.50"}, "U+00A0"),
    ],
)
def test_an_order_with_a_damaged_cell_is_rejected_with_its_line(path, changes, cause):
    rejection = read(write_rows(path, shopify_rows(changes)), sku_from_name=True).report.first_refused[0]
    assert rejection.line == 2
    assert cause in rejection.reason
