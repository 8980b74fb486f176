"""A count after a restore already lacks the units of a lost shipment, which are deducted when it is recorded."""

from datetime import timedelta

import pytest

from orderwright import commands as c
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.process import Policy


def count(shop, quantity):
    shop.do(c.CountStock("north", "cup", quantity, packed_included=True, confirm=True))


def ship_after_backup(shop):
    """An order for 3 cups waits, because there is only one. After the backup, a count finds 5, and the order ships."""
    count(shop, 1)
    shop.submit(policy=ShippingPolicy.COMPLETE)
    backup = shop.back_up()
    count(shop, 5)
    shop.ship()
    assert shop.stock("cup").on_hand == 2
    return backup


@pytest.mark.parametrize("sender", ["carrier", "person"])
def test_recording_a_lost_shipment_after_a_count_asks_for_another_count(open_shop, restore, sender):
    shop = open_shop(Policy(sender=sender))
    restore(shop, ship_after_backup(shop))
    shop.clock.advance(timedelta(hours=2))
    shop.work()
    count(shop, 3)  # one more has turned up
    shop.release()
    assert (shop.view("o1").fulfillments[1].handed_over, shop.stock_checks()) == (True, [("north", "cup")])


def test_a_count_before_the_recovery_must_be_repeated(open_shop):
    shop = open_shop()
    shop.restore(ship_after_backup(shop))
    shop.handler.execute(c.CountStock("north", "cup", 5), actor="staff")
    assert shop.recover()["o1"][0] == "recorded"
    assert shop.stock_checks() == [("north", "cup")]


def test_the_stock_is_right_if_staff_add_the_units_and_count_after_the_release(open_shop, restore):
    shop = open_shop()
    restore(shop, ship_after_backup(shop))
    shop.clock.advance(timedelta(hours=2))
    shop.work()
    shop.do(c.AdjustStock("north", "cup", 2, reason="shipped after the backup"))
    shop.release()
    assert shop.stock_checks() == []
    count(shop, 2)
    assert (shop.stock("cup").on_hand, shop.stock("cup").allocated, shop.items()) == (2, 0, [])


@pytest.mark.parametrize(("is_counted", "expected"), [(True, [("north", "cup")]), (False, [])])
def test_reporting_a_lost_shipment_after_a_count_asks_for_another_count(open_shop, restore, is_counted, expected):
    shop = open_shop(Policy(sender="person"))
    shop.submit()
    backup = shop.back_up()
    report = c.ShipParcel("o1", parcel=1, lines={1: 2})
    shop.do(report)
    restore(shop, backup)
    shop.clock.advance(timedelta(hours=2))
    shop.work()
    assert not shop.view("o1").fulfillments[1].handed_over
    if is_counted:
        count(shop, 28)
    shop.do(report)
    assert shop.stock_checks() == expected
