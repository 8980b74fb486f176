"""Test importing order files: format detection, column mappings, spreadsheets, limits and fuzzed input."""

import json
import random
import re
import zipfile
from collections import Counter
from contextlib import suppress
from decimal import Decimal
from io import BytesIO

import pytest
from openpyxl import Workbook
from openpyxl.utils import get_column_letter

from orderwright import CommandRefused, Refusal
from orderwright.application.connectors.imports.open_file import UnknownTableError
from orderwright.application.pipeline.submission import content_hash, parse_order
from orderwright.imports import from_amazon, from_shopify, from_shopify_csv, from_woocommerce
from tests.kit.imports.exports import (
    SAMPLES,
    read,
    sample_rows,
    shopify_order,
    shopify_rows,
    woocommerce_order,
    write_rows,
)
from tests.kit.paths import ROOT
from tests.kit.stock_exports import edit_xml, workbook

MANUAL = (ROOT / "docs/reference/file-formats.md").read_text(encoding="utf-8")
MAPPING = MANUAL.split("```toml")[1].split("```")[0]
TABLE = """\
Order No;Date;Status;SKU;Qty;Price;Shipping;Total;First Name;Last Name;Street;ZIP;City;Country
1001;01/02/2026;paid;CUP;2;9,95;4,90;54,80;Test;Customer;Torstraße 1;1067;Dresden;Deutschland
;;;POT;1;30,00;;;;;;;;
1002;01/02/2026;shipped;CUP;1;9,95;0;9,95;Test;Customer;Ring 5;1010;Wien;AT
Total;;;;4;;;64,75;;;;;;
"""
ODD_VALUES = [
    "",
    "0",
    "-1",
    "-99.00",
    "1e999",
    "9" * 5000,
    "\x00",
    "1,5",
    "²",
    "\ufffd",
    "VAT 99,9%",
    "restocked",
    "05-07-2026",
    "Click & Collect",
    "\ud800",
    "0001-01-01",
    "&#" + "9" * 5000,
]


@pytest.fixture
def path(tmp_path):
    return tmp_path / "orders"


def contents(result):
    return {o["order_id"]: (o["total"], content_hash(parse_order(json.dumps(o).encode()))) for o in result.first_orders}


def write_xlsx(path, rows):
    workbook = Workbook()
    workbook.active.append(list(rows[0]))
    for row in rows:
        workbook.active.append(
            [float(cell) if re.fullmatch("[0-9.]+", cell) else cell or None for cell in row.values()]
        )
    workbook.save(path)
    return path


def shopify_workbook(changes=(), **options):
    rows = shopify_rows(changes)
    return workbook([list(rows[0]), *([cell or None for cell in row.values()] for row in rows)], **options)


def cell_of(header):
    return f"{get_column_letter(list(shopify_rows()[0]).index(header) + 1)}2"


@pytest.mark.parametrize(
    ("changes", "options", "cause"),
    [
        ({}, {"hidden": [3]}, "hidden or filtered rows"),
        ({"Lineitem quantity": "=1+1"}, {}, "never calculated"),
        ({"Lineitem sku": 1234}, {"formats": {cell_of("Lineitem sku"): "00-00"}}, "displays something else"),
    ],
)
def test_a_doubtful_workbook_is_refused_like_a_stock_file(path, changes, options, cause):
    path.write_bytes(edit_xml(shopify_workbook(changes, **options), rb"<v ?/>|<v></v>", b"<v>0</v>"))
    with pytest.raises(CommandRefused, match=cause):
        read(path)


def test_a_line_break_joins_an_address_but_no_numbers_and_other_formats_are_read(path):
    changes = {"Shipping Address1": "14\nQuince Lane", "Total": 49.95}
    path.write_bytes(shopify_workbook(changes, formats={cell_of("Total"): '0.00 "GBP"'}))
    [order] = read(path).first_orders
    assert (order["ship_to"]["street"], order["total"]) == ("14 Quince Lane", 4995)
    path.write_bytes(shopify_workbook({"Lineitem quantity": "1\n200"}))
    assert "quantity" in read(path).report.first_refused[0].reason


def test_shopify_totals_equal_the_sums_in_the_file():
    expected = Counter()
    for row in sample_rows():
        if row["Financial Status"] in {"paid", "authorized"} and row["Shipping City"]:
            expected[row["Currency"]] += Decimal(row["Total"]) * 100
    result = read(SAMPLES / "shopify.csv")
    assert result.totals == dict(expected)
    assert (result.report.refused, result.report.skipped) == (1, {"cancelled": 1, "partially_refunded": 1})


def test_amazon_totals_equal_the_sums_in_the_file():
    cells = [cell for row in sample_rows("amazon.txt") for name, cell in row.items() if name.endswith(("price", "tax"))]
    assert read(SAMPLES / "amazon.txt").totals == {"USD": sum(map(Decimal, cells)) * 100}


def test_woocommerce_totals_equal_the_sums_in_the_file():
    assert read(SAMPLES / "woocommerce.json", sku_from_name=True).totals == {
        "USD": Decimal(woocommerce_order()["total"]) * 100
    }


