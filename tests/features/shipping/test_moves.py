"""Staff move a parcel to another warehouse. `o1` has 3 cups and a pot."""

from contextlib import closing

import pytest

from orderwright import commands as c
from orderwright.application.back_office.shipping.batch_shipping import BatchShipper, Shipment
from orderwright.application.back_office.shipping.pick_list import parcels_to_pull
from orderwright.application.back_office.shipping.printing import record_printed
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused, OutcomeUnknown
from orderwright.domain.order import Service, SettledElsewhere, ShippingPolicy
from orderwright.domain.process.payments.cash_on_delivery import amount_to_collect
from tests.kit.shop.shop import Shop
from tests.kit.shop.warehouses import LOGISTICS, STAFF, SUPPLIER

MOVE = c.MoveParcel("o1", destination="south")
CONTENTS = {1: 3, 2: 1}


@pytest.fixture
def shop():
    with closing(Shop(warehouses=("north", "south", "west"))) as shop:
        shop.fill("north", cup=3, pot=1)
        shop.fill("south", cup=3, pot=1)
        yield shop
        assert shop.violations() == []


def cups(shop):
    """Return the cups on hand and the allocated ones, at `north` and at `south`."""
    return [(shop.stock("cup", name).on_hand, shop.stock("cup", name).allocated) for name in ("north", "south")]


def refuse(shop, command, reason):
    head = shop.store.head()
    with pytest.raises(CommandRefused, match=reason) as refusal:
        shop.do(command)
    assert shop.store.head() == head
    return refusal.value


@pytest.mark.parametrize("policy", list(ShippingPolicy))
def test_a_move_keeps_the_stock_refunds_the_label_and_charges_once(shop, policy):
    shop.submit(policy=policy)
    effect = shop.do(MOVE).effect
    assert (effect.parcel, effect.stock, cups(shop)) == (2, (), [(3, 0), (3, 3)])
    assert [row["refunded_at"] is not None for row in shop.ledger("labels")] == [True, False]
    shop.ship()
    assert (shop.view("o1").order.closed, shop.amounts("captures"), shop.items()) == ("delivered", [4499], [])
    assert cups(shop) == [(3, 0), (0, 0)]
    refuse(shop, c.MoveParcel("o1", destination="north"), "has shipped")


def test_a_warehouse_without_all_the_goods_is_refused(shop):
    shop.fill("west", cup=3)
    shop.submit()
    refuse(shop, c.MoveParcel("o1", destination="east"), "must be one of north, south, west")
    refuse(shop, c.MoveParcel("o1", destination="west"), "choose south")
    assert shop.do(MOVE, dry_run=True).applied
    shop.submit("o2")
    assert refuse(shop, MOVE, "no other warehouse has them").code == "insufficient_stock"


def test_no_other_order_takes_the_stock_before_the_worker_runs(shop):
    shop.submit()
    with shop.delaying("o1"):
        shop.do(MOVE)
        shop.submit("o2")
        shop.submit("o3")
    assert [shop.parcel_warehouses(name) for name in ("o1", "o2", "o3")] == [["south"], ["north"], []]


def test_a_waiting_order_gets_the_released_stock(shop):
    shop.submit()
    shop.submit("o2", service=Service.PICK_UP, pickup_at="north")
    assert shop.do(MOVE).effect.other_orders == ("o2",)
    assert shop.parcel_warehouses("o2") == ["north"]


def test_a_repeat_changes_nothing_and_the_parcel_can_move_back(shop):
    shop.submit()
    first = c.MoveParcel("o1", parcel=1, destination="south")
    shop.do(first, key="k")
    assert [shop.do(command).status for command in (first, MOVE)] == ["no_change", "no_change"]
    shop.do(c.MoveParcel("o1", destination="north"))
    assert shop.do(first, key="k").status == "duplicate"
    refuse(shop, first, "already moved")
    assert (shop.parcels(), cups(shop)) == ([("north", CONTENTS)], [(3, 3), (3, 0)])


@pytest.mark.parametrize("is_printed", [False, True])
def test_a_row_without_a_parcel_means_the_new_one_once_the_old_one_is_pulled(shop, is_printed):
    shipper = BatchShipper(handler=shop.handler, actor="staff")
    rows = [Shipment(order_id="o1", tracking="BOX9001")]
    shop.submit()
    if is_printed:
        record_printed(shop.store, "slip", [(shop.view("o1"), 1)], actor="packer")
    shop.do(MOVE)
    if is_printed:
        assert "unclear which parcel" in shipper.plan(rows)[0].skipped
        shop.do(c.UnpackParcel("o1", parcel=1))
    assert not shipper.plan(rows)[0].skipped


