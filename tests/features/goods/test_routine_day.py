"""A routine day needs nobody, because the packer answers for changed parcels. `o1` has 3 cups and a pot."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment
from orderwright.application.back_office.shipping.packer_question import question_for_packer
from orderwright.application.back_office.shipping.packing import PackParcel, ShipCheckedParcel, UnpackParcel
from orderwright.domain.errors import CommandRefused
from orderwright.domain.process.attention.order_problems import order_items
from tests.kit.goods.batch_shipping import ship_plan
from tests.kit.goods.shop import POLL_INTERVAL, Carrier
from tests.kit.shop.shop import Shop

SWAP = c.EditOrder("o1", swap=[c.Swap(line=2, sku="jug")])
SWAP_ALL = c.EditOrder("o1", swap=[c.Swap(line=1, sku="urn"), c.Swap(line=2, sku="jug")])
CANCEL_UNIT = c.CancelOrder("o1", lines={1: 1})
CHANGES = pytest.mark.parametrize("change", [SWAP, SWAP_ALL, CANCEL_UNIT], ids=["swap", "swap all", "cancel a unit"])


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        shop.carrier = Carrier(shop, seed=0)
        shop.fill(cup=30, pot=10, jug=10, urn=10)
        shop.submit()
        yield shop
        assert shop.violations() == []


def kinds(shop, order_id="o1"):
    return {item.kind for item in order_items(shop.view(order_id))}


def answer(shop, order_id="o1"):
    """Return the command with which the packer confirms the order's last parcel as it is now."""
    view = shop.view(order_id)
    number = max(view.fulfillments)
    return ShipCheckedParcel(order_id, parcel=number, answered=question_for_packer(view, number).revision)


def plan(shop, **fields):
    return BatchShipper(handler=shop.handler, actor="staff").plan([Shipment(order_id="o1", **fields)])[0]


def test_a_routine_day_lists_nothing(shop):
    orders = [f"o{number}" for number in range(1, 8)]
    for order_id in orders[1:]:
        shop.submit(order_id)
    address = c.Address(name="Test Customer", street="2 Test Street", city="Leeds", country="GB")
    for command in (
        SWAP_ALL,
        c.EditOrder("o2", swap=[c.Swap(line=2, sku="jug")]),
        c.CancelOrder("o3", lines={1: 1}),
        c.CancelOrder("o4"),
        c.ChangeAddress("o5", address=address),
        c.CancelOrder("o6", lines={2: 1}),
        c.ReceiveStock("north", "cup", 5, delivery="d1"),
        c.CountStock("north", "cup", 35, packed_included=True),
        c.CountStock("north", "pot", 9, packed_included=True, confirm=True),
        PackParcel("o6", lines={1: 3}),
    ):
        shop.do(command)
        assert [item for order_id in orders for item in order_items(shop.view(order_id))] == [], command

    shipper = BatchShipper(handler=shop.handler, actor="staff", asks_packer=True)
    waiting = [order_id for order_id in orders if order_id != "o4"]
    plans = shipper.plan([Shipment(order_id=name, parcel=max(shop.view(name).fulfillments)) for name in waiting])
    assert [item.shipment.order_id for item in plans if item.question] == ["o1", "o2", "o3"]
    assert all(ship_plan(shipper, item).applied for item in plans)
    shop.work()
    shop.do(c.RefundOrder("o7", amount=500))
    shop.do(c.CreateReturn("o2", lines={1: 1}, approve=True))
    shop.do(c.ReceiveReturn("o2", number=1, restock=True, resolution="refund"))
    assert [item for order_id in orders for item in order_items(shop.view(order_id))] == []


@CHANGES
@pytest.mark.parametrize("how", ["report", "scan"])
def test_a_changed_parcel_that_leaves_without_an_answer_is_listed(shop, change, how):
    shop.do(change)
    assert kinds(shop) == set()
    number, parcel = max(shop.view("o1").fulfillments.items())
    if how == "report":
        shop.do(c.ShipParcel("o1", parcel=number))
    else:
        shop.carrier.scan(parcel.tracking, "in_transit")
        shop.advance(seconds=POLL_INTERVAL.total_seconds())
    assert kinds(shop) == {"parcel_check"}


