"""An edit changes only what it names. A lamp costs EUR 10, and a `set` is one pot and two cups."""

from contextlib import closing

import pytest
from msgspec import structs

from orderwright import CommandRefused
from orderwright import commands as c
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment
from orderwright.application.back_office.shipping.pick_list import pick_list_entry
from orderwright.application.pipeline.queries.event_view import REDACTED
from orderwright.domain import outside
from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.order import editing
from orderwright.domain.process.core.warehouse_selection import Warehouse
from orderwright.domain.process.edits import goods as edit_goods
from orderwright.domain.process.shipping.goods_checks import is_packed
from orderwright.domain.process.stock import parcel_contents
from orderwright.domain.shipping import CustomsEntry
from orderwright.domain.streams import order_stream
from tests.kit.clerk import Clerk
from tests.kit.example_edits import TOKEN, edit, finish, pick_list
from tests.kit.goods.batch_shipping import ship_plan
from tests.kit.goods.warehouse import POLL_INTERVAL, Carrier
from tests.kit.shop.bundles import CUP, SET, SHIPPING, sets, submission
from tests.kit.shop.shop import WAREHOUSES, Shop

LAMP = {"sku": "lamp", "quantity": 1, "amount": 1000, "name": "Desk lamp", "weight_g": 700}
EBOOK = {"sku": "ebook", "quantity": 1, "amount": 500, "digital": True}
CHEAPER = [c.Swap(line=1, sku="lamp", amount=900)]


@pytest.fixture
def shop():
    with closing(Shop.with_bundle()) as shop:
        yield shop
        assert shop.violations() == []
        assert [job.last_error for job in shop.store.runs() if job.state == "dead"] == []


def configure(shop, **settings):
    shop.policy = structs.replace(shop.policy, **settings)
    shop.close()
    shop.workers.clear()
    shop.worker(warehouses=tuple(Warehouse(id=name) for name in WAREHOUSES))


def labels(shop):
    return [request for request, *_ in shop.world.requests(outside.BuyLabel)]


def batch(shop):
    shipper = BatchShipper(handler=shop.handler, actor="staff")
    [plan] = shipper.plan([Shipment(order_id="o1", parcel=1)])
    if not plan.skipped:
        ship_plan(shipper, plan)
        shop.work()
    return plan.skipped


def change_shown(shop):
    return pick_list_entry(shop.view("o1"), 1, REDACTED).change


# --- a new price ---


@pytest.mark.parametrize("lines", [None, {1: 1}, {2: 1}])
def test_a_packed_parcel_stays_valid_whichever_line_its_report_names(shop, lines):
    shop.fill(lamp=2)
    shop.order(LAMP)
    shop.do(c.PackParcel("o1", lines={1: 1}))
    assert edit(shop, swap=CHEAPER).effect.changed_parcels == ()
    assert (pick_list(shop), is_packed(shop.view("o1"), 1), len(labels(shop))) == ({1: {"lamp": 1}}, True, 1)
    report = c.ShipParcel("o1", parcel=1, lines=lines)
    assert [shop.do(report, key="k").status for _ in range(2)] == ["applied", "duplicate"]
    assert (pick_list(shop), shop.items(), shop.stock("lamp").on_hand) == ({}, [], 1)
    assert shop.amounts("captures") == [900 + SHIPPING]


@pytest.mark.parametrize("is_held", [False, True])
def test_a_later_order_does_not_get_the_unit(shop, is_held):
    shop.fill(lamp=1)
    shop.order(LAMP)
    shop.order(LAMP, order_id="o2")
    if is_held:
        shop.do(c.HoldOrder("o1"))
    assert edit(shop, swap=[c.Swap(line=1, sku="lamp", amount=9000)], payment=TOKEN).effect.out_of_stock == ()
    assert (shop.parcels(), shop.backorders("o2")) == ([("north", {2: 1})], {1: 1})


@pytest.mark.parametrize("quantity", [1, 2, 3])
def test_a_partly_backordered_line_keeps_its_units_and_its_place_in_the_queue(shop, quantity):
    shop.fill(lamp=1)
    shop.order(LAMP | {"quantity": 3, "amount": 3000})
    shop.order(LAMP, order_id="o2")
    edit(shop, swap=[c.Swap(line=1, sku="lamp", quantity=quantity, amount=900 * quantity)])
    assert (pick_list(shop), shop.items(), len(labels(shop))) == ({1: {"lamp": 1}}, [], 1)
    shop.fill(lamp=2)
    assert (shop.backorders(), shop.backorders("o2")) == ({}, {1: 1})
    assert finish(shop) == ("delivered", 3000 - 100 * quantity + SHIPPING)


