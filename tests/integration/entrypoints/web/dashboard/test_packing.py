"""Scan to pack without JavaScript, and the role of warehouse staff."""

import dataclasses
import json
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from orderwright import commands as c
from orderwright.application.back_office.shipping.barcodes import barcode_number
from orderwright.application.back_office.shipping.packing import PackParcel
from orderwright.application.pipeline.submission import parse_order, to_placed
from orderwright.domain.bundles import Component, expand_lines
from orderwright.domain.process import Policy
from orderwright.domain.process.core.warehouse_selection import Warehouse, WarehouseSetup
from orderwright.domain.variations import Variation
from orderwright.entrypoints.cli.registry import app
from orderwright.entrypoints.web.dashboard.confirmation import TIMES
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.routes import ROUTES
from tests.kit.orders import order_document
from tests.kit.shop.pipeline import drive, order_placed_request
from tests.kit.web.browser import Browser, ParsedPage
from tests.kit.web.users import PASSWORD, add_users, users

PRODUCTS = {
    "cup": {"barcode": "036000291452"},
    "pot": {"barcode": "4006381333931"},
    "lid": {"barcode": "4006381333931"},
}
ADDRESS = {
    "name": "Test Customer",
    "street": "1 Test Street",
    "city": "Leeds",
    "country": "GB",
    "postal_code": "LS1 1AA",
}
CUPS = [{"sku": "cup", "quantity": 2, "amount": 2000}]


class Packer:
    """A user with the warehouse role on the Pack page."""

    def __init__(self, shop, dashboard):
        self.shop, self.browser = shop, Browser(dashboard)
        self.browser.sign_in("warehouse", PASSWORD)
        self.response = self.browser.get("/pack")

    def submit(self, order_id="o1", lines=CUPS, **fields):
        """Put an order on the pick list, and return the barcode of its slip."""
        order = order_document(order_id, *lines, shipping=0, ship_to=ADDRESS, token="tok_visa")
        recipes = {"set": (Component(sku="pot", quantity=1), Component(sku="cup", quantity=2))}
        placed = to_placed(parse_order(json.dumps(order | fields).encode()), datetime.now(UTC))
        variations = {sku: Variation(parent_sku="cup", name="", options=sku) for sku in ("red", "blue")}
        lines, bundles = expand_lines(placed.lines, recipes, len(lines) + 1, variations)
        placed = replace(placed, lines=lines, bundles=bundles)
        self.shop.store.append([order_placed_request(placed, self.shop.store, self.shop.policy)])
        self.wait_for("PickAccepted", order_id=order_id)
        events = self.shop.store.read_orders([order_id])
        return barcode_number(next(row for row in events if type(row.event).__name__ == "FulfillmentCreated"))

    def wait_for(self, event, count=1, order_id="o1"):
        drive(self.shop, lambda: self.shop.event_types(order_id).count(event) >= count, wake_ready_jobs=True)

    def change(self, command):
        dataclasses.replace(self.shop.handler, key_store=self.shop.world.key_store).execute(command, actor="office")

    def post(self, **fields):
        self.response = self.browser.confirm(self.response, **fields)
        return " ".join(ParsedPage(self.response.text).text.split())

    def scan(self, *codes):
        return [self.post(code=code) for code in codes][-1]


@pytest.fixture
def packer(shop, database, make_dashboard, monkeypatch):
    monkeypatch.setattr("orderwright.application.support.diagnostics.logs.configure", lambda **_: None)
    shop.policy = Policy(sender="person", warehouse_setups={"south": WarehouseSetup(sender="person", buys_label=True)})
    shop.receive("cup", 200)
    shop.receive("pot", 5)
    shop.receive("jug", 5, "south")
    shop.worker(warehouses=(Warehouse(id="north"), Warehouse(id="south")))
    add_users(database, Role.WAREHOUSE)
    return Packer(shop, make_dashboard(products=PRODUCTS))


def test_each_code_is_counted_or_refused(packer, shop):
    lines = [
        {"sku": "cup", "quantity": 1, "amount": 500, "text": "For <Grandpa>"},
        {"sku": "cup", "quantity": 120, "amount": 500},
        {"sku": "set", "quantity": 1, "amount": 500},
    ]
    slip, other = packer.submit(lines=lines, gift_message="Happy birthday"), packer.submit("o2")
    assert "Refused: cup is not a packing slip" in packer.scan("cup")
    page = packer.scan(slip)
    assert all(text in page for text in ("Options or text For <Grandpa>", "Gift message Happy birthday", "part of set"))
    assert "Test Street" not in page
    for code, expected in (
        ("0036000291452", f"Scanned 1 {TIMES} cup"),
        ("jug", "Refused: wrong item"),
        ("CUP", "Refused: CUP differs from cup in upper and lower case"),
        ("2*Cup", "Refused: Cup differs from cup in upper and lower case"),
        ("o1", "Refused: o1 is the order number"),
        ("2*", "Refused: 2* is only a quantity"),
        ("set", "Refused: set is a bundle"),
        ("4006381333931", "could be lid or pot"),
        (other, "finish this parcel first"),
        ("123*cup", "Refused: too many; the parcel needs 122 more of cup"),
        ("122*036000291452", "120 of 120"),
        ("cup", "needs no more of cup"),
    ):
        assert expected in packer.scan(code), code
    assert "Not shipped: the parcel is not packed" in packer.post(action="ship")
    before = packer.response
    for _ in range(2):  # the browser repeats a request whose response was lost
        packer.response = before
        assert "Packed." in packer.scan("pot")
        assert packer.response.status_code == 200
    assert "Refused: too many" in packer.scan("pot")
    assert "was put aside, and has not shipped" in packer.scan(other)
    assert (shop.event_types("o1").count("ParcelPacked"), "HandedOver" in shop.event_types("o1")) == (1, False)
    packer.scan(slip)
    assert "Parcel 1 of order o1 has shipped" in packer.post(action="ship")
    assert "Do not pack or ship: the parcel has already shipped" in packer.scan(slip)


