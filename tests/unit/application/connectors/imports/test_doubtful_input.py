"""Test that edited orders, ambiguous values and damaged files are never imported incorrectly without a message."""

import json
import zipfile
from contextlib import nullcontext
from datetime import UTC, date
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st
from openpyxl import Workbook
from openpyxl.worksheet._reader import WorkSheetParser

from orderwright import CommandRefused, Refusal
from orderwright.application.connectors.imports.draft_mapping import draft_mapping
from orderwright.application.connectors.imports.open_file import UnknownTableError
from orderwright.application.connectors.imports.value_parsers import assumes_day_first, parse_date
from orderwright.imports import from_shopify, from_shopify_csv, from_woocommerce
from tests.kit.corpus import VALID_ORDER
from tests.kit.imports.exports import money, read, shopify_order, shopify_rows, woocommerce_order, write_rows

MAPPING = """
currency = "EUR"
order = {order_id = "Order", shipping = "Shipping", discount = "Discount", ordered_at = "Date"}
line = {sku = "SKU", quantity = "Qty", unit_price = "Price"}
ship_to = {name = "Name", street = "Street", city = "City", country = "Country"}
"""
ROW = {"Order": "A1", "SKU": "CUP", "Qty": 1, "Price": 10, "Shipping": 0, "Discount": 0, "Date": "2026-03-14"}
ROW |= {"Name": "Test Customer", "Street": "Ring 5", "City": "Wien", "Country": "AT"}


@pytest.fixture
def path(tmp_path):
    return tmp_path / "orders"


def write_workbook(path, rows):
    workbook = Workbook()
    for row in [list(rows[0]), *(list(row.values()) for row in rows)]:
        workbook.active.append(row)
    workbook.save(path)
    return path


def with_line(**changes):
    order = shopify_order()
    order["line_items"][0] |= changes
    return order


@pytest.mark.parametrize("balance", ["22.50", "22,5", "-22.50", "60.00"])
def test_a_paid_order_with_a_balance_is_rejected(balance):
    with pytest.raises(Refusal, match="check for removed items"):
        from_shopify_csv(shopify_rows({"Outstanding Balance": balance}))
    with pytest.raises(Refusal, match="check for removed items"):
        from_shopify(shopify_order(total_outstanding=balance.replace(",", ".")))


@pytest.mark.parametrize(
    ("status", "balance", "warns"),
    [
        ("paid", "-0.01", False),
        ("paid", "0.04", False),
        ("pending", "49.95", False),
        ("authorized", "49.95", True),
        ("partially_paid", "20.00", True),
    ],
)
def test_a_balance_with_another_explanation_is_accepted(status, balance, warns):
    for result in (
        from_shopify_csv(
            shopify_rows({"Financial Status": status, "Outstanding Balance": balance}), include_unpaid=True
        ),
        from_shopify(shopify_order(financial_status=status, total_outstanding=balance), include_unpaid=True),
    ):
        assert (bool(result.order), bool(result.warnings)) == (True, warns)


def test_a_quantity_with_a_thousands_separator_before_a_note_refuses_the_file(path):
    row = {name: value for name, value in ROW.items() if name != "Qty"} | {"Qty": 1, "Gift note": 200}
    with pytest.raises(CommandRefused, match="line 2: the comma in 1,200 could be a thousands separator"):
        read(write_rows(path, [row]), MAPPING)


def test_current_quantities_explain_a_balance():
    order = with_line(current_quantity=0, fulfillable_quantity=0) | money("current_total_price", 27.45)
    assert len(from_shopify(order | {"total_outstanding": "-22.50"}).order["lines"]) == 1


@pytest.mark.parametrize("changes", [{"fulfillable_quantity": 0}, {"fulfillment_status": "not_eligible"}])
def test_a_json_line_that_shopify_does_not_expect_to_ship_is_rejected(changes):
    with pytest.raises(Refusal, match="may have been removed"):
        from_shopify(with_line(**changes))
    assert from_shopify(with_line(**changes, requires_shipping=False)).order


@pytest.mark.parametrize("status", ["fulfilled", "partially_fulfilled"])
def test_a_woocommerce_order_with_fulfillments_is_skipped(status):
    order = woocommerce_order(meta_data=[{"key": "_fulfillment_status", "value": status}])
    assert from_woocommerce(order).skipped == status


def test_a_woocommerce_line_that_an_edit_emptied_does_not_ship():
    order = woocommerce_order()
    order["line_items"][1] |= {"quantity": 0}
    with pytest.raises(Refusal, match="quantity"):
        from_woocommerce(order, sku_from_name=True)


def test_a_restocked_csv_line_is_rejected():
    with pytest.raises(Refusal, match="may have been removed"):
        from_shopify_csv(shopify_rows({"Lineitem fulfillment status": "Restocked"}))


@pytest.mark.parametrize(("name", "tax"), [("VAT 20%", "7.50"), ("TVA 5,5 %", "2.35")])
def test_included_tax_on_the_goods_alone_stays_on_the_lines(name, tax):
    order = from_shopify_csv(shopify_rows({"Tax 1 Name": name, "Taxes": tax})).order
    assert sum(line["tax"] for line in order["lines"]) == Decimal(tax) * 100


