"""No shortage, cancellation or report leaves a part of a bundle in a parcel."""

import pytest

from orderwright import commands as c
from orderwright.application.pipeline.commands.result import Status
from orderwright.domain.errors import CommandRefused
from orderwright.domain.values import Units
from tests.kit.shop.bundles import CUP, SET, SHIPPING, sets


def test_a_bundle_waits_for_its_last_component_and_needs_no_stock_of_its_own(shop):
    shop.fill(pot=1, cup=1)
    shop.order()
    assert (shop.parcels(), shop.backorders(), shop.amounts("captures")) == ([], {2: 1, 3: 2}, [])
    shop.order(CUP, order_id="later")
    assert shop.parcels("later") == []

    shop.fill(cup=1)
    shop.ship()
    assert shop.parcels() == [("north", {2: 1, 3: 2})]
    assert shop.amounts("captures") == [5000 + SHIPPING]


def test_each_bundle_reserves_its_components_times_their_quantities(shop):
    shop.fill(pot=9, cup=9)
    shop.order(sets(3), CUP)
    assert (shop.stock("pot").allocated, shop.stock("cup").allocated) == (3, 7)


def test_a_bundle_is_not_split_between_warehouses(shop):
    shop.fill(pot=2, cup=3)
    shop.fill("south", cup=1)
    shop.order(sets(2))
    assert (shop.parcels(), shop.backorders()) == ([("north", {2: 1, 3: 2})], {2: 1, 3: 2})
    shop.fill("south", pot=1, cup=1)
    assert shop.parcels()[1:] == [("south", {2: 1, 3: 2})]


def test_a_component_that_is_also_ordered_alone_leaves_the_bundle_its_units(shop):
    shop.fill(pot=1, cup=2)
    shop.fill("south", cup=1)
    shop.order(CUP, SET, shipping_policy="ship-complete")
    assert shop.parcels() == [("north", {3: 1, 4: 2}), ("south", {1: 1})]


def test_the_bundle_with_fewer_sources_gets_a_shared_component(shop):
    shop.define("duo", cup=2, tray=1)
    shop.fill(pot=1, cup=2, tray=1)
    shop.fill("south", pot=1, cup=2)
    shop.order(SET, SET | {"sku": "duo"}, shipping_policy="ship-complete")
    assert shop.parcels() == [("north", {5: 2, 6: 1}), ("south", {3: 1, 4: 2})]


def test_cancel_remainder_cancels_incomplete_bundles(shop):
    shop.fill(pot=2, cup=3)
    shop.order(sets(2), shipping_policy="cancel-remainder")
    shop.ship()
    assert shop.amounts("captures") == [5000 + SHIPPING]
    assert (shop.stock("pot").available(), shop.stock("cup").available()) == (1, 1)


@pytest.mark.parametrize("lines", [{1: 1}, {2: 1}, None])
def test_lines_that_share_a_component_can_be_cancelled(shop, lines):
    shop.fill(pot=2, cup=4)
    shop.order(SET, SET)
    effect = shop.do(c.CancelOrder("o1", lines=lines)).effect
    assert effect.units == tuple(Units(line=line, sku="set", quantity=1) for line in lines or (1, 2))
    assert (shop.stock("pot").allocated, shop.stock("cup").allocated) == ((1, 2) if lines else (0, 0))


def test_a_partial_cancellation_takes_the_backordered_bundle_first(shop):
    shop.fill(pot=2, cup=3)
    shop.order(sets(2))
    shop.do(c.CancelOrder("o1", lines={1: 1}), key="k")
    assert shop.do(c.CancelOrder("o1", lines={1: 1}), key="k").status is Status.DUPLICATE
    assert (shop.parcels(), shop.backorders()) == ([("north", {2: 1, 3: 2})], {})


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (c.CancelOrder("o1", lines={3: 2}), "line 3 is a component of the bundle set.*line 1 instead"),
        (c.CancelOrder("o1", lines={1: 3}), "line 1 has 2 cancellable"),
        (c.ShipParcel("o1", tracking="T", lines={2: 2, 3: 2}), "line 2 is a component"),
        (c.ShipParcel("o1", tracking="T", lines={1: 3}), "line 1 has 2 complete bundle[^;]*$"),
        (c.ReportShortPick("o1", lines={1: 3}), "line 1 has 2 complete bundle"),
        (c.RefundOrder("o1", lines={1: 1}), "line 1 has 0 complete bundle"),
        (c.CreateReturn("o1", lines={1: 1}), "line 1 has 0 complete bundle"),
    ],
)
def test_a_refusal_names_the_line_to_use(shop, command, message):
    shop.fill(pot=2, cup=4)
    shop.order(sets(2))
    with pytest.raises(CommandRefused, match=message):
        shop.do(command)


def test_a_partial_shipment_moves_whole_bundles_to_a_new_parcel(shop):
    shop.fill(pot=3, cup=6)
    shop.order(sets(3) | {"amount": 10_000})
    shop.do(c.ShipParcel("o1", tracking="T", lines={1: 1}))
    assert shop.parcels() == [("north", {2: 1, 3: 2}), ("north", {2: 2, 3: 4})]
    shop.ship()
    assert shop.amounts("captures") == [3333 + SHIPPING, 6667]


