"""The pick list's sorting, filters, paging and badges, and shipping a selection."""

import re

import pytest
from msgspec import json
from msgspec.structs import replace
from werkzeug.datastructures import MultiDict

from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder
from orderwright.application.back_office.shipping.commands import ReportShortPick, ShipParcel
from orderwright.application.back_office.shipping.packing import PackParcel
from orderwright.domain.order.events import HoldReason, Service
from orderwright.domain.personal import Person, Sealed
from orderwright.domain.process import Policy
from orderwright.entrypoints.web.dashboard.confirmation import TIMES
from orderwright.entrypoints.web.dashboard.passwords import hash_password
from tests.kit.orders import CUPS, OSLO, an_order
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive, order_placed_request
from tests.kit.web.browser import Browser, ParsedPage

ORDERS = ["o10", "o9", "o2", "o1"]
ENGRAVED = Person(customer_id="c1", ship_to=OSLO, line_texts=((2, "For <b>Mum"),), gift_message="Happy birthday")
PASSWORD = "a long passphrase for tests"


def is_picking(shop, order_id):
    return any(parcel.picking for parcel in shop.view(order_id).fulfillments.values())


@pytest.fixture
def dashboard(shop, database, make_dashboard):
    """Four parcels: o9 has only cups, o2 is express, and o1 is personalized."""
    shop.policy = Policy(sender="person")
    shop.receive("cup")
    shop.receive("pot")
    orders = [
        an_order(order_id="o10"),
        an_order(CUPS, order_id="o9"),
        replace(an_order(order_id="o2"), service=Service.EXPRESS),
        replace(an_order(order_id="o1"), person=Sealed(owner="", text=json.encode(ENGRAVED).decode())),
    ]
    for order in orders:
        shop.store.append([order_placed_request(order, shop.store, shop.policy)])
    shop.worker()
    drive(shop, lambda: all(is_picking(shop, order_id) for order_id in ORDERS), wake_ready_jobs=True)
    catch_up(database)
    return make_dashboard(warehouse_service="manual")


def signed_in(dashboard, runtime, role):
    runtime.web_users().add(role, role, hash_password(PASSWORD))
    browser = Browser(dashboard)
    assert browser.sign_in(role, PASSWORD).status_code == 303
    return browser


def listed(browser, query=""):
    links = browser.page(f"/warehouse?{query}").links
    return [link.rpartition("/")[2] for link in links if link.startswith("/warehouse/parcel/")]


def text(response):
    return " ".join(ParsedPage(response.text).text.split())


def preview(browser, *order_ids):
    return browser.post("/ship-parcels/preview", MultiDict([("parcel", f"{order_id}/1") for order_id in order_ids]))


def confirm(browser, response):
    return browser.post(
        "/ship-parcels", MultiDict(re.findall('(?:hidden|checkbox)" name="(.*?)" value="(.*?)"', response.text))
    )


def test_sorting_filters_and_printing_apply_to_the_whole_list(shop, database, admin, monkeypatch):
    monkeypatch.setattr("orderwright.application.back_office.shipping.pick_list_pages.PAGE_SIZE", 2)
    expected = {
        "": ["o2", "o10"],  # the express parcel is the third oldest
        "page=2": ["o9", "o1"],
        "page=7": ["o9", "o1"],
        "sort=placed": ["o10", "o9"],
        "sort=order": ["o1", "o2"],
        "sort=-order": ["o10", "o9"],
        "sort=units": ["o9", "o2"],
        "sort=service": ["o2", "o10"],
        "service=express": ["o2"],
        "personalized=yes": ["o1"],
        "sku=POT&personalized=no": ["o2", "o10"],
        "packed=yes": [],
        "warehouse=south": [],
    }
    assert {query: listed(admin, query) for query in expected} == expected
    assert "/warehouse?sku=pot&tab=to_print&page=2" in admin.page("/warehouse?sku=pot").links
    assert re.findall(r"Order (o\d+)", admin.page("/slips?sort=order&page=2").text) == ["o9", "o10"]
    assert [admin.get(f"/warehouse?{query}").status_code for query in ("sort=skus", "page=x")] == [409, 409]

    for order_id in ("o10", "o9"):
        shop.handler.execute(ShipParcel(order_id), actor="test")
    assert listed(admin) == ["o2", "o1"], "the page is full although the projector lags"
    for order_id in ("o1", "o2"):
        shop.handler.execute(PackParcel(order_id, lines={1: 3, 2: 1}), actor="test")
    shop.handler.execute(ReportShortPick("o1", lines={2: 1}, confirm=True), actor="test")
    drive(shop, lambda: not shop.view("o1").fulfillments[1].outdated and is_picking(shop, "o1"), wake_ready_jobs=True)
    catch_up(database)
    assert [listed(admin, query) for query in ("sku=pot", "packed=yes", "packed=no")] == [["o2"], ["o2"], ["o1"]]
    assert "o2 packed" in text(admin.get("/warehouse?tab=printed"))
    assert "o1 changed after packing" in text(admin.get("/warehouse?tab=needs_correction"))
    assert f"Take out 1 {TIMES} pot" in text(preview(admin, "o1"))