def test_included_tax_on_shipping_stays_off_the_lines():
    assert sum(line["tax"] for line in from_shopify_csv(shopify_rows()).order["lines"]) == 750


@given(*[st.sampled_from(["4.9", "4.90", "4,90", "€4.90", "4,9 EUR", "4.9000"])] * 2, st.sampled_from(["A1", ""]))
def test_a_repeated_amount_may_have_any_spelling(tmp_path_factory, first, second, order_id):
    rows = [ROW | {"Shipping": first}, ROW | {"Order": order_id, "SKU": "POT", "Shipping": second}]
    path = write_rows(tmp_path_factory.getbasetemp() / "spellings.csv", rows)
    assert read(path, "fill_down = true" + MAPPING).totals == {"EUR": 2490}


def test_a_duplicate_row_may_have_another_spelling(path):
    report = read(write_rows(path, [ROW, ROW | {"Price": "10.00", "Qty": "1.0"}]), MAPPING).report
    assert "identical rows" in report.first_refused[0].reason


@pytest.mark.parametrize(("decimal", "text"), [("", "4,90"), (".", "4.90"), (",", "4,90")])
def test_numeric_cells_are_never_ambiguous(path, decimal, text):
    numbers = ROW | {"SKU": 1.125, "Qty": 8, "Price": 1.125, "Shipping": 4.9, "Discount": 5e-7}
    result = read(write_workbook(path, [numbers, ROW | {"Shipping": text}]), f'decimal = "{decimal}"' + MAPPING)
    assert (result.totals, result.first_orders[0]["lines"][0]["sku"]) == ({"EUR": 2390}, "1.125")


def test_a_json_amount_may_have_an_exponent():
    assert from_shopify(shopify_order(total_outstanding=1.4e-14)).order


@given(
    st.dates(date(2000, 1, 1), date(2060, 1, 1)),
    st.sampled_from(["%d{0}%m{0}%Y", "%m{0}%d{0}%Y"]),
    st.sampled_from("/-."),
    st.sampled_from(["/", "-", ".", None]),
)
def test_a_date_is_right_or_gets_a_warning(day, layout, separator, stated_separator):
    text = day.strftime(layout.format(separator))
    date_format = layout.format(stated_separator) if stated_separator else ""
    at = parse_date(f"{text} 10:15", UTC, date_format)
    if date_format or (at and not assumes_day_first(text, date_format)):
        assert at.date() == day


@pytest.mark.parametrize(("text", "warning"), [("05-07-2026", "was omitted"), ("05.07.2026", "with the day first")])
def test_an_ambiguous_date_gets_a_warning(path, text, warning):
    assert warning in str(read(write_rows(path, [ROW | {"Date": text}]), MAPPING).report.warnings)


@pytest.mark.parametrize(
    ("method", "is_free", "service", "warns"),
    [
        ("Click & Collect", True, "pick-up", True),
        ("Collect from Leeds - Dock Store", True, "pick-up", True),
        ("Click & Collect", False, None, True),
        ("DHL Click and Collect", True, None, True),
        ("Retrait en magasin", True, None, True),
        ("Priority", False, None, True),
        ("Local pickup", False, "pick-up", False),
        ("DPD Pickup point", False, None, False),
        ("Standard (1-2 days)", False, None, False),
    ],
)
def test_an_ambiguous_shipping_method_is_named_in_a_warning(method, is_free, service, warns):
    amounts = {"Shipping": "0", "Total": "45.00"} if is_free else {}
    result = from_shopify_csv(shopify_rows({"Shipping Method": method, **amounts}))
    assert (result.order.get("service"), method in str(result.warnings)) == (service, warns)


def test_an_order_that_is_only_partly_for_pickup_is_shipped_with_a_warning():
    methods = [{"method_id": "local_pickup", "method_title": "Local pickup"}, {"method_title": "Flat rate"}]
    result = from_woocommerce(woocommerce_order(shipping_lines=methods), sku_from_name=True)
    assert "service" not in result.order
    assert "one of several" in result.warnings[0]


def test_the_draft_prefers_the_state_and_names_the_other_candidate():
    assert 'region = "State"  # could also be "Region"' in draft_mapping(["Region", "State"])


@pytest.mark.parametrize(("discount", "is_rate"), [("0.2", True), ("20%", True), ("2.50", False), ("0", False)])
def test_a_discount_rate_is_not_taken_for_an_amount(path, discount, is_rate):
    write_rows(path, [ROW, ROW | {"Order": "A2", "Discount": discount}])
    with pytest.raises(UnknownTableError) as unknown:
        read(path)
    assert ('\ndiscount = "Discount"' not in unknown.value.draft) == is_rate
    with pytest.raises(CommandRefused, match="Discount: .* look like rates") if is_rate else nullcontext():
        assert read(path, MAPPING).report.accepted == 2


