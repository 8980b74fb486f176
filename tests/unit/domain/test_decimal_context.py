"""The decimal context of the shop's code changes none of our amounts, and we do not change that context."""

import csv
import decimal
import subprocess
import sys
from decimal import Decimal

import pytest
from babel import Locale

from orderwright.application.connectors.imports.value_parsers import JsonObject, parse_quantity
from orderwright.application.connectors.shops.api import RefundLine, RefundRequest
from orderwright.application.pipeline.amounts import parse_spreadsheet_amount
from orderwright.application.pipeline.queries import locale_formatting
from orderwright.imports import from_shopify_csv
from orderwright.infrastructure.gateways.easypost.objects import Rate
from orderwright.infrastructure.shops.woocommerce.refunds import request_body
from tests.kit.paths import ROOT


@pytest.fixture(params=[(6, []), (1, [decimal.Inexact, decimal.Rounded])], ids=["rounds", "raises"])
def shop_context(request):
    digits, traps = request.param
    parse_spreadsheet_amount.cache_clear()
    with decimal.localcontext(prec=digits, rounding=decimal.ROUND_UP, traps=traps, flags=[]) as context:
        before = repr(context)
        yield
        assert repr(decimal.getcontext()) == before


@pytest.mark.usefixtures("shop_context")
def test_an_imported_order_has_its_exact_amounts():
    with (ROOT / "tests/kit/imports/samples/shopify.csv").open(encoding="utf-8", newline="") as file:
        row = next(csv.DictReader(file))
    row |= {"Lineitem quantity": "1", "Lineitem price": "12345.67", "Lineitem discount": "0", "Discount Amount": "0"}
    row |= {"Subtotal": "12345.67", "Taxes": "2057.61", "Tax 1 Value": "2057.61", "Total": "12350.62"}
    order = from_shopify_csv([row]).order
    assert order["total"] == 1_235_062
    assert [(line["amount"], line["tax"]) for line in order["lines"]] == [(1_234_567, 205_761)]


@pytest.mark.usefixtures("shop_context")
def test_numbers_from_files_are_read_exactly():
    assert parse_quantity("1234567.0", "quantity", ".") == 1_234_567
    assert JsonObject({"price": Decimal("0.00499999991000001")}).amount("price", "EUR") == 0


@pytest.mark.usefixtures("shop_context")
def test_emails_and_pages_show_exact_numbers():
    assert locale_formatting.amount(1_234_567, "EUR", Locale("en")) == "€12,345.67"
    assert locale_formatting.format_days(365, Locale("en")) == "365 days"


@pytest.mark.usefixtures("shop_context")
def test_a_woocommerce_refund_has_its_exact_amounts():
    line = {"id": 1, "total": "10288.06", "total_tax": "2057.61", "taxes": [{"id": 1, "total": "2057.61"}]}
    request = RefundRequest(number=1, amount=1_234_567, lines={"1": RefundLine(1, 1_234_567)}, shipping=0)
    body = request_body(JsonObject({"id": 7, "line_items": [line]}), "EUR", request)
    assert body["amount"] == "12345.67"
    [item] = body["line_items"]
    assert (item["refund_total"], item["refund_tax"]) == (10288.06, [{"id": 1, "refund_total": 2057.61}])


@pytest.mark.usefixtures("shop_context")
def test_an_easypost_rate_has_its_exact_price():
    rate = Rate(id="rate_1", carrier="UPS", service="Ground", rate="12345.67", currency="USD")
    assert rate.cost.amount == 1_234_567


@pytest.mark.slow
def test_defaults_that_the_shop_changed_before_the_import_have_no_effect():
    script = """
import decimal
decimal.DefaultContext.prec = 6
decimal.DefaultContext.Emax = 2
decimal.DefaultContext.traps[decimal.Inexact] = True
from orderwright.application.pipeline.amounts import parse_spreadsheet_amount
from orderwright.domain.values import major_units
print(major_units(parse_spreadsheet_amount("12345.6666", "EUR", "price"), "EUR"))
"""
    assert subprocess.check_output([sys.executable, "-c", script], text=True) == "12345.67\n"
