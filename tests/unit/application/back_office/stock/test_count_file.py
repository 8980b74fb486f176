"""A count reads the exports of shops and of Odoo, and never guesses a quantity or a location."""

from io import BytesIO
from zipfile import ZipFile

import pytest
from openpyxl.xml.constants import SHARED_STRINGS, SHEET_MAIN_NS

from orderwright.application.back_office.reconcile.stock import read_count
from orderwright.application.back_office.stock.count_file import CountFile
from orderwright.application.back_office.stock.stock_csv import ColumnNames, skip_totals
from orderwright.application.support.files import xlsx_reader
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id
from tests.kit.stock_exports import (
    ODOO,
    SHOPIFY,
    SHOPIFY_AVAILABLE,
    SHOPIFY_LOCATIONS,
    SHOPIFY_PRODUCTS,
    WOOCOMMERCE,
    WOOCOMMERCE_GERMAN,
    edit_xml,
    workbook,
)

GERMAN = ColumnNames("Artikelnummer", "Lager")
REPEATED = "is in several rows that may show the same goods"


@pytest.fixture
def read(tmp_path):
    def read(text, warehouse="MAIN", **options):
        (tmp_path / "f.csv").write_bytes(text if isinstance(text, bytes) else text.encode())
        file = CountFile(path=tmp_path / "f.csv", warehouse=warehouse, **options)
        booked = skip_totals(file, known=lambda _: ())
        rows = [f"{row.warehouse} {decode_id(row.sku)} {row.problem or row.units}" for row in booked]
        return rows, [warning.removeprefix(f"{file.path} ") for warning in file.warnings]

    return read


def test_shopify_gives_the_units_on_hand_and_a_new_quantity_wins(read):
    assert read(SHOPIFY) == (
        ["MAIN CUP 12", "MAIN 007 0", "MAIN MUG -2"],
        [
            "line 4: skipped, because the row at Workshop has no SKU",
            "line 5: skipped, because TRAY at Workshop has 'not stocked' instead of a quantity",
        ],
    )


def test_woocommerce_gives_the_products_that_have_their_own_stock(read):
    assert read(f"\ufeff{WOOCOMMERCE}", reserved={}) == (
        ["MAIN CUP 12", "MAIN SHIRT-M 4", "MAIN MUG -2"],
        [
            "line 3: skipped, because SHIRT is a parent product",
            "line 5: skipped, because SHIRT-L has 'parent' instead of a quantity",
            "line 6: skipped, because EBOOK has no quantity",
        ],
    )


def test_reserved_units_are_added_also_to_a_negative_quantity(read):
    rows, _ = read(WOOCOMMERCE, reserved={"CUP": 2, "MUG": 3, "SHIRT-L": 1})
    assert rows == ["MAIN CUP 14", "MAIN SHIRT-M 4", "MAIN MUG 1"]


@pytest.mark.parametrize(
    ("text", "options", "rows"),
    [
        (SHOPIFY_LOCATIONS, {"locations": ["workshop"]}, ["MAIN CUP 12"]),
        (SHOPIFY_LOCATIONS, {"locations": ["Workshop", "Stall"]}, ["MAIN CUP 12", "MAIN CUP 3"]),
        (SHOPIFY_LOCATIONS, {"warehouse": ""}, ["Workshop CUP 12", "Stall CUP 3"]),
        (SHOPIFY_AVAILABLE, {"locations": ["Stall"], "reserved": {}}, ["MAIN CUP 3"]),
        (SHOPIFY_AVAILABLE, {"locations": ["Workshop"], "reserved": {"CUP": 2}}, ["MAIN CUP 12", "MAIN POT 5"]),
        (ODOO, {"locations": ["WH/Stock"]}, ["MAIN CUP 25", "MAIN CUP 5"]),
        ("product,location,inventoried_quantity\nCUP,WH/Stock,25\nPOT,WH/Stock,0\n", {}, ["MAIN CUP 25", "MAIN POT 0"]),
        ("Product,Location,Quantity\nBlue cup,WH/Stock,2\nTeapot,WH/Stock,3\n", {}, []),
        ("Name,Internal Reference,Quantity On Hand\nBlue cup,CUP,2.0\nTeapot,,3.0\n", {}, ["MAIN CUP 2"]),
    ],
    ids=lambda value: value[:20] if isinstance(value, str) else None,
)
def test_an_export_gives_the_stock_of_the_chosen_locations(read, text, options, rows):
    assert read(text, **options)[0] == rows