def test_only_the_unshipped_units_of_a_line_get_the_new_price(shop):
    shop.fill(lamp=3)
    shop.order(LAMP | {"quantity": 3, "amount": 3000})
    shop.ship(lines={1: 2})
    edit(shop, swap=CHEAPER)
    assert (pick_list(shop), shop.items()) == ({2: {"lamp": 1}}, [])
    assert finish(shop) == ("delivered", 2900 + SHIPPING)


def test_a_box_that_leaves_after_an_earlier_release_cancelled_its_parcel_fulfills_the_order(shop, monkeypatch):
    def apply_as_in_format_14(view, request, context):
        edited = ((order_stream("o1"), (editing.apply(view.order, request, view.handed_over(), context.now),)),)
        return edited + parcel_contents.end_plans(view, edited, context)

    shop.fill(lamp=2)
    shop.order(LAMP)
    shop.do(c.PackParcel("o1", lines={1: 1}))
    monkeypatch.setattr(edit_goods, "apply", apply_as_in_format_14)
    edit(shop, swap=CHEAPER)
    assert pick_list(shop) == {2: {"lamp": 1}}
    shop.do(c.ShipParcel("o1", parcel=1))
    assert (pick_list(shop), shop.stock("lamp").on_hand, shop.amounts("captures")) == ({}, 1, [900 + SHIPPING])
    shop.do(c.RecordDelivery("o1", parcel=1, outcome="delivered"))
    assert shop.take_back("o1", {2: 1}).refunded.amount == 900


def test_a_pending_check_of_the_box_survives_a_new_price(shop):
    shop.fill(lamp=1, cup=1)
    shop.order(CUP)
    edit(shop, add=[c.NewLine(sku="lamp", quantity=1, amount=1000)], payment=TOKEN)
    edit(shop, swap=[c.Swap(line=2, sku="lamp", amount=900)])
    assert change_shown(shop) == "put in 1 x lamp, and use only its newest label"


def test_a_line_that_replaces_another_one_of_its_sku_keeps_the_unit_but_may_need_another_engraving(shop):
    shop.fill(lamp=1)
    shop.order(LAMP | {"text": "Engraved"})
    shop.order(LAMP, order_id="o2")
    shop.do(c.PackParcel("o1", lines={1: 1}))
    effect = edit(shop, remove={1: 1}, add=[c.NewLine(sku="lamp", quantity=1, amount=900)]).effect
    assert (effect.changed_parcels, shop.parcels()) == ((1,), [("north", {2: 1})])
    assert not is_packed(shop.view("o1"), 1)


def test_a_label_for_another_country_is_replaced_with_the_new_value_and_all_that_staff_entered(shop):
    configure(shop, sender_countries={"north": "DE"})
    shop.fill(lamp=1)
    shop.order(LAMP)
    edit(shop, swap=CHEAPER)
    assert [label.items[0].value.amount for label in labels(shop)] == [1000, 900]
    shop.do(c.HoldOrder("o1"))
    edit(shop, swap=[c.Swap(line=2, sku="lamp", amount=850)])
    customs = [CustomsEntry(line=3, hs_code="940520", origin_country="DE")]
    shop.do(c.SetParcelDetails("o1", parcel=1, weight_g=900, customs=customs))
    edit(shop, swap=[c.Swap(line=3, sku="lamp", amount=800)])
    shop.do(c.ReleaseOrder("o1"))
    label, [item] = labels(shop)[-1], labels(shop)[-1].items
    assert (label.weight_g, item.hs_code, item.value.amount) == (900, "940520", 800)
    assert (item.description, item.weight_g) == ("Desk lamp", 700)


def test_a_bundle_keeps_the_recipe_that_was_ordered(shop):
    shop.fill(pot=2, cup=2)
    shop.order(SET)
    shop.define("set", pot=2)
    edit(shop, swap=[c.Swap(line=1, sku="set", amount=4000)])
    assert (pick_list(shop), shop.items(), len(labels(shop))) == ({1: {"pot": 1, "cup": 2}}, [], 1)
    shop.ship(lines={1: 1})
    assert finish(shop) == ("delivered", 4000 + SHIPPING)


