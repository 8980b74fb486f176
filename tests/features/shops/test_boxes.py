"""A connected shop gets each box of a warehouse service, and can change the rest of the order."""

import pytest

from orderwright.commands import ShipParcel
from tests.kit.shop.box_service import BoxService


@pytest.fixture
def shop(connect_in_memory):
    return connect_in_memory()


@pytest.fixture
def service(shop):
    return BoxService(shop.memory)


def ship(shop, service, *boxes):
    service.ship(*boxes)
    shop.work()
    shop.settle()


def shown_numbers(shop, order):
    return sorted(shipment.tracking for shipment in shop.connector.calls.api.read([order])[order].shipments)


@pytest.mark.parametrize("in_one_report", [True, False])
def test_the_shop_gets_the_boxes_in_the_order_in_which_they_left(shop, service, in_one_report):
    order = shop.order({"CUP": 2, "TEA": 1})
    if in_one_report:
        service.send({"CUP": 1})
    else:
        ship(shop, service, {"CUP": 1})
        assert shop.fake.state(order) == "open"
    ship(shop, service, {"TEA": 1}, {"CUP": 1})
    assert shop.fake.reports(order) == [("T1", {"CUP": 1}), ("T2", {"TEA": 1}), ("T3", {"CUP": 1})]
    assert (shop.fake.state(order), shop.problems(), len(service.requests)) == ("completed", [], 1)
    assert (shop.fake.available("CUP"), shop.emails()) == (18, [])


def test_a_corrected_number_reaches_the_shop_and_does_not_stop_the_rest(shop, service):
    order = shop.order({"CUP": 2})
    ship(shop, service, {"CUP": 1})
    service.boxes[service.requests[0].key].clear()  # a later report would correct the number again
    for emails, tracking in enumerate(["RIGHT", "T1", "RIGHT"], start=2):
        shop.execute(ShipParcel, order, parcel=2, tracking=tracking, carrier="DHL", correct=True)
        shop.settle()
        assert (shown_numbers(shop, order), shop.fake.shipping_emails(order)) == ([tracking], emails)
    assert (shop.problems(), shop.view(order).fulfillments[1].picking, len(service.requests)) == ([], True, 1)


@pytest.mark.parametrize(
    ("boxes", "reports", "own_emails"),
    [
        ([{"CUP": 2}, {"CUP": 2, "TEA": 2}], [("T2", {"SET": 2})], 1),
        ([{"CUP": 3, "TEA": 1}, {"CUP": 1, "TEA": 1}], [("T1", {"SET": 1}), ("T2", {"SET": 1})], 0),
    ],
)
def test_a_bundle_is_reported_with_the_box_that_completes_it(shop, service, boxes, reports, own_emails):
    shop.fake.add_product("SET", price=2000, stock=10)
    shop.memory.define("SET", CUP=2, TEA=1)
    order = shop.order({"SET": 2})
    for box in boxes:
        ship(shop, service, box)
        assert shop.problems() == []
    assert (shop.fake.reports(order), shop.fake.state(order), len(service.requests)) == (reports, "completed", 1)
    assert shop.emails() == ["parcel_shipped"] * own_emails


def test_the_shop_can_remove_a_unit_of_the_rest(shop, service):
    order = shop.order({"CUP": 2, "TEA": 1})
    ship(shop, service, {"CUP": 1})
    shop.fake.refund(order, {"TEA": 1})
    shop.settle()
    assert service.requested() == {"CUP": 1}
    ship(shop, service, {"CUP": 1})
    assert (shop.fake.reports(order), shop.problems()) == ([("T1", {"CUP": 1}), ("T2", {"CUP": 1})], [])


@pytest.mark.parametrize("is_complete", [False, True])
def test_a_part_of_a_bundle_counts_once_if_it_gets_its_first_number_later(shop, service, is_complete):
    shop.fake.add_product("SET", price=2000, stock=10)
    shop.memory.define("SET", CUP=2)
    order = shop.order({"SET": 1})
    service.send({"CUP": 1}, tracking="", carrier="")
    ship(shop, service, *[{"CUP": 1}] * is_complete)
    shop.execute(ShipParcel, order, parcel=2, tracking="LATE", carrier="DHL", correct=True)
    shop.settle()
    if not is_complete:
        assert (shop.fake.reports(order), shop.fake.state(order)) == ([], "open")
        ship(shop, service, {"CUP": 1})
    assert (shop.fake.reports(order), shop.problems()) == ([("T2", {"SET": 1})], [])


def test_a_cancellation_in_the_shop_waits_for_staff_while_a_box_is_unexplained(shop, service):
    order = shop.order({"CUP": 2})
    ship(shop, service, {"MUG": 2})
    shop.fake.cancel(order)
    shop.settle()
    assert shop.view(order).order.cancelled == ()
    assert shop.view(order).order.holds
    assert any("may have left" in item.problem for item in shop.items(order))


def test_an_edit_in_the_shop_removes_no_goods_while_a_box_is_unexplained(shop, service):
    order = shop.order({"CUP": 2})
    ship(shop, service, {"MUG": 2})
    shop.fake.set_quantity(order, "TEA", 1)
    shop.fake.set_quantity(order, "CUP", 0)
    shop.settle()
    assert (shop.view(order).order.edits, shop.view(order).order.cancelled) == ((), ())
    assert shop.view(order).order.holds
