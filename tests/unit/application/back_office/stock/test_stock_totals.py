"""A total in a stock file is skipped only if it equals the rows that it covers."""

import random
import sys
from collections import Counter

import pytest

from orderwright.application.back_office.stock.count_file import CountFile
from orderwright.application.back_office.stock.stock_csv import StockTable, other_row, skip_totals
from orderwright.application.support.files.text_files import MemoryFile
from orderwright.domain.errors import CommandRefused
from orderwright.domain.id_encoding import decode_id

WITH_WAREHOUSE = "warehouse,sku,quantity"
LABELS = [
    ("{} Total", "Grand Total", "(blank)"),
    ("{} Ergebnis", "Gesamtergebnis", "(Leer)"),
    ("Total {}", "Total général", "(vide)"),
    ("{} Result", "Total Result", "(empty)"),
    ("{} Summe", "Summe Ergebnis", "(leer)"),
    ("{} Summe", "Große Summe", "(leer)"),
    ("{} Résultat", "Total Résultat", "(vide)"),
    ("{} Somme", "Grande somme", "(vide)"),
    ("Total {}", "Total general", "(blank)"),
]


def read(lines, header="sku,quantity", *, known=(), is_count=False):
    """Return the rows and the warnings of a file whose lines are separated by ` / `."""
    file = MemoryFile("\n".join([header, *lines.split(" / ")]).encode())
    warehouse = "" if header == WITH_WAREHOUSE else "N"
    table = CountFile(path=file, warehouse=warehouse) if is_count else StockTable(file, "quantity", warehouse=warehouse)
    rows = skip_totals(table, known=lambda items: {sku for _, sku in items if decode_id(sku) in known})
    return rows, table.warnings


def products(*arguments, **options):
    return [decode_id(row.sku) for row in read(*arguments, **options)[0]]


@pytest.mark.parametrize("total", ["-3", "\u22123", "(3)", "3-", "(3.00)", "3.00-", "\u20133", "3\u2212", "3 -"])
def test_a_negative_total_is_read_in_each_notation(total):
    file = MemoryFile(f"{WITH_WAREHOUSE}\nN,A,-1\nN,A,-2\n,A Total,{total}\nGrand Total,,{total}\n".encode())
    table = StockTable(file, "quantity", signed=True)
    assert [row.units for row in skip_totals(table, known=lambda _: {"A"})] == [-1, -2]
    assert [warning for warning in table.warnings if "skipped" not in warning] == []


@pytest.mark.parametrize("total", ["120 (estimated)", "120.-", "120.\u2013", "120.00"])
def test_other_parentheses_and_hyphens_are_no_sign(total):
    assert other_row("line 2", "", "Total", total).units == 120


@pytest.mark.parametrize(("subtotal", "total", "blank"), LABELS)
def test_the_labels_of_excel_and_libreoffice_are_no_products(subtotal, total, blank):
    of_sku, of_warehouse = subtotal.format("A"), subtotal.format("N")
    assert products(f"A,1 / {of_sku},1 / {blank}, / {total},1") == ["A"]
    assert products(f"N,A,1 / ,{of_sku},1 / {of_warehouse},,1 / {total},,1", WITH_WAREHOUSE) == ["A"]
    with pytest.raises(CommandRefused, match="line 3: sku is empty"):
        products(f"A,1 / {blank},5")
    with pytest.raises(CommandRefused, match="only subtotals"):
        products(f"{of_sku},1 / {subtotal.format('B')},2 / {total},3", known=["A"])


@pytest.mark.parametrize(
    ("header", "lines"),
    [
        ("sku,quantity", 'Paste,600 / Paste,600 / Paste Total,1200 / Total,"2,400"'),
        ("sku,quantity", "Paste,600 / Paste,600 / Paste Total,1200 / Total,2400.0000"),
        ("sku,quantity", "Paste,6 / Paste,6 / Paste Total,12 / ,5 / Grand Total,29"),
        ("Internal Reference,quantity", "Paste,6 / Paste,6 / Paste Total,12 / Total,24"),
        (WITH_WAREHOUSE, "N,Paste,6 / N,Paste,6 / N,Paste Total,12 / N Total,,24"),
    ],
)
def test_all_rows_are_products_if_the_grand_total_includes_them(header, lines):
    assert products(lines, header, is_count=True) == ["Paste", "Paste", "Paste Total"]


