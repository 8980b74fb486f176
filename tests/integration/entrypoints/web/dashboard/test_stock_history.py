"""The page of a SKU and its export."""

import csv
import io
from dataclasses import replace
from datetime import timedelta
from urllib.parse import urlencode

import psycopg
import pytest

from orderwright import commands as c
from orderwright.entrypoints.web.dashboard import stock_history
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.models import BundleComponent
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.web.browser import Browser
from tests.kit.web.users import PASSWORD, add_users

REASON = "dropped in aisle 4"


@pytest.fixture
def cups(shop):
    shop.receive("cup", 30, command="truck-1")
    shop.handler.execute(c.CountStock("north", "cup", 27), actor="web:ada")
    shop.handler.execute(c.AdjustStock("north", "cup", -2, reason=REASON), actor="web:bo")


def words(page):
    return " ".join(page.text.split())


def exported(browser, path):
    return list(csv.DictReader(io.StringIO(browser.get(path).data.decode("utf-8-sig"))))


def accesses(database):
    with psycopg.connect(database) as connection:
        return sum("stock history of cup" in row for row in connection.execute("SELECT * FROM web_openings"))


def test_the_stock_list_leads_to_the_explanation_of_a_level(cups, admin, database):
    catch_up(database)
    assert "/stock/sku?sku=cup" in admin.page("/stock").links
    assert REASON not in admin.page("/stock/sku?sku=cup").text
    assert accesses(database) == 0
    text = words(admin.page("/stock/sku?sku=cup&reveal=1"))
    assert f"Write-off {REASON} bo north -2 25" in text
    assert "Count Counted 27 ada north -3 27" in text
    assert "Receipt truck-1 test north +30 30" in text
    assert exported(admin, "/stock/history.csv?sku=cup&reveal=1")[0]["reason"] == REASON
    assert accesses(database) == 2


@pytest.mark.parametrize("role", [Role.LOOK, Role.WAREHOUSE, Role.OPERATE])
def test_only_the_operate_role_sees_typed_reasons(cups, make_dashboard, database, role):
    add_users(database, role)
    browser = Browser(make_dashboard(show_personal_data=True))
    browser.sign_in(role, PASSWORD)
    for path in ("/stock/sku?sku=cup", "/stock/history.csv?sku=cup"):
        assert browser.get(path).status_code == 200
        assert (REASON in browser.get(path).text) == (role is Role.OPERATE)
        assert (REASON in browser.get(path + "&reveal=1").text) == (role is Role.OPERATE)


def test_the_page_links_to_older_entries_and_refuses_bad_input(cups, admin, monkeypatch):
    monkeypatch.setattr(stock_history, "PAGE_SIZE", 2)
    [older] = [
        link.partition("#")[0]
        for link in admin.page("/stock/sku?sku=cup&warehouse=north").links
        if "cursor" in link and "reveal" not in link
    ]
    assert "+30 30" in words(admin.page(older))
    assert len(exported(admin, "/stock/history.csv?sku=cup")) == 3
    for path in (older.replace("cursor=", "cursor=AAAA"), "/stock/sku", "/stock/sku?sku=%00", "/stock/history.csv"):
        admin.page(path, 409)
    admin.page("/stock/sku?sku=cup&warehouse=%00", 409)
    admin.page("/stock/sku?sku=unknown")


def test_the_page_has_waiting_orders_expected_deliveries_and_components(shop, admin, runtime, monkeypatch):
    monkeypatch.setattr(stock_history, "MAX_WAITING_ORDERS", 1)
    shop.place("o1", "o2")
    drive(shop, lambda: len(shop.stock().backorders) == 2, shop.worker())
    shop.handler.execute(c.ExpectStock("north", "cup", 9, delivery="PO-1", date=shop.store.now().date()), actor="ada")
    page = admin.page("/stock/sku?sku=cup")
    assert f"/order/{next(iter(shop.stock().backorders))}" in page.links
    assert "/orders?sku=cup&backordered=1" in page.links
    assert "PO-1 north 9" in words(page)
    runtime.bundle_catalog().set({"set": [BundleComponent(sku="cup", quantity=2, price_weight=1)]}, actor="ada")
    assert "/stock/sku?sku=cup" in admin.page("/stock/sku?sku=set").links


@pytest.mark.parametrize("text", ['<img src=x onerror="f()">', "=1+2", "@a;=b/../c&d#e"])
def test_text_stays_text_in_the_page_and_in_the_export(shop, admin, text):
    shop.handler.execute(c.ReceiveStock("north", text, 5, delivery=text), actor=text)
    shop.handler.execute(c.AdjustStock("north", text, -1, reason=text), actor=text)
    parameters = urlencode({"sku": text, "reveal": 1})
    assert "<img src=x" not in admin.get(f"/stock/sku?{parameters}").text
    assert admin.page(f"/stock/sku?{parameters}").text.count(text) == 6  # title, heading, 2 actors, reference, reason
    write_off, receipt = exported(admin, f"/stock/history.csv?{parameters}")
    escaped = text if text.startswith("<") else "'" + text.replace(";", ";'")
    assert {write_off["sku"], write_off["reason"], write_off["actor"], receipt["reference"]} == {escaped}
    assert write_off["change"] == "-1"


def test_staff_see_and_release_a_reservation(shop, admin, runtime, monkeypatch):
    monkeypatch.setattr(stock_history, "MAX_RESERVATIONS", 2)
    shop.receive("cup", 9)
    handler = replace(shop.handler, warehouses=["north"])

    def reserve(reference, quantity):
        until = shop.store.now() + timedelta(minutes=5)
        handler.execute(c.ReserveStock(reference, {"cup": quantity}, until), actor="api:shop")

    for reference in ("<b>&1", "K-2", "K-3"):
        reserve(reference, 2)
    page = admin.page("/stock/sku?sku=cup")
    assert "north 9 0 6 0 3" in words(page)
    assert "<b>&1 2 at north" in words(page)
    first, second = [link for link in page.links if "release-reservation" in link]
    assert "enter its reference" in page.text

    action = "/stock/release-reservation"
    assert "free 2 \N{MULTIPLICATION SIGN} cup at north" in admin.follow(admin.review(first, action)).lower()
    assert runtime.queries.reservations.get("%3Cb%3E%261").status == "released"
    assert "already ended" in admin.page(first, 409).text

    form = admin.get(second)
    reserve("K-2", 3)
    assert "changed after you opened" in admin.confirm(form).text
    assert runtime.queries.reservations.get("K-2").status == "open"