@CHANGES
def test_an_answer_about_earlier_contents_is_refused(shop, change):
    shop.do(change)
    stale = answer(shop)
    shop.do(c.CancelOrder("o1", lines={3 if change is SWAP_ALL else 1: 1}))
    with pytest.raises(CommandRefused, match="changed again"):
        shop.do(stale)
    shop.do(answer(shop))
    assert kinds(shop) == set()


def test_an_answer_does_not_ship_a_parcel_that_was_held_in_the_meantime(shop):
    shop.do(SWAP)
    command = answer(shop)
    shop.do(c.HoldOrder("o1"))
    assert question_for_packer(shop.view("o1"), 1) is None
    with pytest.raises(CommandRefused, match="on hold"):
        shop.do(command)


@CHANGES
def test_a_changed_order_that_is_cancelled_is_listed_only_if_its_first_label_is_scanned(shop, change):
    first_label = shop.view("o1").fulfillments[1].tracking
    shop.do(change)
    shop.do(c.CancelOrder("o1"))
    assert kinds(shop) == set()
    shop.carrier.scan(first_label, "in_transit")
    shop.advance(seconds=POLL_INTERVAL.total_seconds())
    assert "shipped_after_cancel" in kinds(shop)


@CHANGES
def test_a_changed_order_that_is_cancelled_still_lists_its_packed_parcel(shop, change):
    shop.do(PackParcel("o1", lines={1: 3, 2: 1}))
    shop.do(change)
    shop.do(c.CancelOrder("o1"))
    assert shop.items() == ["check-1-packed"]


@pytest.mark.parametrize(("packed_included", "expected"), [(True, set()), (False, {"parcel_check"})])
def test_a_changed_order_that_is_cancelled_is_listed_if_a_count_may_have_missed_a_unit(shop, packed_included, expected):
    shop.do(SWAP)
    shop.do(c.CountStock("north", "pot", 9, packed_included=packed_included))
    shop.do(c.CancelOrder("o1"))
    assert kinds(shop) == expected


def test_a_replaced_parcel_that_had_left_is_listed_after_the_answer(shop):
    shop.do(SWAP_ALL)
    shop.do(answer(shop))
    shop.do(c.ShipParcel("o1", parcel=1))
    assert kinds(shop) == {"shipped_after_cancel"}


@pytest.mark.parametrize("is_scanned", [False, True])
@pytest.mark.parametrize(("packed_included", "expected"), [(True, set()), (False, {"stock_check"})])
def test_a_count_that_may_have_missed_a_removed_unit_is_listed(shop, is_scanned, packed_included, expected):
    shop.do(SWAP)
    shop.do(c.CountStock("north", "pot", 9, packed_included=packed_included))
    shop.do(PackParcel("o1", lines={1: 3, 3: 1}) if is_scanned else answer(shop))
    assert kinds(shop) == expected


@pytest.mark.parametrize("check", [UnpackParcel("o1", parcel=1), c.DismissItem("o1", item="check-1-1", note="no box")])
def test_a_batch_finds_the_only_parcel_once_the_cancelled_one_has_no_box(shop, check):
    old_label = shop.view("o1").fulfillments[1].tracking
    shop.do(SWAP_ALL)
    assert "parcel 1 was cancelled but may have been packed and parcel 2 is waiting to ship" in plan(shop).skipped
    shop.do(check)
    assert (plan(shop).skipped, plan(shop).shipment.parcel) == ("", 2)
    assert plan(shop, tracking=old_label).skipped.startswith("the parcel was cancelled")


def test_a_cancelled_parcel_is_listed_while_its_order_waits_for_stock_and_has_no_packer_to_ask(shop):
    shop.fill(vase=1)
    shop.do(c.AdjustStock("north", "vase", -1, reason="broken"))
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=1, sku="vase"), c.Swap(line=2, sku="vase")]))
    assert [parcel.stood_down for parcel in shop.view("o1").fulfillments.values()] == [True]
    assert kinds(shop) == {"parcel_check"}
    shop.do(c.ReceiveStock("north", "vase", 4, delivery="d1"))
    assert kinds(shop) == set()
    shop.do(answer(shop))
    assert kinds(shop) == set()