@pytest.mark.parametrize(
    ("header", "lines"),
    [
        ("sku,quantity", "A,3 / A Total,3 / Total,3.0000"),
        ("sku,quantity", "A,-3 / A Total,-3 / Total,-3"),
        ("sku,quantity", "A,3 / A Total,3 / (blank),5 / (blank) Total,5 / Grand Total,8"),
        ("sku,quantity", "A,3 / A Total,3 / ,5.00 / Grand Total,8.00"),
        ("sku,quantity", "A,3 / A Total,3 / (blank),-1 / Grand Total,2"),
        ("sku,quantity", "A,3 / A Total,3 / ,2 / ,3 boxes / Grand Total,5"),
        ("name,sku,quantity", "Cup,A,3 / ,A Total,3 / Total,,3"),
        ("Internal Reference,quantity", "A,3 / A Total,3 / ,5 / Grand Total,8"),
        (WITH_WAREHOUSE, "N,A,3 / N,#N/A,5 / N,Total,8"),
        (WITH_WAREHOUSE, "N,A,3 / N,,5 / N,Total,3"),
        (WITH_WAREHOUSE, "N,A,3 / ,A Total,3 / N,#N/A,5 / ,#N/A Total,5 / Grand Total,,8"),
    ],
)
def test_subtotals_are_skipped_if_the_grand_total_excludes_them(header, lines):
    assert products(lines, header, is_count=True) == ["A"]


@pytest.mark.parametrize(
    "lines",
    [
        "N,A,1 / N,A,2 / N,A Total,3 / N,B,4 / N,B Total,4",
        "N,A,1 / N,A,2 / N,A Total,3 / N,B,4 / Grand Total,,",
        "N,A Total,3 / N,A,1 / N,A,2 / N,B Total,4 / N,B,4",
        'N,A,600 / S,A,500 / ,A Total,"1,100" / N,B,0 / ,B Total,0.00',
        "N,A,1 / N,A,2 / N,A Total,3 / N Total,,3 / S,B,4 / S Total,,4",
        "N,A,1 / N,A,2 / N,Total,3 / S,B,4 / S,Total,4",
        "N,A,1 / N,A,2 / S,B,4 / N,Total,3 / S,Total,4",
    ],
)
def test_without_a_grand_total_exact_subtotals_are_skipped_if_one_adds_up_several_rows(lines):
    assert products(lines, WITH_WAREHOUSE) == ["A", "A", "B"]


@pytest.mark.parametrize(
    ("lines", "line"),
    [
        ("N,Paste,12 / N,Paste Total,12 / N,Rinse,6 / N,Rinse Total,6", 3),
        ("N,Paste,5 / ,Paste Total,3", 3),
        ("N,Paste,6 / N,Paste,6 / N,Paste Total,12 / N,Rinse,5 / N,Paste Total,40", 4),
        ("S,Paste,6 / N,Paste,6 / N,Paste Total,12", 4),
        ("N,Mug,1 / N,Paste Total,12", 3),
        ("N,Paste Total,4 / N,Paste,1 / N,Paste,3 / N,Paste Total,4", 2),
    ],
)
def test_without_a_grand_total_any_other_doubtful_row_is_refused(lines, line):
    with pytest.raises(
        CommandRefused, match=f"line {line}: 'Paste Total' could be .* add a row with only `Grand Total`"
    ):
        products(lines, WITH_WAREHOUSE)


@pytest.mark.parametrize(("sku", "subtotal"), [("Dim Sum", "Total Dim Sum"), ("Total Care", "Total Care Total")])
def test_a_subtotal_is_recognized_if_its_sku_is_named_like_one_too(sku, subtotal):
    assert products(f"{sku},2 / {subtotal},2 / Total,2") == [sku]