def test_a_short_pick_of_a_component_removes_its_bundle_and_writes_off_only_what_is_missing(shop):
    shop.fill(pot=5, cup=9)
    shop.order(sets(2))
    shop.do(c.ReportShortPick("o1", lines={3: 1}))
    assert (shop.parcels(), shop.backorders()) == ([("north", {2: 1, 3: 2})], {2: 1, 3: 2})
    assert (shop.stock("pot").on_hand, shop.stock("cup").on_hand) == (5, 3)
    with pytest.raises(CommandRefused) as refusal:
        shop.handler.execute(c.ReportShortPick("o1", lines={3: 1}), actor="staff")
    assert refusal.value.code == "confirmation_required"


def test_a_short_pick_of_the_bundle_writes_off_every_component(shop):
    shop.fill(pot=2, cup=4)
    shop.order()
    shop.do(c.ReportShortPick("o1", lines={1: 1}))
    assert (shop.parcels(), shop.stock("pot").on_hand, shop.stock("cup").on_hand) == ([], 0, 0)


def test_a_write_off_takes_a_loose_unit_before_it_breaks_a_bundle(shop):
    shop.fill(pot=1, cup=3)
    shop.order(CUP, SET)
    shop.do(c.AdjustStock("north", "cup", -1, reason="broken"))
    assert (shop.parcels(), shop.backorders()) == ([("north", {3: 1, 4: 2})], {1: 1})


def test_the_components_that_a_write_off_releases_go_to_waiting_orders(shop):
    shop.fill(pot=1, cup=2)
    shop.order()
    shop.order(CUP | {"sku": "pot"}, order_id="waiting", service="pick-up", pickup_at="north")
    shop.fill("south", pot=1, cup=2)
    shop.do(c.AdjustStock("north", "cup", -1, reason="broken"))
    assert (shop.parcels(), shop.parcels("waiting")) == ([("south", {2: 1, 3: 2})], [("north", {1: 1})])


def test_a_ship_complete_parcel_gets_its_whole_bundle_back(shop):
    shop.fill(pot=2, cup=4)
    shop.order(sets(2), shipping_policy="ship-complete")
    shop.do(c.AdjustStock("north", "cup", -1, reason="broken"))
    shop.fill(cup=1)
    assert shop.parcels() == [("north", {2: 2, 3: 4})]


def test_a_bundle_that_left_despite_a_write_off_adds_back_only_the_written_off_unit(shop):
    shop.fill(pot=1, cup=2)
    shop.order()
    shop.do(c.AdjustStock("north", "cup", -1, reason="count"))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T", lines={1: 1}))
    assert (shop.stock("pot").on_hand, shop.stock("cup").on_hand, shop.backorders()) == (0, 0, {})
    assert shop.amounts("captures") == [5000 + SHIPPING]


def test_the_rest_of_an_unbilled_bundle_cannot_be_charged_after_a_part_came_back(shop):
    shop.fill(pot=1, cup=2)
    shop.order()
    shop.do(c.CancelOrder("o1"))
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T"))
    shop.do(c.CreateReturn("o1", lines={3: 1}, unbilled=True))
    with pytest.raises(CommandRefused):
        shop.do(c.CollectPayment("o1"))
    assert shop.amounts("captures") == []


def test_a_supplier_of_one_component_ships_no_part_of_the_bundle(shop):
    shop.supply("south", "pot", "tray")
    shop.fill(cup=2)
    shop.order()
    assert (shop.parcels(), shop.backorders()) == ([], {2: 1, 3: 2})
    with pytest.raises(CommandRefused, match="south supplies tray"):
        shop.define("tray", cup=1)


def test_setting_a_bundle_warns_if_only_a_supplier_that_lacks_the_rest_has_a_component(shop):
    shop.supply("south", "pot", "tray")
    assert "no warehouse can ship it: only south has pot" in shop.define("mixed", pot=1, cup=1).warning
    assert shop.define("supplied", pot=1, tray=1).warning == shop.define("stocked", cup=2).warning == ""
    shop.fill(pot=1)
    assert shop.define("mixed", pot=1, cup=1).warning == ""


def test_a_supplier_that_lacks_a_component_loses_the_whole_bundle(shop):
    shop.supply("south", "pot", "cup")
    shop.order()
    shop.do(c.ReportShortPick("o1", lines={3: 1}))
    assert (shop.parcels(), list(shop.view("o1").order.holds)) == ([], ["NO_WAREHOUSE"])


def test_a_write_off_can_empty_one_packed_parcel_and_break_the_bundle_of_another(shop):
    shop.fill(pot=2, cup=4)
    shop.order()
    shop.order(order_id="o2")
    shop.do(c.AdjustStock("north", "cup", -3, reason="count"))
    assert (shop.parcels(), shop.parcels("o2"), shop.stock("pot").allocated) == ([], [], 0)


def test_the_components_of_an_incomplete_bundle_do_not_count_in_the_choice_of_a_warehouse(shop):
    shop.fill(cup=4, saucer=1)
    shop.fill("south", pot=1, cup=2, saucer=1)
    shop.order(sets(2), CUP | {"sku": "saucer"})
    assert shop.parcels() == [("south", {2: 1, 3: 1, 4: 2})]
