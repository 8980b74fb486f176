"""A stock file's grand total decides whether a row such as `CUP Total` is a subtotal or a product."""

import random
from collections import Counter

import pytest

from orderwright.application.files.text_files import MemoryFile
from orderwright.application.stock.count_file import CountFile
from orderwright.application.stock.stock_csv import StockTable, skip_totals, units_of_total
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
    rows = skip_totals(table, known=lambda items: {sku for _, sku in items if sku in known})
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
    assert units_of_total(total) == 120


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
        ("sku,quantity", "A,3 / A Total,9 / Grand Total,3"),
        ("sku,quantity", "A,-3 / A Total,-3 / Total,-3"),
        ("sku,quantity", "A,3 / A Total,3 / (blank),5 / (blank) Total,5 / Grand Total,8"),
        ("sku,quantity", "A,3 / A Total,3 / ,5.00 / Grand Total,8.00"),
        ("sku,quantity", "A,3 / A Total,3 / (blank),-1 / Grand Total,2"),
        ("sku,quantity", "A,3 / A Total,3 / ,2 / ,3 boxes / Grand Total,5"),
        ("name,sku,quantity", "Cup,A,3 / ,A Total,3 / Total,,3"),
        ("Internal Reference,quantity", "A,3 / A Total,3 / ,5 / Grand Total,8"),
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
    ],
)
def test_without_a_grand_total_exact_subtotals_are_skipped_if_one_adds_up_several_rows(lines):
    assert products(lines, WITH_WAREHOUSE) == ["A", "A", "B"]