@pytest.mark.parametrize(
    ("text", "options", "error"),
    [
        (SHOPIFY_LOCATIONS, {}, r"several locations \('Stall', 'Workshop'\)"),
        (SHOPIFY_AVAILABLE, {"reserved": {}}, "several locations"),
        (SHOPIFY_AVAILABLE, {"locations": ["Stall"]}, "omits the units of open orders"),
        (WOOCOMMERCE, {}, "omits the units of open orders"),
        (WOOCOMMERCE_GERMAN, {"names": GERMAN}, "omits the units of open orders"),
        (ODOO, {}, "several locations"),
        (SHOPIFY_LOCATIONS, {"locations": ["Work"]}, "no stock at 'Work'"),
        (SHOPIFY_LOCATIONS.replace("Stall", ""), {"locations": ["Workshop"]}, "line 3: the location is empty"),
        (SHOPIFY_LOCATIONS, {"warehouse": "", "locations": ["Stall"]}, "name the warehouse"),
        (WOOCOMMERCE, {"warehouse": "", "reserved": {}}, "name the warehouse"),
        (SHOPIFY, {"reserved": {}}, "only for exports that omit"),
        ("sku,quantity\nCUP,1\n", {"reserved": {}}, "only for exports that omit"),
        ("sku,location,quantity\nCUP,A,1\n", {"locations": ["A"]}, "only in an export"),
        (WOOCOMMERCE.replace(",12,2", ",1.5,2"), {"reserved": {}}, "line 2: the quantity must be a whole number"),
        (SHOPIFY_PRODUCTS, {}, "product export.*export the inventory"),
        ("Title,URL handle,SKU,Inventory quantity\nCup,cup,CUP,4\n", {}, "export the inventory"),
        (WOOCOMMERCE_GERMAN, {}, "name other headers with --sku-column"),
        (WOOCOMMERCE_GERMAN, {"reserved": {}}, "name other headers with --sku-column"),
        (WOOCOMMERCE_GERMAN, {"names": ColumnNames("Artikelnummer", "Bestand"), "reserved": {}}, "lacks Bestand"),
        (WOOCOMMERCE_GERMAN, {"names": ColumnNames("Artikelnummer", "Vorrätig?"), "reserved": {}}, "is a flag"),
        (SHOPIFY, {"names": ColumnNames("SKU", "On hand (current)"), "reserved": {}}, "remove it"),
        ("sku,qty\n101,1\n", {"names": ColumnNames(quantity="SKU")}, "different columns"),
        ("sku,qty\nCUP,1\nPOT;2\n", {}, "line 3: quantity must be a whole number"),
        ('SKU,"In stock?"\nCUP,1\nPOT,0\n', {}, "'In stock\\?' is a flag"),
        ("ID,SKU,Name,in_stock\n11,CUP,Blue cup,1\n", {}, "'in_stock' is a flag"),
    ],
    ids=lambda value: value[:20] if isinstance(value, str) else None,
)
def test_an_ambiguous_file_is_refused(read, text, options, error):
    with pytest.raises(CommandRefused, match=error):
        read(text, **options)


@pytest.mark.parametrize(
    ("text", "rows"),
    [
        ("sku,location,on hand,committed\nCUP,Shelf 1,2,0\nCUP,Shelf 2,3,1\n", ["MAIN CUP 2", "MAIN CUP 3"]),
        ("sku,in stock\nCUP,1\nPOT,0\n", ["MAIN CUP 1", "MAIN POT 0"]),
        ("sku,In stock?\nCUP,12\nPOT,1\n", ["MAIN CUP 12", "MAIN POT 1"]),
        ("Handle,Option1 Value,SKU,Price,Qty\ncup,Blue,CUP,9,4\n", ["MAIN CUP 4"]),
        ("Product,Item code,Quantity\nBlue cup,CUP,4\n", ["MAIN CUP 4"]),
    ],
)
def test_a_file_that_only_resembles_an_export_is_read_as_before(read, text, rows):
    assert read(text) == (rows, [])


def test_reconciliation_reads_no_flag_as_a_count(tmp_path):
    (tmp_path / "f.csv").write_text("warehouse,sku,In stock?\nMAIN,CUP,1\n")
    with pytest.raises(CommandRefused, match="is a flag"):
        read_count(tmp_path / "f.csv")


def test_a_translated_woocommerce_export_is_read_like_an_english_one(read):
    rows, warnings = read(WOOCOMMERCE_GERMAN, names=GERMAN, reserved={})
    assert rows == ["MAIN CUP 12", "MAIN SHIRT-M 4"]
    assert warnings == [
        "line 3: skipped, because SHIRT is a parent product",
        "line 5: skipped, because SHIRT-L has 'parent' instead of a quantity",
    ]
    assert read(WOOCOMMERCE_GERMAN, names=GERMAN, reserved={"CUP": 2})[0] == ["MAIN CUP 14", "MAIN SHIRT-M 4"]
    renamed = WOOCOMMERCE_GERMAN.replace("Artikelnummer", "sku").replace("Lager", "on_hand")
    assert read(renamed, reserved={"CUP": 2})[0] == ["MAIN CUP 14", "MAIN SHIRT-M 4"]


