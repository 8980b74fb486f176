"""Files of counts, expected deliveries and transfers."""

import json
from datetime import UTC, datetime

import pytest
from typer.testing import CliRunner

from orderwright.entrypoints.cli.registry import app
from tests.kit import stock_exports

YEAR = datetime.now(UTC).year + 1


@pytest.fixture
def stock(database, tmp_path, monkeypatch):
    """Run a stock command, with batches of two rows and 50 units each of A, B and C at MAIN."""
    # The importing module comes first, because its first import would otherwise keep the patched value.
    for module in ("back_office.stock.count_batches", "pipeline.commands.stock_command"):
        monkeypatch.setattr(f"orderwright.application.{module}.BATCH_SIZE", 2)
    env = {"DATABASE_URL": database, "ORDERWRIGHT_WAREHOUSES": "MAIN;LEEDS"}

    def run(arguments, text=None, code=0):
        if text is not None:
            (tmp_path / "in.csv").write_text(text, encoding="utf-8-sig")
            arguments += f" --file {tmp_path / 'in.csv'}"
        result = CliRunner().invoke(app, ["stock", *arguments.split()], env=env)
        assert result.exit_code == code, result.output
        return result.output

    run("receive MAIN --delivery first", "sku,qty\nA,50\nB,50\nC,50\n")
    return run


def levels(stock, column="on_hand", warehouse="MAIN"):
    rows = json.loads(stock(f"show --as-of 2999-01-01 --json --warehouse {warehouse}"))
    return {row["sku"]: row[column] for row in rows}


def test_a_count_file_changes_only_its_skus_and_can_be_repeated(stock):
    text = "Stock take\r\nLocation;Item No;Counted\r\nA1;A;30\r\nA2;A;18\r\nB1;B;5000\r\nD1;D;7\r\n;Total;5055\r\n"
    assert "needs --at" in stock("count MAIN --at 10m", text, code=2)
    assert "2 of 3 SKUs changed" in stock("count MAIN --dry-run", text, code=4)
    assert levels(stock) == {"A": 50, "B": 50, "C": 50}
    output = stock("count MAIN --key night-1", text, code=4)
    assert "line 5: B at MAIN: skipped, because the change from 50 to 5000 is unusually large" in output
    assert "D at MAIN: the stock on hand changes from 0 to 7; the SKU is new" in output
    stock("adjust MAIN A -1 --reason broken")
    assert "1 of 3 SKUs changed (4950 units added, 0 written off), 2 already" in stock(
        "count MAIN --key night-1 --yes", text
    )
    assert levels(stock) == {"A": 47, "B": 5000, "C": 50, "D": 7}


def test_pivot_totals_and_subtotals_become_no_products_but_a_known_sku_counts(stock):
    subtotals = "sku,quantity\nCUP,5\nCUP,2\nCUP Total,7\nMUG,6\nMUG Total,6\nGrand Total,13\n"
    assert "line 4 was skipped as a totals row" in stock("receive MAIN --delivery second", subtotals)
    assert levels(stock) == {"A": 50, "B": 50, "C": 50, "CUP": 7, "MUG": 6}
    stock("count MAIN --key pivot --yes", "sku;quantity\nCUP;5\nMUG;6\nGesamtergebnis;11\n")
    assert levels(stock) == {"A": 50, "B": 50, "C": 50, "CUP": 5, "MUG": 6}
    stock("receive MAIN --delivery third", "sku,quantity\nMUG Total,1\n", code=3)
    stock("receive MAIN --delivery third", "sku,quantity\nMUG Total,1\nGrand Total,1\n")
    refusal = stock("count MAIN --key subtotals --yes", subtotals, code=3)  # no projector has run
    assert "'Grand Total' is 13, but the rows that it covers add up to 19" in refusal
    stock("count MAIN --key corrected --yes", subtotals.replace("13", "19"))
    assert levels(stock) == {"A": 50, "B": 50, "C": 50, "CUP": 7, "MUG": 6, "MUG Total": 6}


def test_a_count_reports_the_units_that_have_no_sku(stock):
    stock("count MAIN --key parents", "name,sku,stock\nScarf,,InStock\nRed scarf,A,48\n")
    output = stock("count MAIN --key till", "name,sku,stock\nSticker,,7\nRed scarf,A,47\n", code=4)
    assert "the units in 1 row without a SKU were not counted" in output
    assert levels(stock)["A"] == 47


def test_an_export_is_counted_without_its_negative_rows_and_those_that_are_no_stock(stock):
    output = stock("count MAIN --key shopify", stock_exports.SHOPIFY, code=4)
    assert "line 5: skipped, because TRAY at Workshop has 'not stocked' instead of a quantity" in output
    assert "line 6: skipped, because MUG has negative stock (-2)" in output
    stock("count LEEDS --key odoo --location WH/Stock", stock_exports.ODOO)
    assert levels(stock).items() >= {"A": 50, "CUP": 12}.items()
    assert "MUG" not in levels(stock)
    assert levels(stock, warehouse="LEEDS") == {"CUP": 30}


def test_a_negative_row_skips_its_whole_sku_and_a_file_needs_a_usable_row(stock):
    stock("count MAIN --key k1", "sku,qty\nA,52\nA,-3\nB,49\n", code=4)
    assert "no rows" in stock("count MAIN --key k2", "sku,qty\nA,-1\n", code=3)
    assert "no rows" in stock("count MAIN --key k3", "sku,qty\nA,\n", code=3)
    assert "need --file" in stock("count MAIN A 1 --location Workshop", code=2)
    assert levels(stock) == {"A": 50, "B": 49, "C": 50}


