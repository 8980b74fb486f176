"""Counts set the stock on hand as of their time."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from threading import Barrier

import pytest

from orderwright import commands as c
from orderwright.application.back_office.stock.count_batches import CountRun
from orderwright.application.pipeline.ports.store import AppendRequest, Meta
from orderwright.domain.errors import CommandRefused
from orderwright.domain.stock import AllocationReleased, StockReceived
from tests.kit.shop.shop import Shop


@pytest.fixture
def stocked():
    with closing(Shop()) as shop:
        shop.receive("cup", 15)
        shop.receive("pot", 15)
        shop.work()
        yield shop


def count(shop, quantity, **options):
    return shop.do(c.CountStock("north", "cup", quantity, **options))


def now(shop):
    at = shop.store.now()
    shop.store.clock.advance(timedelta(seconds=1))
    return at


def test_movements_since_the_count_are_kept(stocked):
    at = now(stocked)
    stocked.submit()
    stocked.ship()
    stocked.receive("cup", 10)
    result = count(stocked, 13, at=at)
    assert result.effect.stock == (c.StockChange("north", "cup", -2),)
    assert result.notice == "the stock on hand changes from 22 to 20 (since the count: -3 shipped, +10 received)"
    assert count(stocked, 13, at=at).status == "no_change"
    assert count(stocked, 14, at=at, confirm=True).effect.stock == (c.StockChange("north", "cup", 1),)


def test_an_older_count_does_not_undo_a_newer_one_that_changed_nothing(stocked):
    at = now(stocked)
    assert count(stocked, 15).effect.stock == ()
    with pytest.raises(CommandRefused, match="a later count"):
        count(stocked, 13, at=at)


@pytest.mark.parametrize(("packed_included", "counted"), [(True, 14), (False, 11)])
def test_packed_parcels_count_once_and_raise_no_check(stocked, packed_included, counted):
    stocked.submit()
    stocked.do(c.PackParcel("o1", lines={1: 3, 2: 1}))
    with pytest.raises(CommandRefused, match="3 x cup were in packed parcels"):
        count(stocked, counted)
    count(stocked, counted, packed_included=packed_included, confirm=packed_included)
    assert (stocked.stock().on_hand, stocked.items()) == (14, [])


@pytest.mark.parametrize("lines", [None, {1: 1}])
def test_cancelled_units_count_as_packed_until_they_are_unpacked(stocked, lines):
    stocked.submit()
    stocked.do(c.PackParcel("o1", lines={1: 3, 2: 1}))
    stocked.do(c.CancelOrder("o1", lines=lines))
    at = now(stocked)
    stocked.do(c.UnpackParcel("o1", parcel=1))
    assert count(stocked, 12, at=at, packed_included=False).effect.stock == ()
    assert count(stocked, 15, packed_included=False).effect.stock == ()


def test_postgresql_reads_only_the_bookings_among_the_stock_events(shop):
    cups, pots, at = "stock-north+cup", "stock-north+pot", shop.store.now()
    receipt = StockReceived(quantity=1, delivery="d", at=at)
    events = [(cups, receipt), (pots, receipt), (cups, AllocationReleased(fulfillment_id="o1+1", quantity=0))]
    events.append((cups, receipt))
    shop.store.append([AppendRequest(lock=cups, expected={cups: 0, pots: 0}, events=events, meta=Meta(command_id="r"))])
    assert shop.store.stock.bookings({cups: 1, pots: 0}) == [(pots, 1, receipt), (cups, 3, receipt)]


def test_postgresql_finds_the_parcels_that_released_units(shop):
    stream, start = "stock-north+cup", shop.store.now() - timedelta(minutes=1)
    events = [(stream, AllocationReleased(fulfillment_id="o1+1", quantity=0))]
    shop.store.append([AppendRequest(lock=stream, expected={stream: 0}, events=events, meta=Meta(command_id="r"))])
    assert shop.store.stock.released_parcels({stream: start, "stock-north+pot": start}) == {stream: ["o1+1"]}
    assert shop.store.stock.released_parcels({stream: start + timedelta(hours=1)}) == {}


@pytest.mark.parametrize(("packed_included", "checks"), [(True, 0), (False, 1), (None, 1)])
def test_a_count_that_may_have_missed_an_unrecorded_parcel_asks_for_a_check(stocked, packed_included, checks):
    stocked.submit()
    count(stocked, 12, packed_included=packed_included, confirm=True)
    assert len(stocked.items()) == checks


def test_the_preview_names_the_orders_that_lose_units(stocked):
    for order_id in ("o1", "o2"):
        stocked.submit(order_id)
    command, head = c.CountStock("north", "cup", 4, packed_included=True, confirm=True), stocked.store.head()
    preview = stocked.do(command, dry_run=True)
    assert (preview.effect.other_orders, stocked.store.head()) == (("o2",), head)
    assert stocked.do(command, expect=preview.effect) == preview
    assert (stocked.stock().allocated, stocked.stock().backordered) == (4, 2)
    count(stocked, 6, packed_included=True)
    assert (stocked.stock().allocated, stocked.stock().backordered, stocked.violations()) == (6, 0, [])


@pytest.mark.parametrize(
    ("recorded", "counted", "is_large"),
    [
        (15, 149, False),
        (15, 150, True),
        (20, 0, False),
        (42, 21, False),
        (42, 20, True),
        (0, 9999, False),
        (0, 10**4, True),
    ],
)
def test_a_large_change_needs_confirmation(stocked, recorded, counted, is_large):
    count(stocked, recorded, confirm=True)
    if is_large:
        with pytest.raises(CommandRefused, match="unusually large"):
            count(stocked, counted)
    count(stocked, counted, confirm=is_large)
    assert stocked.stock().on_hand == counted


def test_a_packed_parcel_that_had_left_is_not_added_to_a_count(stocked):
    stocked.submit()
    stocked.do(c.PackParcel("o1", lines={1: 3, 2: 1}))
    stocked.handler.execute(c.ShipParcel("o1", tracking="T"), actor="staff")
    at = stocked.store.now()
    stocked.work()
    count(stocked, 11, at=at, packed_included=False)
    assert stocked.stock().on_hand == 11


def test_gains_do_not_hide_a_large_write_off_in_a_file(stocked):
    counts = [c.CountStock("north", sku, quantity) for sku, quantity in {"cup": 0, "pot": 1, "lid": 40}.items()]
    run = CountRun(stocked.handler, actor="staff", key="file")
    run.review(counts, lambda *_: None)
    assert run.doubt() == "the counts write off 29 of the 30 recorded units"


def test_a_later_adjustment_may_cover_the_same_difference(stocked):
    at = now(stocked)
    stocked.do(c.AdjustStock("north", "cup", -2, reason="broken"))
    with pytest.raises(CommandRefused, match="2 units adjusted after the count"):
        count(stocked, 13, at=at)
    with pytest.raises(CommandRefused, match="1 unit.s. were counted, but 2 have left"):
        count(stocked, 1, at=at, confirm=True)
    count(stocked, 16, at=at)
    assert stocked.stock().on_hand == 14


@pytest.mark.parametrize(
    ("age", "error"), [(timedelta(hours=-1), "in the future"), (timedelta(days=32), "31 days ago")]
)
def test_an_implausible_time_is_refused(stocked, age, error):
    with pytest.raises(CommandRefused, match=error):
        count(stocked, 13, at=now(stocked) - age)


def test_two_concurrent_counts_do_not_book_the_difference_twice(shop):
    shop.receive("cup", 15)
    both_planned, plans = Barrier(2, timeout=20), []

    class Count(c.CountStock):
        @classmethod
        def plan(cls, commands, context):
            plans.append(planned := super().plan(commands, context))
            if len(plans) <= 2:
                both_planned.wait()
            return planned

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda key: shop.handler.execute(Count("north", "cup", 13), actor="staff", key=key), "ab"))
    assert (shop.stock().on_hand, len(plans)) == (13, 3)


@pytest.mark.parametrize("change", [-1, 1])
def test_even_one_unit_may_be_both_counted_and_adjusted(stocked, change):
    at = now(stocked)
    stocked.do(c.AdjustStock("north", "cup", change, reason="noticed"))
    with pytest.raises(CommandRefused, match="after the count"):
        count(stocked, 15 + change, at=at)
