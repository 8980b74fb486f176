"""A count needs confirmation if known movements could explain its difference."""

from contextlib import closing
from datetime import timedelta

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.result import ConfirmationRequired
from orderwright.domain.process import Policy
from tests.kit.shop.box_service import BoxService
from tests.kit.shop.shop import Shop


@pytest.fixture
def store():
    """A shop with ten cups, of which three are on the pick list."""
    with closing(Shop(Policy(sender="person"))) as shop:
        shop.fill(cup=10, pot=1)
        shop.submit()
        yield shop
        assert shop.violations() == []


def count(shop, quantity, **options):
    return shop.do(c.CountStock("north", "cup", quantity, **options))


def refusal(shop, quantity, **options):
    head = shop.store.head()
    for dry_run in (True, False):
        with pytest.raises(ConfirmationRequired) as raised:
            shop.do(c.CountStock("north", "cup", quantity, **options), dry_run=dry_run)
    assert shop.store.head() == head
    return str(raised.value)


def now(shop):
    shop.advance(seconds=1)
    at = shop.store.now()
    shop.advance(seconds=1)
    return at


def expect(shop):
    shop.do(c.ExpectStock("north", "cup", 20, delivery="PO-7", date=shop.store.now().date() + timedelta(days=2)))


@pytest.mark.parametrize("packed_included", [None, False])
def test_a_loss_may_be_the_picked_units_of_a_parcel_that_has_shipped_since(store, packed_included):
    at = now(store)
    store.ship()
    assert "3 units on the pick list" in refusal(store, 7, at=at, packed_included=packed_included)
    count(store, 10, at=at, packed_included=True)
    assert store.stock().on_hand == 7


@pytest.mark.parametrize("is_packed", [False, True])
def test_a_count_that_includes_the_picked_units_is_questioned_neither_now_nor_at_their_shipment(store, is_packed):
    if is_packed:
        store.do(c.PackParcel("o1", lines={1: 3, 2: 1}))
    count(store, 9, packed_included=True)
    store.ship()
    assert (store.stock().on_hand, store.stock_checks(), store.items()) == (6, [], [])


def test_a_count_that_takes_units_from_an_order_may_lack_a_parcel_that_has_left(store):
    store.order({"sku": "cup", "name": "Cup", "quantity": 7, "amount": 1000}, order_id="o2")
    assert "10 units on the pick list" in refusal(store, 7, packed_included=True)


def test_a_loss_may_be_a_box_that_was_reported_without_a_time_since_the_count():
    with closing(Shop()) as shop:
        shop.fill(cup=10, pot=1)
        service = BoxService(shop)
        shop.submit()
        at = now(shop)
        service.ship({"cup": 2})
        assert "on the pick list" in refusal(shop, 8, at=at, packed_included=True)


def test_the_pick_list_may_explain_a_part_of_a_larger_loss(store):
    assert "3 units on the pick list" in refusal(store, 6)


def test_a_shipment_that_a_count_has_covered_explains_no_later_gain(store):
    store.ship()
    count(store, 7, at=now(store))
    count(store, 8)
    assert store.stock().on_hand == 8


def test_a_gain_without_a_time_may_be_the_shipments_of_the_last_day(store):
    at = now(store)
    store.ship()
    assert "3 units shipped in the last day" in refusal(store, 10)
    count(store, 10, at=at)
    assert store.stock().on_hand == 7


@pytest.mark.parametrize("is_dated", [False, True])
def test_shipments_do_not_explain_a_gain_that_was_counted_after_them(store, is_dated):
    store.ship()
    store.advance(hours=1 if is_dated else 25)
    count(store, 8, at=now(store) if is_dated else None)
    assert store.stock().on_hand == 8


@pytest.mark.parametrize("has_shipped_since", [False, True])
def test_a_loss_without_a_time_may_be_a_receipt_of_the_last_day(store, has_shipped_since):
    store.advance(hours=25)
    at = now(store)
    store.do(c.ReceiveStock("north", "cup", 15, delivery="PO-7"))
    if has_shipped_since:
        store.ship()
    assert "15 units received in the last day" in refusal(store, 10)
    count(store, 10, at=at)
    assert store.stock().on_hand == (22 if has_shipped_since else 25)


@pytest.mark.parametrize(("hours", "quantity"), [(1, 21), (25, 7)])
def test_a_receipt_does_not_explain_a_smaller_loss_or_one_on_a_later_day(store, hours, quantity):
    store.ship()
    store.advance(hours=25)
    store.do(c.ReceiveStock("north", "cup", 15, delivery="PO-7"))
    store.advance(hours=hours)
    count(store, quantity)
    assert store.stock().on_hand == quantity


def test_a_gain_may_be_a_delivery_until_it_is_received_before_the_count(store):
    expect(store)
    at = now(store)
    assert "expected delivery PO-7" in refusal(store, 30)
    store.do(c.ReceiveStock("north", "cup", 20, delivery="PO-7"))
    assert "20 units received after the count" in refusal(store, 30, at=at)
    count(store, 30)
    assert store.stock().on_hand == 30


def test_a_loss_may_be_a_transfer_that_was_recorded_after_the_count(store):
    store.ship()
    at = now(store)
    store.do(c.TransferStock("north", "cup", 2, destination="south", delivery="t1"))
    assert "2 units transferred after the count" in refusal(store, 5, at=at)


def test_a_count_that_equals_the_stock_needs_no_confirmation(store):
    expect(store)
    assert count(store, 10).notice == "the stock on hand stays at 10"


def test_a_movement_in_the_other_direction_explains_nothing(store):
    count(store, 11)
    store.ship()
    expect(store)
    count(store, 7)
    assert store.stock().on_hand == 7


def test_a_confirmed_count_is_applied_without_a_warning(store):
    expect(store)
    assert count(store, 30, confirm=True).notice == "the stock on hand changes from 10 to 30"


def test_a_receipt_that_a_count_has_covered_explains_no_later_loss(store):
    store.ship()
    store.do(c.ReceiveStock("north", "cup", 15, delivery="PO-7"))
    count(store, 22)
    count(store, 7)
    assert store.stock().on_hand == 7


@pytest.mark.parametrize("quantity", [6, 7, 8])
def test_a_loss_of_several_units_may_include_an_unreported_shipment(store, quantity):
    assert "3 units on the pick list" in refusal(store, quantity, packed_included=True)


def test_three_counts_that_include_the_picked_units_and_are_off_by_one_are_not_questioned(store):
    for quantity in (9, 8, 9):
        assert count(store, quantity, packed_included=True).applied
    store.ship()
    assert (store.stock().on_hand, store.stock_checks()) == (6, [])