# --- to a bundle or another SKU, and back ---


def test_a_unit_stays_in_its_parcel_when_it_becomes_part_of_a_bundle_and_back(shop):
    shop.fill(pot=1, cup=2)
    pot = {"sku": "pot", "quantity": 1, "amount": 3000}
    shop.order(pot)
    shop.order(pot, order_id="o2")
    assert edit(shop, swap=[c.Swap(line=1, sku="set")]).effect.out_of_stock == ()
    assert (pick_list(shop), change_shown(shop)) == (
        {1: {"pot": 1, "cup": 2}},
        "put in 2 x cup, and use only its newest label",
    )
    edit(shop, swap=[c.Swap(line=2, sku="pot")])
    assert (pick_list(shop), shop.stock("cup").available(), shop.backorders("o2")) == ({1: {"pot": 1}}, 2, {1: 1})


def test_a_later_order_does_not_get_a_unit_that_waits_for_the_rest_of_its_bundle(shop):
    shop.fill(pot=1)
    pot = {"sku": "pot", "quantity": 1, "amount": 3000}
    shop.order(pot)
    shop.order(pot, order_id="o2")
    missing = edit(shop, swap=[c.Swap(line=1, sku="set")]).effect.out_of_stock
    assert ([(units.sku, units.quantity) for units in missing], shop.backorders("o2")) == ([("cup", 2)], {1: 1})
    shop.fill(cup=2)
    assert pick_list(shop) == {2: {"pot": 1, "cup": 2}}


def test_a_later_order_does_not_get_units_of_two_parcels_that_become_one_bundle(shop):
    pot = {"sku": "pot", "quantity": 1, "amount": 3000}
    shop.fill(pot=1)
    shop.order(pot, CUP | {"quantity": 2})
    shop.fill(cup=2)
    shop.order(pot, order_id="o2")
    assert edit(shop, swap=[c.Swap(line=1, sku="set")], remove={2: 2}).effect.out_of_stock == ()
    assert (pick_list(shop), shop.backorders("o2")) == ({3: {"pot": 1, "cup": 2}}, {1: 1})


def test_the_preview_knows_that_a_bundle_ships_from_one_warehouse(shop):
    shop.fill(lamp=1, pot=1)
    shop.fill("south", cup=2)
    shop.order(LAMP)
    missing = edit(shop, swap=[c.Swap(line=1, sku="set")]).effect.out_of_stock
    assert ([units.sku for units in missing], pick_list(shop)) == (["pot", "cup"], {})


def test_a_bundle_that_leaves_after_it_was_swapped_for_a_component_can_be_reported(shop):
    shop.fill(pot=2, cup=2)
    shop.order(SET)
    edit(shop, swap=[c.Swap(line=1, sku="pot", amount=3000)])
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 1}))
    assert (pick_list(shop), shop.stock("pot").on_hand, shop.stock("cup").on_hand) == ({}, 1, 0)
    assert (shop.amounts("captures"), len(shop.items())) == ([3000 + SHIPPING], 1)


def test_a_whole_bundle_can_be_reported_after_another_one_was_swapped_for_a_component(shop):
    shop.fill(pot=2, cup=4)
    shop.order(sets(2))
    edit(shop, swap=[c.Swap(line=1, sku="pot", quantity=1, amount=3000)])
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 1, 4: 1}))
    assert (shop.items(), shop.amounts("captures")) == ([], [8000 + SHIPPING])


def test_a_unit_that_leaves_after_it_became_part_of_a_removed_bundle_can_be_reported(shop):
    shop.fill(pot=2, cup=2)
    shop.order({"sku": "pot", "quantity": 2, "amount": 6000})
    edit(shop, swap=[c.Swap(line=1, sku="set", quantity=1)])
    edit(shop, remove={2: 1})
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 2}))
    assert (shop.stock("pot").on_hand, shop.stock("cup").on_hand) == (0, 2)
    assert ("unbilled-1" in shop.items(), shop.amounts("captures")) == (True, [3000 + SHIPPING])


