"""Bundles on the dashboard's pages, forms and packing slips."""

import pytest
from msgspec.structs import replace

from orderwright.domain.bundles import Component, expand_lines
from orderwright.domain.process import Policy
from orderwright.domain.values import OrderLine, by_line
from tests.kit.orders import an_order
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive, order_placed_request
from tests.kit.web.browser import Browser, ParsedPage

RECIPE = (Component(sku="pot", quantity=1, name="Teapot"), Component(sku="cup", quantity=2))


@pytest.fixture
def staff(shop, database, make_dashboard):
    """A client for a manual warehouse that has to ship three sets."""
    shop.policy = Policy(sender="person")
    shop.receive("cup")
    shop.receive("pot")
    ordered = OrderLine(number=1, sku="set", quantity=3, amount=9000, name="Tea set")
    lines, bundles = expand_lines([ordered], {"set": RECIPE}, 2)
    shop.store.append([order_placed_request(replace(an_order(*lines), bundles=bundles), shop.store, shop.policy)])
    shop.worker()
    drive(shop, lambda: any(p.picking for p in shop.view("o1").fulfillments.values()), wake_ready_jobs=True)
    catch_up(database)
    dashboard = make_dashboard(warehouse_service="manual")
    return Browser(dashboard).open_startup_link(dashboard)


def text(response):
    return " ".join(ParsedPage(response.text).text.replace("\N{MULTIPLICATION SIGN}", "x").split())


def form(staff, page, action):
    return text(staff.get(next(link for link in staff.page(page).links if action in link)))


def test_the_order_and_its_packing_slip_list_the_components_under_the_bundle(staff):
    assert "1. Tea set set bundle 2. 3 x Teapot pot 3. 6 x cup" in text(staff.get("/order/o1"))
    assert "3 x set Tea set, consisting of: 3 pot Teapot 6 cup" in text(staff.get("/slip/1/o1"))
    assert "3 x set Tea set bundle 3 x pot Teapot 6 x cup" in text(staff.get("/warehouse"))
    assert "/order/o1" in staff.page("/orders?sku=set").links


def test_forms_offer_single_components_only_where_they_are_allowed(shop, staff):
    assert "pot" not in form(staff, "/order/o1", "/cancel/") + form(staff, "/warehouse/parcel/1/o1", "/shipped/")
    assert "of 6 cup" in form(staff, "/warehouse", "/short/")

    review = staff.review("/warehouse", "/shipped/", **{"line-1": "2"})
    assert "2 x Tea set (set)" in text(review)
    staff.follow(staff.confirm(review))
    assert by_line(shop.view("o1").fulfillments[1].units) == {2: 2, 3: 4}
    assert "of 2 Tea set set of 2 Teapot pot (single part of set)" in form(staff, "/order/o1", "/create-return/")
    staff.follow(staff.submit("/order/o1", "/create-return/", **{"line-1": "1"}))
    staff.follow(staff.submit("/order/o1", "/receive-return/"))
    assert "1 x Tea set set · 1 restocked" in text(staff.get("/order/o1"))
