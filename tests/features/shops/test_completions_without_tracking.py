"""Test imported orders that the shop completes without a tracking number."""

from datetime import datetime

import pytest

from orderwright.application.connectors.shops.departed_goods import ConfirmGoodsLeft
from tests.kit.servers.woocommerce import RECORDINGS
from tests.kit.shop.connected import STAFF

only_woocommerce = pytest.mark.parametrize("platform", ["woocommerce"])


def is_asked(shop, order):
    return any(item.action.startswith("Have the goods left?") for item in shop.items(order))


def replay(shop, order, name):
    """Give the order the recorded status, payment method and times, counted from its checkout."""
    reply = RECORDINGS[name]
    found = shop.fake.orders[int(order)]
    shop.advance(120)
    if found["status"] != reply["status"]:
        shop.fake.set_status(order, reply["status"])
    offset = datetime.fromisoformat(found["date_created_gmt"]) - datetime.fromisoformat(reply["date_created_gmt"])
    for key in ("date_paid_gmt", "date_completed_gmt"):
        found[key] = reply[key] and (datetime.fromisoformat(reply[key]) + offset).isoformat()
    found.update({key: reply[key] for key in ("payment_method", "created_via")})
    shop.settle()


@only_woocommerce
def test_the_recorded_order_is_questioned_until_staff_set_it_back(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    order = shop.fake.checkout({"CUP": 1})
    replay(shop, order, "order-paid")
    replay(shop, order, "order-completed")
    assert (is_asked(shop, order), shop.shipped(order)) == (True, {})
    replay(shop, order, "order-set-back")
    assert (shop.problems(), shop.view(order).order.holds, shop.fake.state(order)) == ([], {}, "open")


@only_woocommerce
def test_the_recorded_pickup_that_is_paid_by_transfer_asks_nothing(connect_in_memory):
    shop = connect_in_memory(settings=STAFF, follow_stock=True)
    order = shop.fake.checkout({"CUP": 1}, paid=False, method="bacs")
    shop.fake.choose_pickup(order)
    shop.sync()
    replay(shop, order, "order-bank-pickup-completed")
    assert (shop.problems(), shop.shipped(order)) == ([], {"CUP": 1})


def test_undoing_the_completion_of_an_unprepared_delivery_returns_it_to_the_pick_list(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    order = shop.order({"CUP": 2})
    shop.advance(3600)
    shop.fake.ship(order)
    shop.settle()
    assert (is_asked(shop, order), shop.shipped(order)) == (True, {})

    shop.advance(60)
    shop.fake.undo_completion(order)
    shop.settle()
    assert (shop.problems(), shop.view(order).order.holds, shop.fake.state(order)) == ([], {}, "open")
    shop.ship(order, tracking="DHL1")
    shop.settle()
    assert (shop.problems(), shop.fake.reports(order)) == ([], [("DHL1", {"CUP": 2})])


@only_woocommerce
def test_the_connector_does_not_complete_a_shipped_order_that_staff_set_back(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    order = shop.order()
    shop.fake.ship(order)
    shop.settle()
    shop.execute(ConfirmGoodsLeft, order)
    shop.fake.undo_completion(order)
    shop.settle()
    assert shop.fake.state(order) == "open"
    assert shop.problems() == ["The order was reopened in the shop after everything had shipped"]


def test_the_shop_gets_the_number_of_a_parcel_that_ships_after_the_answer_no(connect_in_memory):
    shop = connect_in_memory(settings=STAFF)
    order = shop.order()
    shop.fake.ship(order)
    shop.settle()
    shop.follow_advice(order)
    shop.ship(order, tracking="DHL1")
    shop.settle()
    assert (shop.problems(), shop.fake.tracking_numbers(order)) == ([], ["DHL1"])