def test_an_export_of_zeros_changes_nothing(stock):
    stock("count MAIN A 15 --yes")
    assert "write off 65 of the 65" in stock("count --key k", "warehouse,sku,on hand\nMAIN,A,0\nMAIN,B,0\n", code=3)
    assert "needs a time of day" in stock(f"count MAIN A 1 --at {YEAR - 1}-01-01", code=2)
    assert "not in the `warehouses` setting" in stock("count YORK A 1", code=3)
    assert levels(stock) == {"A": 15, "B": 50, "C": 50}


def test_a_file_of_purchase_orders_can_be_imported_again(stock):
    text = f"PO,Warehouse,SKU,Qty ordered,ETA\nP1,MAIN,A,5,25.01.{YEAR}\nP2,MAIN,A,7,1/26/{YEAR}\nP1,MAIN,B,3,\n"
    assert "B at MAIN: delivery P1 is new, so it needs a date" in stock("expect", text + "P1,MAIN,C,3,\n", code=3)
    assert "line 3: the date '1/2/" in stock("expect", text.replace("1/26", "1/2"), code=3)
    assert levels(stock, "incoming") == {"A": 0, "B": 0, "C": 0}
    stock(f"expect --date {YEAR}-02-01", text)
    assert "expect 3 x A at MAIN" in stock("receive MAIN A 2 --delivery P1")
    assert "0 of 3 SKUs changed" in stock("expect", text)
    assert "2 of 2 SKUs changed" in stock(f"expect --delivery P1 --date {YEAR}-03-01")
    assert levels(stock, "incoming") == {"A": 10, "B": 3, "C": 0}
    stock("cancel-incoming --delivery P1")
    assert levels(stock, "incoming") == {"A": 7, "B": 0, "C": 0}


def test_a_transfer_file_with_a_refused_row_moves_nothing(stock):
    assert "51 unit(s)" in stock("transfer MAIN LEEDS --delivery T", "sku,qty\nA,1\nB,2\nC,51\n", code=3)
    assert levels(stock) == {"A": 50, "B": 50, "C": 50}
    stock("transfer MAIN LEEDS --delivery T", "sku,qty\nA,1\nB,2\nC,50\n")
    assert (levels(stock), levels(stock, "in_transit", "LEEDS")) == (
        {"A": 49, "B": 48, "C": 0},
        {"A": 1, "B": 2, "C": 50},
    )


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("sku,qty\nA,40\nB,\nB,45\n", "line 3: skipped, because B has no quantity"),
        ("Handle,SKU,On hand\na,A,40\nb,B,45\nb-1,B,45\n", "line 4: skipped, because B is in several rows"),
    ],
)
def test_a_count_names_and_skips_a_sku_whose_quantity_is_unclear(stock, text, problem):
    assert problem in stock("count MAIN --key k", text, code=4)
    assert levels(stock) == {"A": 40, "B": 50, "C": 50}


def test_every_stock_file_can_name_its_columns(stock):
    options = "--sku-column Artikel --quantity-column Menge"
    text = "Artikel;Menge;qty\nA;{};1\n"
    assert "--sku-column" in stock("receive MAIN --delivery d", text.format(9), code=3)
    stock(f"count MAIN --key k {options}", text.format(40))
    stock(f"receive MAIN --delivery d {options}", text.format(9))
    stock(f"adjust MAIN --key a --reason broken {options}", text.format(-2))
    stock(f"transfer MAIN LEEDS --delivery t {options}", text.format(5))
    stock(f"expect MAIN --delivery e --date {YEAR}-03-01 {options}", text.format(7))
    assert (levels(stock)["A"], levels(stock, "incoming")["A"]) == (42, 7)
    assert "need --file" in stock(f"count MAIN A 1 {options}", code=2)


def test_only_a_dry_run_lists_all_skipped_rows(stock):
    text = "name,sku,qty\nCup,A,49\n" + "".join(f"Pot,P{n},untracked\nLid,,0\n" for n in range(30))
    assert stock("count MAIN --dry-run", text, code=4).count("skipped, because") == 60
    output = stock("count MAIN --key k", text, code=4)
    assert output.count("skipped, because") == 40
    assert "10 more skipped SKUs; --dry-run lists all" in output
    assert levels(stock) == {"A": 49, "B": 50, "C": 50}


def test_a_delivery_with_a_misspelled_warehouse_books_nothing(stock):
    for warehouse, code in (("main", 3), ("MAIN.", 3), ("\uff2dAIN", 2), ("MAI\u0301N", 2)):
        text = f"warehouse,sku,qty\n{warehouse},A,1\nMAIN,B,1\n"
        assert "line 2: warehouse" in stock("receive --delivery d", text, code=code)
    assert levels(stock) == {"A": 50, "B": 50, "C": 50}


def test_the_history_explains_the_level_in_every_format(stock, database):
    stock("adjust MAIN A -2 --reason =dropped")
    rows = json.loads(stock("history A --json"))
    assert [(row["change"], row["on_hand"], row["reason"]) for row in rows] == [(-2, 48, "=dropped"), (50, 50, None)]
    exported = CliRunner().invoke(app, ["stock", "history", "A", "-o", "csv"], env={"DATABASE_URL": database})
    assert ",'=dropped," in exported.stdout
    assert "first" not in stock("history A --limit 1")
    assert "first" in stock("history A --limit 1 --all")
    assert json.loads(stock("history A --warehouse LEEDS --json")) == []