def test_a_quantity_with_a_thousands_separator_before_a_mapped_note_refuses_the_file(path):
    row = {name: value for name, value in ROW.items() if name != "Qty"} | {"Qty": 1, "Note": 200}
    write_rows(path, [row, row | {"Order": "A2", "Note": "call first"}])
    with pytest.raises(CommandRefused, match="line 2: the comma in 1,200"):
        read(path, MAPPING.replace("order = {", 'order = {note = "Note", '))


def test_a_total_or_the_mapping_confirms_a_small_discount(path):
    write_rows(path, [ROW | {"Discount": "0.15", "Total": "9.85"}])
    assert read(path, MAPPING.replace("order = {", 'order = {total = "Total", ')).totals == {"EUR": 985}
    assert read(path, "discounts_are_amounts = true" + MAPPING).totals == {"EUR": 985}


def test_a_product_whose_name_is_a_number_is_no_part_of_the_quantity(path):
    assert read(write_rows(path, shopify_rows({"Lineitem name": "501"}))).report.accepted == 1


def test_a_lost_character_is_replaced_in_a_name_but_not_in_a_sku():
    result = from_shopify(with_line(name="Th\ufffd vert") | {"note": "Caf\ufffd"})
    assert (result.order["lines"][0]["name"], result.order["note"], len(result.warnings)) == ("Th? vert", "Caf?", 1)
    for changes in ({"sku": "TH\ufffd"}, {"sku": "", "name": "Th\ufffd"}, {"properties": [{"value": "Zo\ufffd"}]}):
        with pytest.raises(Refusal, match=r"U\+FFFD"):
            from_shopify(with_line(**changes), sku_from_name=True)


def test_a_long_sku_is_shortened_on_request():
    with pytest.raises(Refusal, match="has 70 characters.*--sku-from-name"):
        from_shopify(with_line(sku="x" * 70))
    assert len(from_shopify(with_line(sku="x" * 70), sku_from_name=True).order["lines"][0]["sku"]) == 64


def test_an_overlong_cell_is_reported_with_its_line(path):
    with pytest.raises(CommandRefused, match="line 2: a cell is too long"):
        read(write_rows(path, shopify_rows({"Notes": "x" * 131_073})))


@pytest.mark.parametrize("order", [shopify_order(), woocommerce_order(), VALID_ORDER])
@pytest.mark.parametrize("ending", ["", ",", ",\n", ', {"id": 1', ', {"id": {}'])
def test_a_truncated_json_array_is_an_error(path, order, ending):
    path.write_text(f"[\n{json.dumps(order)}{ending}")
    try:
        stopped = read(path).report.stopped
    except CommandRefused as error:
        stopped = str(error)
    assert "cut off" in stopped or "truncated" in stopped


def test_a_truncated_workbook_is_an_error(path):
    path.write_bytes(write_workbook(path, [ROW]).read_bytes()[:-100])
    with pytest.raises(CommandRefused, match="cut off"):
        read(path, MAPPING)


@pytest.mark.parametrize("cell", ['<c r="XFD{0}" s="0"/>', '<c r="ALL{0}" t="str"><f>A1</f><v></v></c>'])
def test_an_empty_range_is_not_parsed(path, monkeypatch, cell):
    with zipfile.ZipFile(write_workbook(path, [ROW, ROW | {"Order": "A2", "Shipping": None, "Qty": "x"}])) as archive:
        parts = {name: archive.read(name).decode() for name in archive.namelist()}
    empty = "".join(f'<row r="{number}">{cell.format(number)}</row>' for number in range(3, 20_000))
    sheet = parts["xl/worksheets/sheet1.xml"].replace('<row r="3"', f'{empty}<row r="20000"')
    with zipfile.ZipFile(path, "w") as archive:
        for name, content in (parts | {"xl/worksheets/sheet1.xml": sheet}).items():
            archive.writestr(name, content)
    parsed, parse_row = [], WorkSheetParser.parse_row
    monkeypatch.setattr(WorkSheetParser, "parse_row", lambda self, row: parsed.append(1) or parse_row(self, row))
    result = read(path, MAPPING)
    assert (result.totals, result.report.first_refused[0].line) == ({"EUR": 1000}, 20_000)
    assert len(parsed) < 100


@pytest.mark.parametrize(("status", "change"), [("pending", "unpaid"), ("disputed", "other_status")])
def test_a_partial_shipment_hides_no_other_status(status, change):
    order = shopify_order(fulfillment_status="partial", financial_status=status)
    assert from_shopify(order).changes == ("partially_fulfilled", change)


def test_the_digest_of_a_skipped_order_changes_with_its_status_and_address():
    restocked = {"Financial Status": "partially_refunded", "Lineitem fulfillment status": "restocked"}
    results = [
        from_shopify(shopify_order(financial_status="disputed")),
        from_shopify(shopify_order(fulfillment_status="on_hold")),
        from_shopify_csv(shopify_rows(restocked)),
        from_shopify_csv(shopify_rows(restocked | {"Shipping City": "York"})),
    ]
    assert len({result.digest for result in results}) == len(results)
