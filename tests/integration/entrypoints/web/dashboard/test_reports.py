"""The totals on the reports page."""

import csv
import re
from decimal import Decimal

import pytest
from msgspec.structs import replace

from orderwright import commands
from orderwright.application.back_office.reports.sales_summary import Limit
from orderwright.domain.currencies import EXPONENTS
from orderwright.domain.order.events import SettledElsewhere
from orderwright.domain.values import Money
from orderwright.entrypoints.web.dashboard import reports
from orderwright.entrypoints.web.dashboard.formatting import money
from tests.kit.orders import CUPS, an_order
from tests.kit.shop.pipeline import drive, order_placed_request
from tests.kit.web.browser import ParsedPage

PERIOD = "/reports?from=2020-01-01"


@pytest.fixture
def sales(shop):
    """Ship orders in two currencies, one of them partly paid by gift card, and refund a unit in each currency."""
    shop.receive("cup")
    orders = ("card", "gift", "yen")
    cups = replace(CUPS, tax=160)
    shop.place_lines("card", cups)
    shop.place_lines("gift", cups, settled=(SettledElsewhere(by="Gift card", amount=500),))
    yen = replace(an_order(cups, order_id="yen"), total=Money(amount=1499, currency="JPY"))
    yen = replace(yen, shipping=Money(amount=499, currency="JPY"))
    shop.store.append([order_placed_request(yen, shop.store, shop.policy)])
    shop.worker()
    drive(shop, lambda: shop.closed(*orders), wake_ready_jobs=True)
    for order_id in ("card", "yen"):
        shop.handler.execute(commands.RefundOrder(order_id, lines={1: 1}), actor="staff")
    drive(shop, lambda: all("Refunded" in shop.event_types(each) for each in ("card", "yen")), wake_ready_jobs=True)


def column_sum(rows, *columns):
    currency = rows[0]["currency"] if rows else "EUR"
    return int(sum(Decimal(row[name] or 0) for row in rows for name in columns) * 10 ** EXPONENTS[currency])


def sales_and_refunds(rows):
    sales = column_sum([row for row in rows if row["type"] == "shipment"], "total")
    return [sales, column_sum([row for row in rows if row["type"] == "refund"], "total"), column_sum(rows, "total")]


@pytest.mark.usefixtures("sales")
def test_the_totals_equal_the_sums_of_the_downloaded_file(admin):
    file = list(csv.DictReader(admin.get(f"{PERIOD}&report=sales").text.splitlines()))
    movements = list(csv.DictReader(admin.get(f"{PERIOD}&report=movements").text.splitlines()))
    sections = dict(re.findall(r"(?s)<h3>(\w+)</h3>(.*?)</table>", admin.get(PERIOD).text))
    assert list(sections) == ["EUR", "JPY"]
    for currency, section in sections.items():
        rows = [row for row in file if row["currency"] == currency]
        tiles, _, table = section.partition("<tbody>")
        figures = [*sales_and_refunds(rows), column_sum(rows, "tax")]
        assert all(figures)
        assert re.findall("<b>(.*?)</b>", tiles) == [money(figure, currency) for figure in figures]
        expected = []
        rows = [row for row in movements if row["currency"] == currency]
        for method in sorted({row["payment_method"] for row in rows}, key=str.lower):
            part = [row for row in rows if row["payment_method"] == method]
            figures = [column_sum(part, name) for name in ("received", "returned", "net")]
            expected += [*method.capitalize().split(), *(money(figure, currency) for figure in figures)]
        assert ParsedPage(table).text.split() == expected
    assert re.findall("<td><b>(.*?)</b>", sections["EUR"]) == ["Gateway", "Gift card"]
    assert "only virtual products" in admin.page(PERIOD).text
    assert "no sales, payments or refunds" in admin.page(f"{PERIOD}&to=2020-12-31").text


def test_sales_and_refunds_with_unknown_tax_do_not_cancel_out(shop, admin):
    shop.receive("cup")
    shop.place_lines("untaxed", CUPS)
    shop.worker()
    drive(shop, lambda: shop.closed("untaxed"), wake_ready_jobs=True)
    shop.handler.execute(commands.RefundOrder("untaxed", amount=1499), actor="staff")
    drive(shop, lambda: "Refunded" in shop.event_types("untaxed"), wake_ready_jobs=True)
    page = admin.get(PERIOD).text
    assert f"No tax is stated for {money(1499, 'EUR')} of the sales" in page
    assert f"No tax is stated for {money(-1499, 'EUR')} of the refunds" in page


@pytest.mark.usefixtures("sales")
@pytest.mark.parametrize("limit", [Limit(events=4, seconds=60), Limit(events=100, seconds=0)])
def test_a_period_past_the_limit_shows_no_partial_totals_and_can_be_downloaded(admin, monkeypatch, limit):
    monkeypatch.setattr(reports, "OPENING_LIMIT", limit)
    assert "takes a while" in admin.page(PERIOD).text
    assert "Sales after refunds" in admin.page(f"{PERIOD}&totals=yes").text
    monkeypatch.setattr(reports, "REQUESTED_LIMIT", limit)
    monkeypatch.setattr("orderwright.application.back_office.reports.sales_summary.sales_rows", None)
    page = admin.page(f"{PERIOD}&totals=yes").text
    assert f"at most {limit.events} shipments" in page
    assert "Sales after refunds" not in page
    assert len(admin.get(f"{PERIOD}&report=sales").text.splitlines()) == 6