def test_the_shopify_json_sample_is_rejected_with_its_surplus_line():
    assert "a difference of USD 199.00" in read(SAMPLES / "shopify.json").report.first_refused[0].reason
    order = json.loads((SAMPLES / "shopify.json").read_bytes())
    order["line_items"].pop()
    assert from_shopify(order).order["total"] == Decimal(order["total_price"]) * 100


@pytest.mark.parametrize("name", ["shopify.csv", "amazon.txt"])
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "xlsx"])
def test_a_sorted_and_resaved_file_gives_the_same_orders(path, name, encoding):
    def as_number(cell):
        return f"{Decimal(cell).normalize():f}".replace(".", ",") if re.fullmatch("[0-9.]+", cell) else cell

    rows = sample_rows(name)
    random.Random(encoding).shuffle(rows)
    if encoding == "xlsx":
        write_xlsx(path, rows)
    else:
        write_rows(path, [{k: as_number(v) for k, v in row.items()} | {"Id": "6,8E+12"} for row in rows], encoding, ";")
    assert contents(read(path)) == contents(read(SAMPLES / name))


@pytest.mark.parametrize(
    ("changes", "encoding", "cause"),
    [
        ({"Name": "1.00E+12"}, "utf-8", "by a spreadsheet"),
        ({"Lineitem sku": "4,00638E+12"}, "utf-8", "by a spreadsheet"),
        ({"Shipping City": "渋谷区"}, "cp1252", "wrong encoding"),
        ({"Shipping City": "KÃ¶ln"}, "utf-8", "wrong encoding"),
    ],
)
def test_damaged_values_name_the_cause(path, changes, encoding, cause):
    report = read(write_rows(path, shopify_rows(changes), encoding)).report
    assert report.accepted == 0
    assert cause in report.first_refused[0].reason


def test_a_named_code_page_is_used(path):
    write_rows(path, shopify_rows({"Shipping City": "渋谷区", "Shipping Country": "日本"}), "cp932")
    assert read(path, encoding="cp932").first_orders[0]["ship_to"]["city"] == "渋谷区"


def test_a_truncated_file_never_gives_part_of_an_order(path):
    data, complete = (SAMPLES / "shopify.csv").read_bytes(), contents(read(SAMPLES / "shopify.csv"))
    for end in [*range(1200, len(data), 151), *(match.end() for match in re.finditer(b"\n", data))]:
        path.write_bytes(data[:end])
        with suppress(CommandRefused):
            assert contents(read(path)).items() <= complete.items()
    path.write_bytes((SAMPLES / "amazon.txt").read_bytes()[:-40])
    with pytest.raises(CommandRefused, match="line 4: the file appears to be cut off"):
        read(path)


@pytest.mark.parametrize("column", ["amazon-order-id", "quantity-to-ship"])
def test_another_amazon_report_names_the_right_one(path, column):
    with pytest.raises(CommandRefused, match="New Orders"):
        read(write_rows(path, [{column: "1", "sku": "A", "ship-service-level": "Standard"}], delimiter="\t"))


def test_amazon_does_not_escape_quotes(path):
    path.write_bytes((SAMPLES / "amazon.txt").read_bytes().replace(b"item one", b'"Dawn" poster, 12"'))
    assert read(path).first_orders[0]["lines"][0]["name"] == '"Dawn" poster, 12"'


def test_the_pickup_method_selects_the_store(path):
    rows = shopify_rows({"Shipping Method": "Local pickup (Old Town)"})
    assert read(write_rows(path, rows), stores=("MAIN", "OLD_TOWN")).first_orders[0]["pickup_at"] == "OLD_TOWN"


def test_the_warning_for_an_unnamed_store_covers_a_warehouse_service(path):
    preview = read(write_rows(path, shopify_rows({"Shipping Method": "Local pickup"})), stores=("MAIN", "OLD_TOWN"))
    assert "pickup_at" not in preview.first_orders[0]
    assert "defaults to MAIN, but if a warehouse service receives" in str(preview.report.warnings)


def test_the_latest_version_of_a_json_order_counts(path):
    versions = [
        shopify_order(updated_at="2026-01-02", cancelled_at="2026-01-02"),
        shopify_order(updated_at="2026-01-01"),
    ]
    path.write_text(json.dumps({"orders": versions}, indent=1))
    report = read(path).report
    assert (report.read, report.skipped) == (1, {"cancelled": 1})


@pytest.mark.parametrize(
    ("earlier_row", "skipped"),
    [
        ({"cancelled_at": "2026-01-01"}, {"cancelled": 1}),
        ({"cancelled_at": "2026-01-01", "updated_at": None}, {"cancelled": 1}),
        ({"financial_status": "refunded"}, {"refunded": 1}),
        ({"fulfillment_status": "fulfilled"}, {"fulfilled": 1}),
        ({"financial_status": "pending"}, {}),
        ({"fulfillment_status": "fulfilled", "updated_at": "2026-01-01"}, {}),
    ],
)
def test_only_a_newer_version_reopens_a_json_order(path, earlier_row, skipped):
    open_order = shopify_order(updated_at="2026-01-02")
    path.write_text(json.dumps([open_order | earlier_row, open_order]))
    report = read(path).report
    assert (report.accepted, report.skipped) == (0 if skipped else 1, skipped)


