"""Test that every page and slip of a parcel says what to collect."""

import json

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from orderwright.application.back_office.shipping.commands import MarkReadyForPickup, ShipParcel
from orderwright.domain.order.events import Service, SettledElsewhere
from orderwright.domain.process import Policy
from orderwright.entrypoints.cli.registry import app
from tests.kit.orders import an_order
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive, order_placed_request

REVIEW = {"id": "0" * 32, "confirmed": ""}
COLLECT = "Collect €44.99."


@pytest.fixture
def dashboard(shop, database, make_dashboard):
    """Three parcels of EUR 44.99: `sent` and `pickup` are cash on delivery, and `transfer` awaits its payment."""
    shop.policy = Policy(sender="person")
    shop.receive("cup")
    shop.receive("pot")
    unpaid = {"payment_token": "", "settled": (SettledElsewhere(by="Shop (unpaid at import)", amount=4499),)}
    orders = [
        replace(an_order(order_id="sent"), **unpaid, cash_on_delivery=4499),
        replace(an_order(order_id="pickup"), **unpaid, cash_on_delivery=4499, service=Service.PICK_UP),
        replace(an_order(order_id="transfer"), **unpaid),
    ]
    for order in orders:
        shop.store.append([order_placed_request(order, shop.store, shop.policy)])
    shop.worker()

    def are_listed():
        return all(any(p.picking for p in shop.view(order.order_id).fulfillments.values()) for order in orders)

    drive(shop, are_listed, wake_ready_jobs=True)
    shop.handler.execute(MarkReadyForPickup("pickup"), actor="test")
    catch_up(database)
    return make_dashboard(warehouse_service="manual")


def test_every_page_of_a_parcel_says_what_to_collect(admin, database):
    assert admin.get("/warehouse").text.count(COLLECT) == 2
    for path in ("/warehouse/parcel/1/sent", "/pack/1/sent", "/shipped/1/sent", "/ready/1/pickup"):
        assert COLLECT in admin.get(path).text, path
    assert COLLECT in admin.get("/collected/1/pickup").text
    assert COLLECT in admin.post("/collected/1/pickup", REVIEW).text
    assert COLLECT in admin.post("/shipped/1/sent", REVIEW).text
    assert "Collect €14.99." in admin.post("/shipped/1/sent", REVIEW | {"line-1": "3"}).text
    assert COLLECT in admin.post("/ship-parcels/preview", {"parcel": "sent/1"}).text
    assert "Collect EUR 44.99." in admin.get("/slip/1/sent").text

    assert "Imported unpaid, but not as cash on delivery" in admin.get("/pack/1/transfer").text
    slip = admin.get("/slip/1/transfer").text
    assert ("Collect" in slip, "unpaid" in slip) == (False, False)

    def run(*options):
        return CliRunner().invoke(app, ["parcels", "list", *options], env={"DATABASE_URL": database}).stdout

    assert run().count("Collect EUR 44.99") == 1
    assert [row["payment"] for row in json.loads(run("--json"))] == [
        {"kind": "collect", "amount": {"amount": 4499, "currency": "EUR"}, "reason": ""},
        {"kind": "unpaid", "amount": None, "reason": ""},
    ]


def test_the_commands_that_hand_over_a_parcel_say_what_to_collect(dashboard, database):
    def run(line):
        return CliRunner().invoke(app, ["parcels", *line.split()], env={"DATABASE_URL": database}).stderr

    assert "sent parcel 1: Collect EUR 44.99" in run("shipped sent transfer --dry-run")
    assert "pickup parcel 1: Collect EUR 44.99" in run("collected pickup")
    assert "sent parcel 1: Collect EUR 14.99" in run("shipped sent --line 1:3")


def test_staff_are_warned_that_a_bought_label_collects_nothing(admin, database):
    def run(line):
        return CliRunner().invoke(app, ["parcels", *line.split()], env={"DATABASE_URL": database}).output

    warning = "bought the label without cash on delivery"
    for path in ("/warehouse", "/warehouse/parcel/1/sent", "/pack/1/sent", "/shipped/1/sent"):
        assert admin.get(path).text.count(warning) == 1, path
    assert warning in admin.post("/shipped/1/sent", REVIEW).text
    assert warning in admin.post("/ship-parcels/preview", {"parcel": "sent/1"}).text
    for line in ("list", "shipped sent --dry-run", "shipped sent transfer --dry-run"):
        assert warning in run(line), line

    for text in (
        admin.get("/slip/1/sent").text,
        admin.get("/collected/1/pickup").text,
        admin.post("/shipped/1/sent", REVIEW | {"tracking": "1Z999", "carrier": "UPS"}).text,
        run("shipped sent --tracking 1Z999 --carrier UPS"),
    ):
        assert "44.99" in text
        assert warning not in text


def test_the_review_of_a_refused_parcels_refund_names_no_amount_to_pay(shop, admin):
    shop.handler.execute(ShipParcel("sent"), actor="test")
    drive(shop, lambda: shop.view("sent").payment.captured, wake_ready_jobs=True)
    review = admin.review("/resolve-parcel/1/sent", "/resolve-parcel/", problem="returned", resolution="refund")
    assert "the refund covers only what was paid in advance" in review.text
    assert review.text.count("44.99") == review.text.count("from €44.99 to €0.00") == 1  # the cash is no longer due