@pytest.mark.parametrize("is_count", [False, True])
@pytest.mark.parametrize(
    ("header", "lines", "line"),
    [
        ("sku,quantity", "Paste,12 / Rinse,6 / Paste Total,30 / Grand Total,18", 4),
        ("sku,quantity", "MUG,7 / MUG Total,6 / POT,6 / POT Total,6 / Grand Total,12", 3),
        ("sku,quantity", "D1,12 / D2,60 / Grand Total,18", 4),
        ("sku,quantity", "D1,12 / D2,60 / Gesamtergebnis,60", 4),
        ("sku,quantity", "D1,12 / Total,0", 3),
        ("sku,quantity", "Cups,12 / CUP-A,7 / CUP-B,5 / Subtotal,12 / Grand Total,12", 5),
        (WITH_WAREHOUSE, "N,A,1 / N,Total,3", 3),
        (WITH_WAREHOUSE, "N,A,1 / Total,A,3", 3),
        (WITH_WAREHOUSE, "N,A,1 / S,A,2 / N Total,,2 / Grand Total,,3", 4),
        (WITH_WAREHOUSE, "N,A,1 / S,A,2 / N,Total,1 / S,Total,1", 5),
    ],
)
def test_a_total_that_contradicts_its_rows_refuses_the_file(header, lines, line, is_count):
    with pytest.raises(CommandRefused) as refusal:
        read(lines, header, is_count=is_count)
    assert refusal.value.field == f"line {line}"


def test_the_total_of_an_export_covers_all_locations_and_no_reserved_units(tmp_path):
    path = tmp_path / "export.csv"
    path.write_text("Internal Reference,Location,Quantity\nA,WH,3\nA,Shop,4\nTotal,,7\n")
    file = CountFile(path=path, warehouse="N", locations=["WH"])
    assert [row.units for row in skip_totals(file, known=lambda _: ())] == [3]
    path.write_text("ID,Type,SKU,Stock\n1,simple,A,3\n,,Total,3\n")
    file = CountFile(path=path, warehouse="N", reserved={"A": 2})
    assert [row.units for row in skip_totals(file, known=lambda _: ())] == [5]


def test_the_work_grows_linearly_with_the_warehouses_and_subtotals():
    def calls(pairs):
        events = Counter()
        lines = " / ".join(f"W{n},C{n},1 / W{n},C{n} Total,1" for n in range(pairs))
        sys.setprofile(lambda _frame, event, _argument: events.update([event]))
        try:
            with pytest.raises(CommandRefused):
                read(lines, WITH_WAREHOUSE)
        finally:
            sys.setprofile(None)
        return events["call"]

    assert calls(400) < 4.5 * calls(100)


@pytest.mark.parametrize("sku", ["A Total", "Gesamtergebnis"])
def test_a_known_sku_is_a_product(sku):
    assert products(f"A,1 / A,2 / {sku},3", known=[sku]) == ["A", "A", sku]


def test_the_subtotals_of_skus_can_be_nested_in_those_of_warehouses():
    lines = "N,A,3 / N,A,4 / ,A Total,7 / N Total,,7 / S,A,1 / S,A,1 / ,A Total,2 / S Total,,2 / Grand Total,,9"
    assert products(lines, WITH_WAREHOUSE) == ["A"] * 4


def test_a_new_product_that_is_named_like_a_total_loads_beside_exact_subtotals_if_the_grand_total_includes_it():
    lines = "Paste,12 / Paste Total,30 / Pork Dim Sum,2 / Rinse,6 / Rinse Total,6 / Grand Total,50"
    assert products(lines) == ["Paste", "Paste Total", "Pork Dim Sum", "Rinse"]


def test_other_names_with_the_word_total_need_no_grand_total():
    assert products("TOTAL-5W30,1 / Paste Total 75ml,2") == ["TOTAL-5W30", "Paste Total 75ml"]