@pytest.mark.parametrize(
    ("lines", "line"),
    [
        ("N,Paste,12 / N,Paste Total,12 / N,Rinse,6 / N,Rinse Total,6", 3),
        ("N,Paste,5 / ,Paste Total,3", 3),
        ("N,Paste,6 / N,Paste,6 / N,Paste Total,12 / N,Rinse,5 / N,Rinse Total,40", 4),
        ("S,Paste,6 / N,Paste,6 / N,Paste Total,12", 4),
        ("N,Paste Total,12 / N,Paste,6 / N,Mug,1 / N,Paste,6", 2),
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


def test_a_grand_total_that_matches_neither_sum_is_refused():
    with pytest.raises(CommandRefused, match=r"line 3: 'MUG Total' .* 25 with .* 13 without .* total of 12; correct"):
        products("MUG,7 / MUG Total,6 / POT,6 / POT Total,6 / Grand Total,12")


@pytest.mark.parametrize("sku", ["A Total", "Gesamtergebnis"])
def test_a_known_sku_is_a_product(sku):
    assert products(f"A,1 / A,2 / {sku},3", known=[sku]) == ["A", "A", sku]


def test_a_subtotal_of_no_other_row_is_a_product_with_a_warning():
    rows, warnings = read("Pork Dim Sum,24 / Prawn Dim Sum,12 / Grand Total,36")
    assert [row.units for row in rows] == [24, 12]
    assert "'Pork Dim Sum' was read as a new product, although it may be a subtotal" in warnings


def test_without_a_grand_total_only_the_subtotals_of_two_known_skus_are_refused():
    with pytest.raises(CommandRefused, match="only subtotals"):
        products("A Total,1 / B Total,2 / C Total,3", known=["A", "B"])
    assert products("A Total,1 / B Total,2", known=["A"]) == ["A Total", "B Total"]


def test_a_total_that_differs_causes_the_first_warning_if_no_row_is_doubtful():
    rows, warnings = read("Cups,12 / CUP-A,7 / CUP-B,5 / Grand Total,12")
    assert (len(rows), warnings[0]) == (3, "the file has a total of 12, but its products add up to 24")


def test_two_totals_that_add_up_to_the_rows_do_not_hide_a_booked_category():
    _, warnings = read("Cups,12 / CUP-A,7 / CUP-B,5 / Subtotal,12 / Grand Total,12")
    assert warnings[0] == "the file has a total of 12, but its products add up to 24"


def test_a_total_that_names_a_warehouse_is_never_booked_silently():
    with pytest.raises(CommandRefused, match="line 5: this looks like a totals row"):
        products("N,A,1 / N,A,2 / N,A Total,3 / N,Total,3", WITH_WAREHOUSE)
    assert "'Total' was read as a new product" in read("N,A,1 / N,Total,3", WITH_WAREHOUSE)[1][0]


@pytest.mark.parametrize(("footer", "known"), [("Grand Total,,10", []), ("Grand Total,,5", ["Paste Total"])])
def test_a_product_below_a_merged_warehouse_cell_is_refused(footer, known):
    with pytest.raises(CommandRefused, match="line 3: warehouse is empty"):
        products(f"N,Paste,5 / ,Paste Total,5 / {footer}", WITH_WAREHOUSE, known=known)


def test_a_blank_row_that_equals_the_sum_is_no_total():
    with pytest.raises(CommandRefused, match="line 4: sku is empty"):
        products("A,2 / B,3 / (blank),5 / Grand Total,10")


def generate(rng):
    """Return a file's rows as (SKU, units, is a product), the known SKUs, and the state of its grand total.

    Few different quantities make coincidences frequent. An edit after the export makes the totals stale.
    """
    subtotal, total, _ = rng.choice(LABELS)
    skus = rng.sample(["CUP", "MUG", "POT", "Paste", "Rinse", "Pork Dim Sum"], rng.randint(1, 4))
    skus += [subtotal.format(sku) for sku in skus if rng.random() < 0.2]
    has_subtotals, are_above = rng.random() < 0.5, rng.random() < 0.2
    rows = []
    for sku in sorted(skus):
        group = [(sku, rng.choice([1, 2, 6, 12, 24]), True) for _ in range(rng.choice([1, 1, 2, 3]))]
        sums = [(subtotal.format(sku), sum(units for _, units, _ in group), False)] if has_subtotals else []
        rows += sums + group if are_above else group + sums
    state = rng.choice(["correct", "correct", "missing", "stale"])
    if state != "missing":
        rows.append((rng.choice([total, "Total"]), sum(units for _, units, is_product in rows if is_product), False))
    if state == "stale":
        index = rng.choice([index for index, row in enumerate(rows) if row[2]])
        rows[index] = (rows[index][0], rows[index][1] + rng.choice([1, 6]), True)
    # The name cannot tell a known product from a subtotal, so no known SKU has the name of a subtotal in the file.
    totals = {sku for sku, _, is_product in rows if not is_product}
    return rows, [sku for sku in skus if sku not in totals and rng.random() < 0.5], state


def outcome(rows, known, **options):
    """Read a generated file, and return the worst thing that happened to one of its rows."""
    try:
        kept, warnings = read(" / ".join(f"{sku},{units}" for sku, units, _ in rows), known=known, **options)
    except CommandRefused:
        return "refused"
    booked = {row.location for row in kept}
    found = set()
    for line, (sku, _, is_product) in enumerate(rows, 2):
        if is_product and f"line {line}" not in booked:
            is_reported = any(warning.startswith(f"line {line} ") for warning in warnings)
            found.add("product skipped with a warning" if is_reported else "product lost")
        elif not is_product and f"line {line}" in booked:
            is_reported = any(repr(sku) in warning for warning in warnings)
            found.add("total booked with a warning" if is_reported else "total booked silently")
    worst_first = [
        "product lost",
        "total booked silently",
        "product skipped with a warning",
        "total booked with a warning",
    ]
    return min(found, key=worst_first.index, default="correct")


@pytest.mark.parametrize("is_count", [False, True])
def test_no_product_is_lost_and_no_total_is_booked_without_a_warning(is_count):
    rng = random.Random(random.getrandbits(32))
    outcomes = Counter()
    for _ in range(500):
        rows, known, state = generate(rng)
        result = outcome(rows, known, is_count=is_count)
        assert result not in {"product lost", "total booked silently"}, (rows, known)
        if state == "correct":
            assert result in {"correct", "refused"}, (rows, known)
        outcomes[result] += 1
    assert outcomes["correct"] > 250