def test_a_column_that_staff_added_to_an_export_is_a_count_of_the_shelves(read):
    text = "ID,Type,SKU,Stock,Shelf\n11,simple,CUP,12,14\n"
    assert read(text, names=ColumnNames(quantity="Shelf")) == (["MAIN CUP 14"], [])


@pytest.mark.parametrize(
    ("text", "options", "rows"),
    [
        ("Item Number,Qty 1,Qty 2\n101,12,3\n", {"names": ColumnNames(quantity="qty 2")}, ["MAIN 101 3"]),
        ("sku,Nr,qty,Ist\nOLD,CUP,9,4\n", {"names": ColumnNames("Nr", "Ist")}, ["MAIN CUP 4"]),
        ("Artikelnummer,Lager\nCUP,4\nSHIRT,\n", {"names": GERMAN, "reserved": {"CUP": 2}}, ["MAIN CUP 6"]),
        (SHOPIFY_AVAILABLE, {"names": ColumnNames(quantity="Stall"), "reserved": {}}, ["MAIN CUP 3"]),
        (
            SHOPIFY_LOCATIONS,
            {"names": ColumnNames(quantity="Available"), "locations": ["Workshop"], "reserved": {"CUP": 2}},
            ["MAIN CUP 12"],
        ),
        (
            SHOPIFY_PRODUCTS,
            {"names": ColumnNames(quantity="Variant Inventory Qty"), "reserved": {"CUP": 1}},
            ["MAIN CUP 5"],
        ),
    ],
    ids=lambda value: value[:20] if isinstance(value, str) else None,
)
def test_named_columns_replace_the_usual_ones(read, text, options, rows):
    assert read(text, **options)[0] == rows


def test_a_sku_that_repeats_at_one_location_of_a_shop_has_no_usable_quantity(read):
    text = f"{SHOPIFY_LOCATIONS}cup-1,Blue cup,CUP,Stall,0,0,0,3,3\n"
    assert read(text, locations=["Stall"])[0] == [f"MAIN CUP {REPEATED}"] * 2
    assert read(text, locations=["Workshop"])[0] == ["MAIN CUP 12"]
    rows, warnings = read(f"{WOOCOMMERCE_GERMAN}15,simple,CUP,Tasse,1,12\n", names=GERMAN, reserved={"CUP": 2})
    assert rows == [f"MAIN CUP {REPEATED}", "MAIN SHIRT-M 4", f"MAIN CUP {REPEATED}"]
    assert "added" not in " ".join(warnings)


@pytest.mark.parametrize(("locations", "skipped"), [(["Workshop"], 0), (["Workshop", "Stall"], 1)])
def test_a_line_that_is_counted_at_one_location_is_not_called_skipped(read, locations, skipped):
    rows, warnings = read(SHOPIFY_AVAILABLE, locations=locations, reserved={})
    assert "MAIN POT 5" in rows
    message = "line 3, column 'Stall': skipped, because POT at Stall has 'not stocked' instead of a quantity"
    assert warnings == [message] * skipped


def test_the_sum_of_numeric_skus_is_no_product(read):
    rows, warnings = read("name,sku,stock\nCup,101,2\nPot,102,3\nTotal,203,5\n")
    assert (rows, warnings) == (["MAIN 101 2", "MAIN 102 3"], ["line 4 was skipped as a totals row"])


def test_a_count_skips_and_lists_each_row_without_a_sku(read):
    text = "name,sku,stock\nWool scarf,,InStock\n,SCARF-RED,4\n" + "Sticker,,2\n" * 11
    rows, warnings = read(text)
    assert rows == ["MAIN SCARF-RED 4"]
    assert warnings == [f"line {line}: skipped, because the row has no SKU" for line in (2, *range(4, 15))]


@pytest.mark.parametrize(
    ("text", "warehouse"), [("sku,bin,qty\nCUP,A,2\n,B,3\n", "MAIN"), ("warehouse,sku,qty\nN,CUP,2\nN;POT;3\n", "")]
)
def test_a_merged_cell_or_a_damaged_row_is_no_product_without_a_sku(read, text, warehouse):
    with pytest.raises(CommandRefused, match="line 3: sku is empty"):
        read(text, warehouse=warehouse)