def test_a_total_is_not_booked_for_a_known_product_named_total():
    with pytest.raises(CommandRefused, match="line 4: this looks like a totals row"):
        products("N,A,1 / N,A,2 / N,Total,3 / S,A,5", WITH_WAREHOUSE, known=["Total"])
    assert products("N,A,1 / N,Total,3", WITH_WAREHOUSE, known=["Total"]) == ["A", "Total"]


@pytest.mark.parametrize(("footer", "known"), [("Grand Total,,10", []), ("Grand Total,,10", ["Paste Total"])])
def test_a_product_below_a_merged_warehouse_cell_is_refused(footer, known):
    with pytest.raises(CommandRefused, match="line 3: warehouse is empty"):
        products(f"N,Paste,5 / ,Paste Total,5 / {footer}", WITH_WAREHOUSE, known=known)


def test_a_blank_row_that_equals_the_sum_is_no_total():
    with pytest.raises(CommandRefused, match="line 4: sku is empty"):
        products("A,2 / B,3 / (blank),5 / Grand Total,10")


def generate(rng):
    """Return a file's rows as (warehouse, SKU, units, is a product), the known SKUs, and the state of its grand total.

    Few different quantities make coincidences frequent. An edit after the export makes the totals stale.
    """
    subtotal, total, _ = rng.choice(LABELS)
    skus = rng.sample(["CUP", "MUG", "POT", "Paste", "Rinse", "Pork Dim Sum"], rng.randint(1, 4))
    skus += [subtotal.format(sku) for sku in skus if rng.random() < 0.2]
    has_subtotals, has_warehouse_totals, are_above = (rng.random() < share for share in (0.5, 0.3, 0.2))
    rows = []
    for warehouse in rng.choice(["N", "NS"]):
        start = len(rows)
        for sku in sorted(skus):
            group = [(warehouse, sku, rng.choice([1, 2, 6, 12, 24]), True) for _ in range(rng.choice([1, 1, 2, 3]))]
            sums = [(warehouse, subtotal.format(sku), product_units(group), False)] if has_subtotals else []
            rows += sums + group if are_above else group + sums
        if has_warehouse_totals:
            cells = rng.choice([(warehouse, "Total"), (subtotal.format(warehouse), "")])
            rows.append((*cells, product_units(rows[start:]), False))
    state = rng.choice(["correct", "correct", "missing", "stale"])
    if state != "missing":
        rows.append((rng.choice([total, "Total"]), "", product_units(rows), False))
    if state == "stale":
        index = rng.choice([index for index, row in enumerate(rows) if row[3]])
        rows[index] = (*rows[index][:2], rows[index][2] + 1000, True)
    # The name cannot tell a known product from a subtotal, so no known SKU has the name of a subtotal in the file.
    totals = {sku for _, sku, _, is_product in rows if not is_product}
    return rows, [sku for sku in skus if sku not in totals and rng.random() < 0.5], state


def product_units(rows):
    return sum(units for _, _, units, is_product in rows if is_product)


@pytest.mark.parametrize("is_count", [False, True])
def test_a_file_books_exactly_its_products_or_is_refused(is_count):
    rng = random.Random(random.getrandbits(32))
    loaded = 0
    for _ in range(500):
        rows, known, state = generate(rng)
        expected = [row[:3] for row in rows if row[3]]
        lines = " / ".join(f"{warehouse},{sku},{units}" for warehouse, sku, units, _ in rows)
        has_plain_names = {sku for _, sku, _ in expected} <= {"CUP", "MUG", "POT", "Paste", "Rinse", "Pork Dim Sum"}
        try:
            booked, _ = read(lines, WITH_WAREHOUSE, known=known, is_count=is_count)
        except CommandRefused:
            assert not (state == "correct" and has_plain_names), (lines, known)
            continue
        assert state != "stale", (lines, known)
        if state == "correct" or has_plain_names:  # otherwise, a new `CUP Total` can equal the rows of `CUP` by chance
            assert [(row.warehouse, row.label, row.units) for row in booked] == expected, (lines, known)
        loaded += 1
    assert loaded > 200