@pytest.mark.parametrize("others", [(), (CUP,)])
def test_a_box_that_leaves_after_a_swap_and_its_reversal_fulfills_the_order(shop, others):
    shop.fill(lamp=2, vase=1, cup=1)
    shop.order(LAMP, *others)
    edit(shop, swap=[c.Swap(line=1, sku="vase")])
    edit(shop, swap=[c.Swap(line=2 + len(others), sku="lamp", amount=900)])
    line = shop.view("o1").order.placed.lines[-1]
    assert (line.name, line.weight_g) == ("Desk lamp", 700)
    report = c.ShipParcel("o1", parcel=1, lines=dict.fromkeys(range(1, 2 + len(others)), 1))
    assert [shop.do(report, key="k").status for _ in range(2)] == ["applied", "duplicate"]
    assert (pick_list(shop), shop.stock("lamp").on_hand) == ({}, 1)
    assert shop.amounts("captures") == [900 + 1200 * len(others) + SHIPPING]


# --- digital goods ---


@pytest.mark.parametrize("sku", ["lamp", "set"])
def test_a_download_that_is_swapped_for_stocked_goods_ships(shop, sku):
    shop.fill(cup=3, lamp=1, pot=1)
    shop.intake.accept([submission(EBOOK, CUP)])
    shop.do(c.HoldOrder("o1"))
    [added] = edit(shop, swap=[c.Swap(line=1, sku=sku, amount=2500)], payment=TOKEN).effect.added
    shop.do(c.ReleaseOrder("o1"))
    assert (added.digital, shop.parcels()[0][1].total()) == (False, 2 if sku == "lamp" else 4)


@pytest.mark.parametrize("remedy", [None, "expect before the swap", "remove and add after the swap"])
def test_a_download_that_is_swapped_for_an_unrecorded_sku_ships_only_as_the_manual_describes(shop, remedy):
    shop.fill(cup=1)
    shop.intake.accept([submission(EBOOK, CUP)])
    shop.do(c.HoldOrder("o1"))
    if remedy == "expect before the swap":
        shop.do(c.ExpectStock("north", "book", 1, delivery="PO-1", date=shop.store.now().date()))
    [added] = edit(shop, swap=[c.Swap(line=1, sku="book")]).effect.added
    if remedy == "remove and add after the swap":
        [added] = edit(shop, remove={3: 1}, add=[c.NewLine(sku="book", quantity=1, amount=500)]).effect.added
    shop.fill(book=1)
    shop.do(c.ReleaseOrder("o1"))
    assert (added.digital, shop.stock("book").allocated) == ((False, 1) if remedy else (True, 0))
    assert ("download-book" in shop.items()) == (remedy is None)


def test_an_order_without_physical_goods_gets_none_by_a_swap(shop):
    shop.fill(lamp=1)
    shop.intake.accept([submission(EBOOK)])
    shop.do(c.HoldOrder("o1"))
    with pytest.raises(CommandRefused, match="only digital goods.*; submit a separate order"):
        edit(shop, swap=[c.Swap(line=1, sku="lamp", amount=2500)], payment=TOKEN)
    assert "add 1 x course (digital, not shipped)" in str(edit(shop, swap=[c.Swap(line=1, sku="course")]).effect)


@pytest.mark.parametrize(("lines", "can_add"), [((EBOOK,), False), ((EBOOK, CUP), True)])
def test_an_assumed_download_can_be_added_again_only_if_the_order_can_ship_goods(shop, lines, can_add):
    shop.fill(cup=1)
    shop.intake.accept([submission(*lines)])
    shop.do(c.HoldOrder("o1"))
    edit(shop, swap=[c.Swap(line=1, sku="book")])
    item = Clerk(shop).items("o1")["download-book"]
    assert ("add the SKU" in item.action, "separate order" in item.action) == (can_add, not can_add)


# --- an outcome that is worse than the preview ---


@pytest.mark.parametrize(("moment", "voided"), [(None, []), (outside.AuthorizePayment, [1500])])
def test_an_edit_whose_goods_are_gone_is_refused_before_its_payment_is_captured(shop, moment, voided):
    def lose_the_vase():
        shop.handler.execute(c.AdjustStock("north", "vase", -1, reason="broken"), actor="staff")

    shop.fill(lamp=1, vase=1)
    shop.order(LAMP)
    shop.handler.execute(
        c.EditOrder("o1", swap=[c.Swap(line=1, sku="vase", amount=2500)], payment=TOKEN), actor="staff"
    )
    if moment:
        shop.world.after_call[moment] = lose_the_vase
    else:
        lose_the_vase()
    shop.work()
    assert (shop.view("o1").order.edits[0].refusal.reason, shop.items()) == ("out_of_stock", ["edit-1"])
    assert (shop.amounts("captures"), shop.amounts("voids"), pick_list(shop)) == ([], voided, {1: {"lamp": 1}})


