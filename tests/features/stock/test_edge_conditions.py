"""The date for a new order, and the dates at the limits of what can be promised."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright.domain.process.stock.promise_dates import Arrival, PromiseRules, Queued, Supply, next_available
from tests.kit.orders import NOON
from tests.kit.shop.shop import Shop


def supply(*arrivals, unallocated=0, **queued):
    days = [Arrival(NOON.date() + timedelta(days=day), units) for day, units in arrivals]
    return Supply(unallocated=unallocated, queued=Queued(**queued), arrivals=days)


@pytest.mark.parametrize(
    ("needed", "supplies", "day"),
    [
        ({"cup": 1}, {"cup": {"north": supply((3, 1), (5, 1))}}, 3),
        ({"cup": 1}, {"cup": {"north": supply((0, 1))}}, 0),
        ({"cup": 1}, {"cup": {"north": supply((-1, 1))}}, None),
        ({"cup": 1}, {"cup": {"north": supply((29, 1))}}, 29),
        ({"cup": 1}, {"cup": {"north": supply((30, 1))}}, None),
        ({"cup": 1}, {"cup": {"north": supply((3, 1), unallocated=1)}}, None),
        ({"cup": 1}, {"cup": {"north": supply((3, 1), (5, 1), flexible=1)}}, 5),
        ({"cup": 1}, {"cup": {"north": supply(flexible=1), "south": supply((3, 1), (5, 1))}}, 5),
        ({"cup": 1}, {"cup": {"north": supply(local=1), "south": supply((3, 1), (5, 1))}}, 3),
        ({"cup": 1}, {"cup": {"north": supply((3, 1), flexible=1), "south": supply((4, 1))}}, 4),
        ({"cup": 1}, {"cup": {"untracked": supply((3, 1))}}, None),
        ({"cup": 2}, {"cup": {"north": supply((3, 1), (7, 1)), "south": supply((4, 1))}}, 7),
        ({"cup": 1, "pot": 1}, {"cup": {"north": supply((3, 1))}, "pot": {"south": supply((4, 1))}}, None),
        ({"cup": 1, "pot": 1}, {"cup": {"north": supply((3, 1))}, "pot": {"north": supply((4, 1))}}, 4),
    ],
)
def test_a_new_order_gets_the_first_delivery_that_the_waiting_orders_leave(needed, supplies, day):
    found = next_available(needed, supplies, PromiseRules(warehouses=("north", "south")), NOON)
    assert (found and (found - NOON.date()).days) == day


@pytest.mark.parametrize(("day", "is_in_time"), [(29, True), (30, False)])
def test_a_delivery_on_the_day_on_which_the_backorder_expires_is_too_late(day, is_in_time):
    with closing(Shop.with_promises()) as shop:
        shop.buy("o1", cup=1)
        shop.expect("po", day, cup=1)
        [promise] = shop.promises("o1")
        expected = ({1: shop.day(day)}, shop.day(day), None) if is_in_time else ({}, None, shop.day(day))
        assert (promise.lines, promise.expected_on, promise.too_late) == expected


def test_units_that_are_about_to_be_allocated_have_no_date():
    with closing(Shop.with_promises()) as shop:
        shop.buy("o1", cup=1, pot=1)
        shop.expect("po", 3, pot=1)
        shop.receive("cup", 1)
        [promise] = shop.promises("o1")
        assert (promise.lines, promise.expected_on) == ({2: shop.day(3)}, shop.day(3))