def test_a_second_packer_is_stopped(packer):
    packer.scan(packer.submit(), "cup")
    packer.change(PackParcel("o1", lines={1: 2}))
    assert "someone else has packed this parcel" in packer.scan("cup")


def test_changes_that_arrive_while_packing_stop_the_packer(packer, shop):
    slip = packer.submit()
    packer.scan(slip, "cup")
    packer.change(c.HoldOrder("o1"))
    assert "Refused: the order is on hold" in packer.scan("cup")
    packer.change(c.ReleaseOrder("o1"))
    packer.change(c.EditOrder("o1", add=[c.NewLine(sku="pot", quantity=1, amount=0)]))
    packer.wait_for("PickAccepted", 2)
    assert "contents have changed" in (page := packer.scan("cup"))
    assert "0 of 2" in page
    assert "Packed." in packer.scan("2*cup", "pot")

    packer.change(c.ChangeAddress("o1", address=c.Address(**ADDRESS | {"street": "2 Test Street"})))
    packer.wait_for("PickAccepted", 3)
    assert "Not shipped: the parcel's label, address or contents have changed" in packer.post(action="ship")
    packer.change(c.CancelOrder("o1"))
    assert "Not shipped: the order is being cancelled" in packer.post(action="ship")
    packer.wait_for("StoodDown")
    assert "Unpack it and put the units back" in packer.scan(slip)
    assert "is recorded as unpacked" in packer.post(action="unpack")
    assert (shop.view("o1").fulfillments[1].packed, shop.view("o1").fulfillments[1].has_left()) == ((), False)


def test_the_review_of_a_cancellation_names_the_packed_parcel_and_the_cli_unpacks_it(packer, shop, database):
    packer.scan(packer.submit(), "2*cup")
    assert "requires the operate role" in packer.browser.get("/cancel/o1").text
    assert users(database, "role", "warehouse", "operate").exit_code == 0
    assert "Parcel 1 is already packed" in packer.browser.review("/order/o1", "/cancel/o1").text
    environment = {"DATABASE_URL": database, "ORDERWRIGHT_BROKER_URL": "memory://"}
    assert CliRunner().invoke(app, ["parcels", "unpack", "o1"], env=environment).exit_code == 0
    assert shop.view("o1").fulfillments[1].packed == ()


def test_a_pickup_becomes_ready_and_a_warehouse_enters_its_own_tracking_number(packer, shop):
    assert "Ready for pickup" in packer.scan(packer.submit(service="pick-up"), "2*cup")
    assert "is ready for pickup" in packer.post(action="ship")
    assert shop.event_types("o1").count("ReadyForPickup") == 1

    slip = packer.submit("o2", [{"sku": "jug", "quantity": 1, "amount": 500}])
    assert "its warehouse buys the label" in packer.scan(slip, "jug")
    assert "is the barcode of a packing slip" in packer.post(action="ship", tracking=slip)
    assert "has shipped" in packer.post(action="ship", tracking="1Z999", carrier="UPS")
    assert (shop.view("o2").fulfillments[1].tracking, shop.view("o2").fulfillments[1].carrier) == ("1Z999", "UPS")


def test_the_routes_that_warehouse_staff_can_use():
    names = {role: {route.name for route in ROUTES if route.required_role is role} for role in Role}
    assert names[Role.LOOK] == {
        *("attention", "orders", "export", "search", "order", "warehouse", "parcel_page", "returns", "steps"),
        *("dead_letters", "dead_letters_filter", "dead_letter", "pipeline", "stock", "incoming", "reports", "settings"),
        *("today", "search_help", "products", "open_in_shop", "sku", "stock_history_export"),
    }
    actions = ("shipped", "ready", "collected", "short", "receive", "adjust", "count", "transfer")
    actions += ("expect", "change_incoming", "cancel_incoming", "receive_return", "tracking_file", "move_parcel")
    assert names[Role.WAREHOUSE] == {
        *("pack", "pack_scan", "pack_parcel", "pack_label", "preview_shipping", "pulled", "ship_parcels"),
        *("slips", "slip", "labels", "label", "forms", "addresses"),
        *(name + suffix for name in actions for suffix in ("", "_form")),
    }


def test_warehouse_staff_cannot_reveal_personal_data(packer):
    packer.submit()
    assert "Test Street" not in packer.browser.page("/order/o1?events=all").text
    assert "requires the operate role" in packer.browser.page("/order/o1?reveal=1", 409).text


def test_the_sku_of_a_variation_counts_only_for_its_own_line(packer):
    slip = packer.submit(lines=[{"sku": sku, "quantity": 1, "amount": 1000} for sku in ("red", "blue")])
    before = packer.shop.event_types("o1")
    for code in (slip, "blue", "blue"):
        packer.scan(code)
    assert packer.shop.event_types("o1") == before
    packer.scan("red")
    assert packer.shop.event_types("o1") != before
