"""`orderwright orders edit`, its option parsers, and `orders show` for an edited order."""

import json
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st
from typer.testing import CliRunner

from orderwright.commands import NewLine, Swap
from orderwright.domain.process import Policy
from orderwright.domain.values import major_units
from orderwright.entrypoints.cli.exit_codes import Usage
from orderwright.entrypoints.cli.order_actions import parse_add, parse_swap
from orderwright.entrypoints.cli.registry import app
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive

CURRENCIES = st.sampled_from(["EUR", "JPY", "KWD"])
SKUS = st.text("A:x019.,-", min_size=1, max_size=10)
NOISE = st.text(" \n\x00:x+_\u0663\u00b2\u20ac", max_size=3)
NUMBERS = st.integers(1, 999)


def no_sku(_text):
    return False


@given(NUMBERS, NUMBERS, SKUS, st.integers(0, 10**9), CURRENCIES)
def test_every_sku_and_amount_can_be_written_and_is_read_back(line, quantity, sku, amount, currency):
    price = major_units(amount, currency)
    assert parse_swap(f"{line}:{sku}:", currency, no_sku) == Swap(line=line, sku=sku)
    swap = parse_swap(f"{line}x{quantity}:{sku}:{price}", currency, no_sku)
    assert swap == Swap(line=line, sku=sku, quantity=quantity, amount=amount)
    assert parse_add(f"{sku}:{quantity}:{price}", currency) == NewLine(sku=sku, quantity=quantity, amount=amount)


@given(st.lists(SKUS | NUMBERS.map(str) | NOISE, max_size=5).map(":".join), CURRENCIES)
def test_any_text_is_parsed_or_is_a_usage_error(text, currency):
    with suppress(Usage):
        swap = parse_swap(text, currency, no_sku)
        assert swap.amount is not None or text.partition(":")[2] in {swap.sku, f"{swap.sku}:"}
    with suppress(Usage):
        assert parse_add(text, currency).sku == text.rsplit(":", 2)[0]


@pytest.mark.parametrize("sku", ["42", "29.90", "SHIRT-42", "2x1"])
def test_a_sku_without_a_colon_is_never_an_amount(sku):
    assert parse_swap(f"1:{sku}", "EUR", no_sku) == Swap(line=1, sku=sku)


@pytest.mark.parametrize("end", ["42", "L", "29.9", "-5.00", "29.9O", "1,000.00", " 5.00"])
def test_text_after_a_second_colon_is_never_taken_for_part_of_the_sku(end):
    with pytest.raises(Usage, match=r"2 decimal places.*with a final colon"):
        parse_swap(f"1:SHIRT:{end}", "EUR", no_sku)


@pytest.mark.parametrize(("currency", "end"), [("JPY", "42"), ("JPY", "0"), ("EUR", "1.50"), ("EUR", "0")])
def test_an_amount_that_completes_a_known_sku_is_refused_with_both_ways_to_write_it(currency, end):
    is_sku = {f"CABLE:{end}"}.__contains__
    with pytest.raises(Usage, match="could be a price or part of a SKU") as error:
        parse_swap(f"1:CABLE:{end}", currency, is_sku)
    priced = parse_swap(f"1:CABLE:{str(error.value).split()[-1]}", currency, is_sku)
    assert (priced.sku, priced.amount) == ("CABLE", int(end.replace(".", "")))
    assert parse_swap(f"1:CABLE:{end}:", currency, is_sku) == Swap(line=1, sku=f"CABLE:{end}")


def test_an_order_is_edited_shown_and_found_by_its_new_sku(shop, database):
    def run(line, code=0):
        result = CliRunner().invoke(app, line.split(), env={"DATABASE_URL": database}, catch_exceptions=False)
        assert result.exit_code == code, result.stderr
        return " ".join((result.stdout + result.stderr).split())

    shop.policy = Policy(sender="person")
    for sku in ("cup", "pot", "pot:1.50"):
        shop.receive(sku)
    shop.place("1")
    drive(shop, lambda: "PickAccepted" in shop.event_types("1"), shop.worker(), wake_ready_jobs=True)
    catch_up(database)
    position = shop.store.head()
    assert "could be a price" in run("orders edit 1 --swap 2:pot:1.50", 2)
    assert "2 decimal places" in run("orders edit 1 --add cup:1:5", 2)
    assert "costs EUR 5.00 more" in run("orders edit 1 --add cup:1:5.00", 3)
    assert "based on revision 1, new total EUR 44.99" in run("orders edit 1 --swap 2:cup --dry-run")
    assert "revision 1, not 2" in run("orders edit 1 --remove 1:1 --revision 2", 3)
    run("orders edit 1 --swap 2:pot:1.50: --add cup:1:5.00 --paid-by Cash --revision 1 --note asked")
    assert "1 pending 1 x pot 1 x pot:1.50, 1 x cup EUR 5.00 paid by Cash" in run("orders show 1")
    drive(shop, lambda: "OrderEdited" in shop.event_types("1"), wake_ready_jobs=True)
    shown = run("orders show 1")
    for text in ("1 replaced by edit 1", "added by edit 1 in place of line 2", "Cash EUR 5.00", "EUR 49.99", "asked"):
        assert text in shown
    past = json.loads(run(f"orders show 1 --as-of {position} --json"))
    assert (len(past["lines"]), past["total"], past["edits"], past["revision"]) == (2, 4499, [], 1)
    catch_up(database)
    for sku in ("cup", "pot", "pot:1.50"):
        assert [row["order_id"] for row in json.loads(run(f"orders list --sku {sku} --json"))] == ["1"]
