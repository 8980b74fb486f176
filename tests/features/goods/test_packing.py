"""Parcels that staff record as packed. `o1` has 3 cups and a pot."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.back_office.shipping.packing import PackParcel, UnpackParcel
from orderwright.application.pipeline.projections.order_problems import ROUTINE_EVENTS
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import ParcelPacked
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.process.attention.order_problems import order_items
from orderwright.domain.process.core.check_requests import questioned_units
from orderwright.domain.process.shipping.corrections import change_to_check
from tests.kit.shop.shop import Shop

PACK = PackParcel("o1", lines={1: 3, 2: 1})


@pytest.fixture
def shop():
    with closing(Shop()) as shop:
        for sku, quantity in (("cup", 6), ("pot", 2), ("jug", 1), ("urn", 1)):
            shop.receive(sku, quantity)
        shop.submit()
        yield shop
        assert shop.violations() == []


def problems(shop):
    return [item.problem for item in order_items(shop.view("o1"))]


def swap(shop, line, sku):
    return shop.do(c.EditOrder("o1", swap=[c.Swap(line=line, sku=sku)]))


def test_only_the_exact_contents_of_a_parcel_that_may_ship_are_recorded(shop):
    for lines, reason in (
        ({1: 3}, "lacks 1 x pot"),
        ({1: 4, 2: 1}, "other units"),
        ({1: 3, 2: 1, 9: 1}, "other units"),
    ):
        with pytest.raises(CommandRefused, match=reason):
            shop.do(PackParcel("o1", lines=lines))
    shop.do(c.HoldOrder("o1"))
    with pytest.raises(CommandRefused, match="on hold"):
        shop.do(PACK)
    shop.do(c.ReleaseOrder("o1"))
    statuses = [shop.do(command).status for command in (PACK, PACK, UnpackParcel("o1"), UnpackParcel("o1"), PACK)]
    assert statuses == ["applied", "no_change", "applied", "no_change", "applied"]
    assert (problems(shop), ParcelPacked in ROUTINE_EVENTS) == ([], True)
    shop.ship()
    assert shop.do(PACK).status == "no_change"
    with pytest.raises(CommandRefused, match="already left"):
        shop.do(UnpackParcel("o1"))


def test_a_write_off_takes_packed_units_last_and_repacking_leaves_the_stock_in_question(shop):
    shop.submit("o2")
    shop.do(PackParcel("o2", lines={1: 3, 2: 1}))
    assert shop.do(c.AdjustStock("north", "pot", -1, reason="broken")).effect.other_orders == ("o1",)
    shop.do(c.AdjustStock("north", "pot", -1, reason="count"))
    assert "Parcel 1 changed after it was packed: take out 1 x pot" in [i.problem for i in order_items(shop.view("o2"))]
    shop.do(PackParcel("o2", lines={1: 3}))
    assert {item.kind for item in order_items(shop.view("o2"))} == {"stock_check"}


@pytest.mark.parametrize("answer", [c.DismissItem("o1", item="check-1-1-4", note="repacked"), UnpackParcel("o1")])
def test_repeated_swaps_ask_for_one_check(shop, answer):
    swap(shop, 2, "jug")
    swap(shop, 3, "urn")
    assert change_to_check(shop.view("o1"), 1).startswith("take out 1 x pot, 1 x jug and put in 1 x urn")
    shop.do(answer)
    assert change_to_check(shop.view("o1"), 1) == ""
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    assert change_to_check(shop.view("o1"), 1).startswith("take out 1 x cup,")


def test_an_edited_parcel_is_listed_until_it_is_repacked(shop):
    shop.do(PACK)
    assert "parcel 1 is already packed" in swap(shop, 2, "jug").notice
    swap(shop, 3, "urn")
    assert problems(shop) == ["Parcel 1 changed after it was packed: take out 1 x pot and put in 1 x urn"]
    with pytest.raises(CommandRefused, match=r"^item: this problem cannot be dismissed\. (?!.*orderwright)"):
        shop.do(c.DismissItem("o1", item=shop.items()[0], note="done"))
    shop.do(PackParcel("o1", lines={1: 3, 4: 1}))
    shop.ship()
    assert problems(shop) == []


def test_a_packed_parcel_with_a_new_address_needs_its_new_label(shop):
    shop.do(PACK)
    address = c.Address(name="Test Customer", street="2 Test Street", city="Leeds", country="GB")
    assert "already packed" in shop.do(c.ChangeAddress("o1", address=address)).notice
    assert problems(shop) == ["Parcel 1 changed after it was packed: replace its label"]
    assert "replaced after it was packed" in shop.do(c.ShipParcel("o1"), dry_run=True).notice
    shop.do(PACK)
    assert (shop.do(c.ShipParcel("o1")).notice, problems(shop)) == ("", [])


def test_the_preview_of_a_shipment_names_other_packed_units_and_a_hold(shop):
    shop.do(PACK)
    swap(shop, 2, "jug")
    shop.do(c.HoldOrder("o1"))
    notice = shop.do(c.ShipParcel("o1"), dry_run=True).notice
    assert notice == "parcel 1 was last packed with other units: 3 x cup, 1 x pot; the order is on hold"


def test_a_cancelled_parcel_is_listed_until_it_is_unpacked(shop):
    shop.do(PACK)
    assert "parcel 1 is already packed" in shop.do(c.CancelOrder("o1"), dry_run=True).notice
    shop.do(c.CancelOrder("o1"))
    assert problems(shop) == ["Parcel 1 is packed with 3 x cup, 1 x pot, but was cancelled"]
    shop.do(UnpackParcel("o1", parcel=1))
    assert (problems(shop), shop.view("o1").fulfillments[1].packed) == ([], ())


def test_a_restored_unit_that_is_still_in_the_box_need_not_be_added(shop):
    shop.do(c.CancelOrder("o1"))
    shop.submit("o2", policy=ShippingPolicy.COMPLETE)
    shop.do(PackParcel("o2", lines={1: 3, 2: 1}))
    shop.do(c.AdjustStock("north", "cup", -4, reason="count"))
    shop.fill(cup=1)
    assert shop.parcels("o2") == [("north", {1: 3, 2: 1})]
    assert questioned_units(shop.view("o2"), 1, "addition") == ()


@pytest.mark.parametrize("history", ["picked", "packed", "shipped without lines", "earlier write-off", "other SKU"])
def test_a_report_of_the_exact_contents_leaves_no_stock_check_if_no_count_can_have_missed_a_unit(shop, history):
    if history == "packed":
        shop.do(PACK)
    if history == "earlier write-off":
        shop.do(c.CountStock("north", "cup", 5, packed_included=True, confirm=True))
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    if history == "other SKU":
        shop.do(c.AdjustStock("north", "jug", -1, reason="broken"))
    if history == "shipped without lines":
        shop.do(c.ShipParcel("o1"))
        assert shop.items() == ["check-1-1"]
    report = c.ShipParcel("o1", lines={1: 2, 2: 1})
    assert [shop.do(report).status for _ in range(2)] == ["applied", "no_change"]
    assert shop.items() == []


def test_a_report_of_the_exact_contents_after_a_swap_leaves_no_stock_check(shop):
    swap(shop, 2, "jug")
    shop.do(c.ShipParcel("o1", lines={1: 3, 3: 1}))
    assert shop.items() == []


@pytest.mark.parametrize("is_packed", [False, True])
def test_a_report_of_the_exact_contents_asks_only_about_the_removed_sku_that_was_written_off(shop, is_packed):
    if is_packed:
        shop.do(PACK)
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    shop.do(c.CancelOrder("o1", lines={2: 1}))
    shop.do(c.AdjustStock("north", "pot", -1, reason="not on the shelf"))
    shop.do(c.ShipParcel("o1", lines={1: 2}))
    assert [(item.kind, item.key) for item in order_items(shop.view("o1"))] == [("stock_check", "check-1-2")]


@pytest.mark.parametrize(("is_written_off", "kinds"), [(False, []), (True, ["stock_check"])])
def test_a_cancelled_order_that_ships_has_a_stock_check_only_after_a_write_off(shop, is_written_off, kinds):
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    shop.do(c.CancelOrder("o1"))
    if is_written_off:
        shop.do(c.CountStock("north", "cup", 5))
    shop.do(c.ShipParcel("o1", parcel=1, lines={2: 1}))
    assert [item.kind for item in order_items(shop.view("o1")) if item.key.startswith("check-")] == kinds


def test_a_report_of_the_exact_contents_keeps_the_check_of_a_changed_text(shop):
    shop.do(c.CancelOrder("o1", lines={1: 1}))
    shop.do(c.ChangeTexts("o1", lines={1: "For Ada"}))
    shop.do(c.ShipParcel("o1", lines={1: 2, 2: 1}))
    assert [(item.kind, item.key) for item in order_items(shop.view("o1"))] == [("parcel_check", "check-1-2")]