def test_a_printed_parcel_must_be_pulled(shop):
    shop.submit()
    record_printed(shop.store, "slip", [(shop.view("o1"), 1)], actor="packer")
    assert "staff at north must unpack it" in shop.do(MOVE).notice
    assert [entry.parcel for entry in parcels_to_pull(shop.view("o1"))] == [1]
    shop.do(c.UnpackParcel("o1", parcel=1))
    assert (list(parcels_to_pull(shop.view("o1"))), shop.items()) == ([], [])


def test_the_new_parcel_is_cancelled_if_the_old_one_ships_anyway(shop):
    shop.submit()
    shop.do(MOVE)
    shop.do(c.ShipParcel("o1", parcel=1, tracking="T1"))
    assert shop.view("o1").fulfillments[2].stood_down
    assert (cups(shop), shop.amounts("captures")) == ([(0, 0), (3, 0)], [4499])


def test_staff_decide_about_the_unpaid_goods_if_both_parcels_ship(shop):
    shop.submit()
    shop.do(MOVE)
    shop.ship()
    assert shop.do(c.ShipParcel("o1", parcel=1, tracking="T1")).effect.unbilled
    assert (cups(shop), shop.amounts("captures")) == ([(0, 0), (0, 0)], [4499])


def test_a_bundle_moves_whole_and_a_backorder_keeps_waiting(shop):
    shop.define_tea_set()
    shop.order({"sku": "set", "quantity": 1, "amount": 3000}, {"sku": "jug", "quantity": 1, "amount": 500})
    [(_, contents)] = shop.parcels()
    backorders = shop.backorders()
    shop.do(MOVE)
    assert (shop.parcels(), shop.backorders()) == ([("south", contents)], backorders)
    shop.fill("north", jug=1)
    assert shop.parcel_warehouses() == ["south", "north"]


def test_the_new_parcel_collects_the_cash(shop):
    cash = SettledElsewhere(by="cash on delivery", amount=4499, paid_later=True)
    shop.submit(settled=(cash,), payment_token="", cash_on_delivery=4499)
    shop.do(MOVE)
    assert (amount_to_collect(shop.view("o1"), 1), amount_to_collect(shop.view("o1"), 2).amount) == (None, 4499)


def test_the_new_parcel_takes_over_the_measurements_and_the_hold_for_label(shop):
    shop.submit(duties_paid=True)
    shop.do(c.SetParcelDetails("o1", weight_g=900, service="USPS:Priority"))
    shop.do(MOVE)
    details = shop.view("o1").fulfillments[2].details
    assert (shop.holds(), details.weight_g, details.service) == (["duties-2"], 900, "")


def test_a_pickup_stays_at_its_store(shop):
    shop.submit(service=Service.PICK_UP, pickup_at="north")
    refuse(shop, MOVE, "expects to collect parcel 1 at north")


def test_a_pending_cancellation_prevents_a_move(shop):
    shop.submit()
    with shop.delaying("o1"):
        shop.do(c.CancelOrder("o1"))
        assert refuse(shop, MOVE, "try again later").code == "operation_pending"


def test_the_warehouse_rule_limits_the_destinations(shop):
    shop.restart(warehouse_rule=lambda _order, warehouses: warehouses[:1])
    shop.submit()
    refuse(shop, MOVE, "the warehouse rule does not let south")


@pytest.mark.parametrize("service", [LOGISTICS, SUPPLIER], ids=lambda entry: entry["id"])
def test_a_parcel_moves_to_a_service_and_moves_back_only_after_the_service_has_cancelled_it(open_shop, service):
    shop = open_shop(STAFF, LOGISTICS, SUPPLIER)
    shop.stock_up("staff")
    shop.stock_up("logistics")
    shop.submit()
    shop.do(c.MoveParcel("o1", destination=service["id"]))
    assert shop.picks(service["id"]) == ["o1+2:pick:1"]
    back = c.MoveParcel("o1", destination="staff")
    refuse(shop, back, "put the order on hold")
    shop.do(c.HoldOrder("o1"))
    assert shop.do(back).notice == "the order stays on hold"
    assert not shop.view("o1").fulfillments[3].picking
    shop.release()
    shop.ship()
    assert (shop.parcel_warehouses(), shop.amounts("captures")) == (["staff"], [4499])


@pytest.mark.parametrize("is_unknown", [True, False])
def test_an_unknown_or_refused_pick_prevents_a_move(open_shop, is_unknown):
    shop = open_shop(LOGISTICS, STAFF)
    shop.stock_up("staff")
    shop.stock_up("logistics")
    shop.remote["logistics"].behave(refused_pick_share=1)
    shop.world.faults[outside.PickParcel] = [OutcomeUnknown("timed out")] * 9 if is_unknown else []
    shop.submit()
    destination, reason = ("staff", "try again later") if is_unknown else ("logistics", "cannot ship these goods")
    refuse(shop, c.MoveParcel("o1", destination=destination), reason)
