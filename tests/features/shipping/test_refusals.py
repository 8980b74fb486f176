"""An order is routed again after a warehouse service refuses its parcel."""

import pytest

from orderwright import commands as c
from orderwright.domain.errors import OutcomeUnknown
from orderwright.domain.order import ShippingPolicy
from orderwright.domain.outside import PickParcel
from orderwright.domain.process.attention.order_problems import order_items
from tests.kit.checker.warehouse import parcels_ship_once
from tests.kit.shop.warehouses import LOGISTICS, STAFF, SUPPLIER


@pytest.fixture
def shop(open_shop):
    shop = open_shop(LOGISTICS, STAFF)
    shop.stock_up("logistics")
    shop.remote["logistics"].behave(refused_pick_share=1)
    return shop


def test_a_refused_parcel_releases_its_stock_and_label_and_ships_from_another_warehouse(shop):
    shop.stock_up("staff")
    shop.submit()
    assert (shop.parcel_warehouses(), shop.holds(), shop.stock("cup", "logistics").allocated) == (["staff"], [], 0)
    assert [row["refunded_at"] is not None for row in shop.ledger("labels")] == [True, False]
    shop.ship()
    assert (shop.view("o1").order.closed, shop.amounts("captures")) == ("delivered", [4499])


@pytest.mark.parametrize("policy", list(ShippingPolicy))
def test_an_operator_decides_if_no_other_warehouse_has_the_goods(shop, policy):
    shop.submit(policy=policy)
    shop.advance(days=1)
    [item] = order_items(shop.view("o1"))
    assert "logistics refused the parcel (over capacity), and no other warehouse has the goods" in item.problem
    assert item.command == "orderwright orders release o1 --reason NO_WAREHOUSE"
    assert len(shop.world.requests(PickParcel)) == 1

    shop.release()
    assert (shop.holds(), len(shop.world.requests(PickParcel))) == (["NO_WAREHOUSE"], 2)
    shop.remote["logistics"].behave(refused_pick_share=0)
    shop.release()
    shop.finish_picks("logistics")
    assert shop.amounts("captures") == [4499]


def test_releasing_another_hold_does_not_try_the_warehouse_again(shop):
    shop.stock_up("staff")
    shop.submit()
    shop.do(c.HoldOrder("o1"))
    shop.release()
    shop.do(c.ReportShortPick("o1", parcel=2, lines={2: 1}))
    assert (shop.holds(), len(shop.world.requests(PickParcel))) == (["NO_WAREHOUSE"], 1)


def test_an_order_with_a_backorder_is_held_when_only_the_refusing_warehouse_gets_the_goods(open_shop):
    shop = open_shop(LOGISTICS, STAFF)
    shop.remote["logistics"].behave(refused_pick_share=1)
    shop.receive("cup", 3, "logistics")
    shop.receive("cup", 3, "staff")
    shop.submit()
    assert (shop.parcel_warehouses(), shop.holds()) == (["staff"], [])
    shop.receive("pot", 1, "logistics")
    shop.work()
    assert (shop.holds(), shop.dead_letters(), shop.stock("pot", "logistics").available()) == (["NO_WAREHOUSE"], {}, 1)


def test_each_warehouse_is_asked_once_if_all_refuse(open_shop):
    shop = open_shop(LOGISTICS, SUPPLIER)
    shop.stock_up("logistics")
    for service in shop.remote.values():
        service.behave(refused_pick_share=1)
    shop.submit()
    assert [request.warehouse for request, _ in shop.world.requests(PickParcel)] == ["logistics", "supplier"]
    shop.do(c.CancelOrder("o1"))
    assert shop.view("o1").order.closed == "cancelled"


def test_units_that_a_supplier_lacks_ship_from_elsewhere(open_shop):
    shop = open_shop({**SUPPLIER, "service": "manual"}, LOGISTICS)
    shop.stock_up("logistics")
    shop.submit()
    shop.do(c.ReportShortPick("o1", lines={2: 1}))
    assert shop.parcel_warehouses() == ["supplier", "logistics"]


def test_an_unknown_outcome_is_not_a_refusal(shop):
    shop.stock_up("staff")
    shop.world.faults[PickParcel] = [OutcomeUnknown("timed out")] * 9
    shop.submit()
    assert (shop.parcel_warehouses(), list(shop.dead_letters())) == (["logistics"], ["o1/pick/1/1"])
    assert shop.stock("cup", "logistics").allocated == 3


def test_a_refusal_by_the_only_service_holds_the_parcel(open_shop):
    shop = open_shop({"id": "north"}, {"id": "south"}, warehouse_service="https://default.example")
    shop.stock_up("north")
    shop.stock_up("south")
    shop.world.services.behave(refused_pick_share=1)
    shop.submit()
    assert (shop.parcel_warehouses(), shop.holds()) == (["north"], ["OTHER"])
    shop.world.services.behave(refused_pick_share=0)
    shop.release()
    assert [row["key"] for row in shop.ledger("picks")] == ["o1+1:pick:2"]


@pytest.mark.parametrize(
    ("removed", "finding"), [("PickRefused", "without a refusal"), ("HoldReleased", "could not ship it before")]
)
def test_the_checker_detects_wrong_routing(shop, removed, finding):
    shop.submit()
    shop.release()
    evidence = shop.evidence()
    evidence.orders["o1"][:] = [event for event in evidence.orders["o1"] if event.type != removed]
    assert any(finding in text for _, text in parcels_ship_once(evidence))