def test_each_parcel_is_in_one_tab_and_every_tab_shows_that_parcels_need_correction(shop, database, admin):
    for order_id in ("o10", "o2", "o1"):  # o1 stays in the first tab, because its label is not printed
        admin.get(f"/slip/1/{order_id}")
    shop.handler.execute(PackParcel("o9", lines={1: 3}), actor="test")
    shop.handler.execute(HoldOrder("o10", reason=HoldReason.OTHER), actor="test")
    shop.handler.execute(CancelOrder("o2", lines={1: 1}), actor="test")
    drive(shop, lambda: shop.event_types("o2").count("PickAccepted") == 2, wake_ready_jobs=True)
    catch_up(database)
    expected = {
        "": ["o1"],
        "tab=to_print": ["o1"],
        "tab=printed": ["o9"],
        "tab=needs_correction": ["o10", "o2"],
        "personalized=no": ["o9"],  # without a tab, the first one with a match opens
    }
    assert {query: listed(admin, query) for query in expected} == expected
    assert "To print 1 Printed 1 Needs correction 2" in text(admin.get("/warehouse"))
    for query in ("tab=to_print", "tab=printed&sku=none", "tab=needs_correction&service=standard"):
        assert "2 parcels need correction. 1 of them must not ship." in text(admin.get(f"/warehouse?{query}"))
    for query in ("tab=needs_correction", "warehouse=south"):
        assert "2 parcels need" not in text(admin.get(f"/warehouse?{query}"))
    assert admin.get("/slips?unprinted=yes&tab=printed").location == "/slips?parcel=o9/1"
    assert re.findall(r"Order (o\d+)", admin.page("/slips?tab=printed").text) == ["o9"]
    assert re.findall(r"Order (o\d+)", admin.page("/slips").text) == ["o2", "o9", "o1"]


def test_every_role_sees_the_badges_and_only_logged_access_shows_the_texts(shop, dashboard, runtime):
    viewer, packer, operator = (signed_in(dashboard, runtime, role) for role in ("look", "warehouse", "operate"))
    pages = ["/warehouse", "/warehouse/parcel/1/o1"]
    for browser, path in [*((viewer, path) for path in pages), (packer, "/order/o1"), (operator, "/order/o1")]:
        page = browser.get(path).text
        assert [word in page for word in ("Options or text<", "Gift message", "Mum", "birthday")] == [1, 1, 0, 0]
    assert shop.store.sql("SELECT what FROM web_openings") == []
    for browser, path in [*((packer, path) for path in pages), (operator, "/order/o1?reveal=1")]:
        page = text(browser.get(path))
        assert "pot Options or text For <b>Mum" in page
        assert ("Gift message Happy birthday" in page, "Oslo" in page) == (True, browser is operator)
    assert shop.store.sql("SELECT who, what FROM web_openings ORDER BY id") == [
        *[("web:warehouse", "personalization of order o1")] * 2,
        ("web:operate", "order o1"),
    ]
    assert preview(viewer, "o1").status_code == 403
    assert "Shipped 1 parcel. You confirmed: charge €44.99." in packer.follow(confirm(packer, preview(packer, "o1")))
    paths = ("/slip/1/o2", "/short/1/o2", "/shipped/1/o2", "/cancel/o2", "/refund/o1")
    assert [packer.get(path).status_code for path in paths] == [200, 200, 200, 403, 403]


def test_a_selection_ships_once_and_without_the_parcels_that_changed(shop, admin):
    assert "Select the parcels" in admin.follow(preview(admin))
    shop.handler.execute(HoldOrder("o9", reason=HoldReason.OTHER), actor="test")
    review = preview(admin, *ORDERS)
    assert "1 of the selected parcels will be skipped." in text(review)
    assert "They are packed. Ship them, and charge €134.97." in text(review)
    assert "Do not give a skipped parcel to the carrier. o9 parcel 1" in text(review)
    shop.handler.execute(CancelOrder("o10"), actor="test")
    shop.handler.execute(CancelOrder("o2", lines={1: 1}), actor="test")
    drive(shop, lambda: shop.closed("o10") and shop.view("o2").order.cancelled, wake_ready_jobs=True)
    drive(shop, lambda: is_picking(shop, "o2") and not shop.view("o2").fulfillments[1].outdated, wake_ready_jobs=True)
    shop.handler.execute(PackParcel("o2", lines={1: 2, 2: 1}), actor="test")

    for summary in ("You confirmed: charge €44.99.", "This form was already submitted"):
        result = text(confirm(admin, review))
        assert f"Shipped 1 parcel. {summary}" in result
        assert "o10 parcel 1 The parcel was cancelled" in result
        assert "o9 parcel 1 The order is on hold" in result
        assert "o2 parcel 1 Its contents, address, label or amount changed since the preview" in result
    assert [shop.view(order_id).fulfillments[1].has_left() for order_id in ORDERS] == [False, False, False, True]


def test_the_totals_name_each_product_that_shares_a_sku(shop, database, admin):
    shop.receive("0")
    biscuits = an_order(replace(CUPS, sku="0", name="Oat biscuits", quantity=2), order_id="biscuits")
    soup = an_order(replace(CUPS, sku="0", name="Tomato soup", quantity=3), order_id="soup")
    for order in (replace(biscuits, service=Service.EXPRESS), soup):
        shop.store.append([order_placed_request(order, shop.store, shop.policy)])
    drive(shop, lambda: is_picking(shop, "biscuits") and is_picking(shop, "soup"), wake_ready_jobs=True)
    catch_up(database)
    assert "5 0 2 x Oat biscuits 3 x Tomato soup" in text(admin.get("/warehouse")).replace(TIMES, "x")
    assert "2 0 Oat biscuits" in text(admin.get("/warehouse?service=express"))
    assert "3 0 Tomato soup" in text(admin.get("/warehouse?service=standard"))