def test_an_order_continues_if_an_edit_is_refused_before_the_first_allocation(shop):
    def lose_the_reply():
        raise OutcomeUnknown("timeout")

    lose_the_vase = c.AdjustStock("north", "vase", -1, reason="broken")
    shop.fill(lamp=1, vase=1)
    shop.slow.add("o1")
    shop.order(LAMP)
    shop.do(c.EditOrder("o1", swap=[c.Swap(line=1, sku="vase", amount=2500)], payment=TOKEN))
    shop.world.after_call[outside.AuthorizePayment] = lambda: shop.handler.execute(lose_the_vase, actor="staff")
    shop.world.after_call[outside.VoidPayment] = lose_the_reply
    shop.slow.clear()
    shop.work()
    shop.advance(minutes=1)
    assert (shop.amounts("voids"), pick_list(shop)) == ([1500], {1: {"lamp": 1}})


def test_the_added_goods_are_reserved_during_the_risk_check(shop):
    vase = {"sku": "vase", "quantity": 1, "amount": 2500}
    shop.fill(lamp=1, vase=1)
    shop.order(LAMP)
    available = []
    shop.world.after_call[outside.AssessRisk] = lambda: available.append(shop.stock("vase").available())
    edit(shop, swap=[c.Swap(line=1, sku="vase", amount=2500)], payment=TOKEN)
    shop.order(vase, order_id="o2")
    assert (available, pick_list(shop), list(shop.stock("vase").backorders)) == ([0], {2: {"vase": 1}}, ["o2"])


def test_a_hold_after_the_edit_ends_the_reservation_of_the_added_goods(shop):
    shop.fill(lamp=1, vase=1)
    shop.order(LAMP)
    shop.world.services.behave(review_share=1)
    edit(shop, swap=[c.Swap(line=1, sku="vase")])
    assert (list(shop.view("o1").order.holds), shop.stock("vase").available()) == (["HIGH_RISK_OF_FRAUD"], 1)
    shop.do(c.ReleaseOrder("o1"))
    assert (pick_list(shop), shop.stock("vase").backorders) == ({2: {"vase": 1}}, {})


# --- the packer ---


def test_the_packer_sees_a_change_and_a_batch_waits_until_the_box_is_checked(shop):
    shop.fill(lamp=1, vase=1, cup=1)
    shop.order(LAMP, CUP)
    edit(shop, swap=[c.Swap(line=1, sku="vase")])
    assert change_shown(shop) == "take out 1 x lamp and put in 1 x vase, and use only its newest label"
    assert shop.items() == []
    assert "Use only the newest label." in batch(shop)
    assert "orderwright parcels shipped o1 --parcel 1 --confirm " in batch(shop)
    assert batch(shop).startswith("it needs correction. The order has changed. Take out 1 x lamp. Put in 1 x vase.")
    shop.do(c.PackParcel("o1", lines={2: 1, 3: 1}))
    assert (change_shown(shop), batch(shop), pick_list(shop)) == ("", "", {})
    assert shop.items() == []


@pytest.mark.parametrize(("is_scanned", "outcome"), [(False, "delivered"), (True, None)])
def test_tracking_ends_if_the_new_label_of_a_shipped_parcel_is_never_scanned(shop, is_scanned, outcome):
    carrier = Carrier(shop, seed=5)
    shop.fill(lamp=1, cup=1)
    shop.order(LAMP, CUP)
    edit(shop, remove={2: 1})
    shop.do(c.ShipParcel("o1", parcel=1, lines={1: 1}))
    if is_scanned:
        carrier.scan(shop.view("o1").fulfillments[1].tracking, "in_transit")
    for wait, closed in ((POLL_INTERVAL, None), (shop.policy.unheard_of, outcome)):
        shop.store.clock.advance(wait)
        shop.work()
        assert shop.view("o1").order.closed == closed
