"""Store pickup, from submission without an address to collection."""

import json

import pytest

from orderwright import commands
from orderwright.application.pipeline.commands.result import Status
from orderwright.application.pipeline.submission import Refusal, parse_order
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused
from tests.kit.postgres.projections import catch_up
from tests.kit.shop.pipeline import drive
from tests.kit.shop.store_pickup import ORDER, submit
from tests.kit.web.browser import Browser


def execute(shop, command):
    return shop.handler.execute(command("o1"), actor="staff")


def emails(shop):
    return [request.template for request, _ in shop.world.requests(outside.NotifyCustomer)]


@pytest.mark.parametrize(("settings", "text"), [({}, "receives an email"), ({"mail_service": "none"}, "so tell them")])
def test_the_ready_form_says_who_tells_the_customer(shop, make_dashboard, settings, text):
    submit(shop)
    dashboard = make_dashboard(**settings)
    assert text in Browser(dashboard).open_startup_link(dashboard).page("/ready/1/o1").text


def test_a_pickup_order_gets_no_label_and_is_charged_when_collected(shop, database, make_dashboard):
    submit(shop)
    catch_up(database)
    dashboard = make_dashboard()
    staff = Browser(dashboard).open_startup_link(dashboard)
    assert "is ready for pickup" in staff.follow(staff.submit("/warehouse", "/ready/1/o1"))
    drive(shop, lambda: "StepSucceeded" in shop.event_types("o1"), wake_ready_jobs=True)
    catch_up(database)
    assert "Waiting for the customer to collect parcel 1" in staff.page("/order/o1").text
    assert "Collect by" in staff.page("/warehouse").text
    assert shop.world.captures() == {}

    assert "was collected" in staff.follow(staff.submit("/warehouse", "/collected/1/o1"))
    drive(shop, lambda: shop.closed("o1") and shop.is_idle(), wake_ready_jobs=True)
    assert shop.world.captures() == {"o1+1": 1}
    assert shop.stock().on_hand == 3
    assert emails(shop) == ["ready_for_pickup"]
    assert not shop.world.requests(outside.BuyLabel | outside.HandOverParcel | outside.TrackParcel)
    assert execute(shop, commands.MarkCollected).status is Status.NO_CHANGE


def test_a_held_order_cannot_be_collected_until_it_is_released(shop):
    submit(shop)
    execute(shop, commands.HoldOrder)
    with pytest.raises(CommandRefused, match="must not be given to the customer"):
        execute(shop, commands.MarkCollected)
    drive(shop, lambda: "PickWithdrawn" in shop.event_types("o1"), wake_ready_jobs=True)
    execute(shop, commands.ReleaseOrder)
    drive(shop, lambda: shop.view("o1").fulfillments[1].picking, wake_ready_jobs=True)
    assert execute(shop, commands.MarkCollected).status is Status.APPLIED


def test_cancelling_an_uncollected_order_releases_its_payment_and_stock(shop):
    submit(shop)
    execute(shop, commands.MarkReadyForPickup)
    execute(shop, commands.CancelOrder)
    drive(shop, lambda: shop.closed("o1") and shop.is_idle(), wake_ready_jobs=True)
    assert "Voided" in shop.event_types("o1")
    assert (shop.stock().on_hand, shop.stock().allocated) == (5, 0)
    assert emails(shop) == ["order_cancelled"]


def test_units_are_backordered_at_the_chosen_store_even_if_another_warehouse_has_them(shop):
    submit(shop, until="FulfillmentPlanned", pickup_at="store")
    assert [backorder.warehouse for backorder in shop.view("o1").order.backorders] == ["store"]


def test_an_order_for_an_unknown_store_is_held(shop):
    submit(shop, until="HoldPlaced", pickup_at="elsewhere")
    assert not shop.view("o1").fulfillments


def test_a_store_without_the_pickup_service_is_rejected():
    with pytest.raises(Refusal, match="pickup_at"):
        parse_order(json.dumps(ORDER | {"service": "express", "pickup_at": "store"}).encode())


@pytest.mark.parametrize("address", [{}, {"ship_to": {"name": "A", "street": "B 1", "city": "C", "country": "DE"}}])
def test_a_pickup_order_is_to_prepare_and_not_to_ship(shop, database, admin, address):
    submit(shop, **address)
    catch_up(database)
    for path in ("/orders", "/order/o1"):
        assert ">to prepare<" in admin.get(path).text