@pytest.mark.parametrize(
    ("rows", "units"),
    [
        ("A;1250.000;\nB;12.000;\nC;-2.000;", [1250, 12, -2]),
        ("A;0,000;\nB;12,000;", [0, 12]),
        ("A;3.000;4.50\nB;12.000;0.90", None),
        ("A;3.0000;", [3]),
        ("A;0.000;\nB;12,000;", None),
        ("A;1250.000;\nB;1.500;", None),
    ],
)
def test_three_zeros_are_decimals_only_if_the_file_shows_it(read, rows, units):
    text = f"sku;qty;price\n{rows}\n"
    if units is None:
        with pytest.raises(CommandRefused, match="whole number"):
            read(text)
    else:
        assert [int(row.split()[-1]) for row in read(text)[0]] == units


@pytest.mark.parametrize("word", ["InStock", "not tracked", "N/A", "nicht geführt", "-"])
def test_a_word_instead_of_a_quantity_skips_only_its_product(read, word):
    problem = f"CUP has {word!r} instead of a quantity"
    for header in ("sku,stock", "Internal Reference,Quantity"):
        assert read(f"{header}\nCUP,{word}\nPOT,4\n")[0] == [f"MAIN {problem}", "MAIN POT 4"]
    shopify = f"Handle,SKU,On hand\na,CUP,{word}\nb,POT,4\n"
    assert read(shopify) == (["MAIN POT 4"], [f"line 2: skipped, because {problem}"])


@pytest.mark.parametrize("number", ["1O", "lO", "about 12", "12 boxes", "#REF!", "###"])
@pytest.mark.parametrize("header", ["name,sku,stock", "Handle,SKU,On hand"])
def test_a_damaged_number_refuses_the_file(read, header, number):
    with pytest.raises(CommandRefused, match=r"line 2: .*must be a whole number"):
        read(f"{header}\na,CUP,{number}\nb,POT,4\n")


@pytest.mark.parametrize("number_format", ["000-000", r"000\-000", '"A"0', r"00\.00", "00 00", '0"-B"'])
@pytest.mark.parametrize("header", ["sku", "Internal Reference"])
def test_a_sku_that_a_workbook_displays_differently_is_refused(read, header, number_format):
    with pytest.raises(CommandRefused, match="line 2: the SKU cell holds 1234, but its number format"):
        read(workbook([[header, "quantity"], [1234, 5]], formats={"A2": number_format}))


@pytest.mark.parametrize(
    ("number_format", "sku"), [("General", "1234"), ("@", "1234"), ("0_ ;[Red]-0", "1234"), ("000000", "001234")]
)
def test_other_number_formats_are_read(read, number_format, sku):
    formats = {"A2": number_format, "B2": '0 "pcs"', "C2": "00-00"}
    assert read(workbook([["sku", "qty", "bin"], [1234, 5, 7]], formats=formats))[0] == [f"MAIN {sku} 5"]


@pytest.mark.parametrize("chunk", [7, xlsx_reader.CHUNK])
def test_an_uncalculated_formula_is_refused_where_its_result_is_needed(read, monkeypatch, chunk):
    def with_zero_results(*rows):
        return edit_xml(workbook([["sku", "qty", "value"], *rows]), rb"<v ?/>|<v></v>", b"<v>0</v>")

    monkeypatch.setattr(xlsx_reader, "CHUNK", chunk)
    with pytest.raises(CommandRefused, match=r"line 2: .*formula that was never calculated"):
        read(with_zero_results(["CUP", "=2+3"]))
    assert read(with_zero_results(["CUP", 5, "=B2*3"], ["Total", "=B2"]))[0] == ["MAIN CUP 5"]
    calculated = edit_xml(with_zero_results(["CUP", "=2-2"]), b'fullCalcOnLoad="1"', b"")
    assert read(calculated)[0] == ["MAIN CUP 0"]


def test_shared_strings_are_read_in_any_order_and_only_as_far_as_needed(read):
    content = edit_xml(workbook([[2, 0], [3, 7], [1, 8], [3, 9]]), rb't="n"(?=><v>[0-3]<)', b't="s"')
    entry = f'<Override PartName="/xl/strings.xml" ContentType="{SHARED_STRINGS}"/>'
    file = BytesIO(edit_xml(content, rb"<Default [^>]*rels[^>]*>", rb"\g<0>" + entry.encode()))
    texts = ["<t>qty</t>", "<r><t>P</t></r><r><t>OT</t></r>", "<t>sku</t>", "<t>CUP</t>"]
    with ZipFile(file, "a") as archive:
        unterminated = f'<sst xmlns="{SHEET_MAIN_NS}">' + "".join(f"<si>{text}</si>" for text in texts)
        archive.writestr("xl/strings.xml", unterminated)
    assert read(file.getvalue())[0] == ["MAIN CUP 7", "MAIN POT 8", "MAIN CUP 9"]