def test_a_cancelled_json_version_outranks_an_undated_fulfilled_one(path):
    cancelled = shopify_order(updated_at="2026-01-02", cancelled_at="2026-01-02")
    path.write_text(json.dumps([cancelled, shopify_order(updated_at=None, fulfillment_status="fulfilled")]))
    assert read(path).report.skipped == {"cancelled": 1}


def test_the_documented_mapping_and_a_completed_draft_give_the_same_orders(path):
    path.write_text(TABLE, encoding="utf-8")
    result = read(path, MAPPING)
    assert (result.totals, result.report.skipped, result.report.refused) == ({"EUR": 5480}, {"fulfilled": 1}, 0)
    with pytest.raises(UnknownTableError) as unknown:
        read(path)
    draft = unknown.value.draft.replace("# currency", "currency")
    with pytest.raises(CommandRefused, match="TODO"):
        read(path, draft)
    assert contents(read(path, draft.replace("TODO", "paid"))) == contents(result)


def test_a_row_without_an_id_needs_a_total_or_fill_down(path):
    path.write_text(TABLE, encoding="utf-8")
    mapping = MAPPING.replace('total = "Total"', "")
    assert "fill_down" in read(path, mapping).report.first_refused[0].reason
    assert read(path, "fill_down = true" + mapping).totals == {"EUR": 5480}


def test_an_order_without_an_id_is_not_merged_into_the_one_above(path):
    path.write_text(TABLE.replace("1002", ""), encoding="utf-8")
    report = read(path, MAPPING).report
    assert (report.accepted, report.first_refused[0].reason) == (1, "order_id is missing")


def test_common_statuses_need_no_skip_rule(path):
    path.write_text(TABLE.replace("paid", "Canceled"), encoding="utf-8")
    assert read(path, MAPPING.split("[skip]")[0]).report.skipped == {"cancelled": 1, "fulfilled": 1}


def test_headers_that_differ_only_in_brackets_are_distinct(path):
    path.write_text(TABLE.replace("City;Country", "City (Shipping);Country;City (Billing)"), encoding="utf-8")
    assert read(path, MAPPING.replace('"City"', '"city (shipping)"')).first_orders[0]["ship_to"]["city"] == "Dresden"


def test_size_limits_are_enforced(path):
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
        archive.writestr("xl/sharedStrings.xml", bytes(33 * 2**20))
    with pytest.raises(CommandRefused, match="more than 32 MB"):
        read(path)
    with pytest.raises(CommandRefused, match="limit for a column mapping file"):
        read(path, "#" * 70_000)
    path.write_text("a,b," * 500_000)
    with pytest.raises(CommandRefused, match="does not end"):
        read(path)


@pytest.mark.parametrize("name", ["shopify.csv", "amazon.txt", "shopify.json", "woocommerce.json", "xlsx", "mapping"])
def test_fuzzed_files_are_read_or_rejected(path, name):
    rng, rejections = random.Random(random.random()), 0
    source = write_xlsx(path, shopify_rows()) if name == "xlsx" else SAMPLES / name
    original = MAPPING.encode() if name == "mapping" else source.read_bytes()
    for _ in range(30):
        data = bytearray(original)
        for _ in range(rng.randint(1, 5)):
            at = rng.randrange(len(data))
            data[at : at + rng.choice([0, 1, 9])] = rng.choices(b'",;\t\n\r\x00\xff{[-.09', k=rng.randrange(3))
        path.write_bytes(TABLE.encode() if name == "mapping" else data)
        try:
            rejections += read(
                path, data.decode("latin-1") if name == "mapping" else None, rejects=BytesIO()
            ).report.refused
        except CommandRefused:
            rejections += 1
    assert rejections


@pytest.mark.slow
@pytest.mark.parametrize(
    ("convert", "order", "values"),
    [
        (from_shopify, shopify_order(total_outstanding="0.00"), [*ODD_VALUES, None, [1], {"a": []}, True, 1e300]),
        (from_woocommerce, woocommerce_order(), [*ODD_VALUES, None, [1], {"a": []}, True, 1e300]),
        (from_shopify_csv, shopify_rows(), ODD_VALUES),
        (from_amazon, sample_rows("amazon.txt")[1:], ODD_VALUES),
    ],
)
def test_fuzzed_values_are_rejected_or_fully_settled(convert, order, values):
    def mutate(value):
        if isinstance(value, dict):
            return {key: random.choice(values) if random.random() < 0.03 else mutate(v) for key, v in value.items()}
        return list(map(mutate, value)) if isinstance(value, list) else value

    for _ in range(300):
        with suppress(Refusal):
            if result := convert(mutate(order), sku_from_name=True).order:
                assert sum(part["amount"] for part in result.get("settled", ())) == result["total"]
