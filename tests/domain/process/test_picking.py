"""A parcel at the warehouse: on a list, at a service, off it again; sent in part, sent anyway, and never on money that cannot pay."""

from typing import Any

import pytest

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain import process as processes
from orderwright.domain import stock as stocks
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import HoldReason
from orderwright.domain.process import Policy, shipment_reports, steps
from orderwright.domain.process.runs import Step
from orderwright.domain.process.steps import picking
from orderwright.domain.values import Money, Units
from tests.domain.process.test_corrections import CUPS_NORTH, POTS_NORTH, a_shop, bring, captured, place, work_until
from tests.domain.simulation import START, Pipeline

CUP = Units(line=1, sku="cup", quantity=1)


def a_warehouse(sender: fulfillments.Sender, *, one_capture: bool = False, **stock: int) -> Pipeline:
    """An order of three cups and a pot, about to be sent."""
    shop = a_shop(**stock, one_capture=one_capture)
    shop.policy = Policy(sender=sender, one_capture=one_capture)
    place(shop)
    return shop


def parcel(shop: Pipeline, number: int = 1) -> fulfillments.Fulfillment:
    return shop.views["o1"].fulfillments[number]


def on_the_list(shop: Pipeline) -> Pipeline:
    work_until(shop, lambda: shop.views["o1"].fulfillments and parcel(shop).picking)
    return shop


def wanted(shop: Pipeline) -> set[Step]:
    return {want.key.step for want in shop.wants("o1")}


def told(shop: Pipeline) -> list[str]:
    return [type(event).__name__ for _, event in shop.told]


def test_a_person_finds_a_parcel_on_the_list_and_says_when_it_has_left() -> None:
    shop = on_the_list(a_warehouse("person"))
    shop.settle()
    assert captured(shop) == 0
    shop.report("o1", 1, shipment_reports.shipped)
    shop.settle()
    assert captured(shop) == 4499
    assert shop.views["o1"].order.closed == "delivered"
    assert shop.stock(CUPS_NORTH).on_hand == 0


def test_saying_it_twice_does_nothing() -> None:
    shop = on_the_list(a_warehouse("person"))
    shop.report("o1", 1, shipment_reports.shipped)
    before = len(shop.told)
    shop.report("o1", 1, shipment_reports.shipped, tracking="another")
    assert len(shop.told) == before


def test_what_is_held_or_cancelled_leaves_the_list() -> None:
    shop = on_the_list(a_warehouse("person"))
    shop.hold("o1", HoldReason.OTHER, None)
    shop.settle()
    assert not parcel(shop).picking
    shop.release("o1")
    shop.settle()
    assert parcel(shop).picking
    shop.cancel("o1")
    shop.settle()
    assert shop.views["o1"].order.closed == "cancelled"


def test_a_parcel_that_left_although_it_was_cancelled_is_told_once_and_costs_the_customer_nothing() -> None:
    shop = on_the_list(a_warehouse("person"))
    shop.cancel("o1")
    shop.settle()
    shop.report("o1", 1, shipment_reports.shipped)
    shop.report("o1", 1, shipment_reports.shipped)
    shop.settle()
    assert told(shop).count("SentAnyway") == 1
    assert captured(shop) == 0


def test_the_rest_of_a_parcel_comes_in_another_one_and_keeps_its_goods() -> None:
    shop = on_the_list(a_warehouse("person"))
    shop.report("o1", 1, shipment_reports.shipped, units=[CUP])
    assert shop.stock(CUPS_NORTH).allocations == {"o1+2": 2}
    shop.settle()
    assert parcel(shop, 2).picking
    shop.report("o1", 2, shipment_reports.shipped)
    shop.settle()
    assert captured(shop) == 4499


def test_an_empty_shelf_is_empty_for_everybody() -> None:
    shop = on_the_list(a_warehouse("person", cups=9))
    shop.report("o1", 1, picking.short, missing=[CUP])
    assert shop.stock(CUPS_NORTH) == stocks.Stock(on_hand=2, allocated=2, allocations={"o1+1": 2})
    shop.settle()
    assert [one.units.quantity for one in shop.views["o1"].order.backorders] == [1]


def test_more_than_is_in_the_parcel_cannot_be_missing() -> None:
    view = on_the_list(a_warehouse("person")).views["o1"]
    for line, quantity in ((1, 4), (3, 1)):
        some = [Units(line=line, sku="", quantity=quantity)]
        with pytest.raises(CommandRefused, match=f"of line {line}"):
            picking.short(view, 1, some, "joe", steps.Context(now=shop_time(view)))


def shop_time(view: processes.OrderView) -> Any:
    return view.order.placed.placed_at if view.order.placed else None


def test_what_went_by_another_carrier_is_taken_for_delivered_in_the_end() -> None:
    shop = on_the_list(a_warehouse("person"))
    shop.report("o1", 1, shipment_reports.shipped, tracking="1Z 999", carrier="UPS")
    shop.work(20)
    assert not any(isinstance(request, outside.TrackParcel) for request in shop.world.acted)
    assert not parcel(shop).delivered
    shop.wait(24 * 15)
    shop.settle()
    assert parcel(shop).delivered


def test_where_people_buy_the_labels_there_is_none_to_take_back() -> None:
    bought = fulfillments.LabelPurchased(
        key="k", tracking="o1+1", carrier="", cost=Money(amount=0, currency="XXX"), at=START, followed=False
    )
    named = fulfillments.TrackingNamed(tracking="1Z 999", carrier="UPS", by="joe", at=START)
    state = fulfillments.DECIDER.fold([bought, named])
    assert (state.tracking, state.useless_label()) == ("1Z 999", "")


def test_our_carrier_takes_back_the_label_of_what_went_by_another() -> None:
    shop = on_the_list(a_warehouse("person"))
    label = parcel(shop).tracking
    shop.report("o1", 1, shipment_reports.shipped, tracking="1Z 999", carrier="UPS")
    shop.settle()
    [back] = [request for request in shop.world.acted if isinstance(request, outside.RefundLabel)]
    assert (back.tracking, parcel(shop).tracking) == (label, "1Z 999")
    shop.wait(24 * 15)
    shop.settle()
    assert shop.views["o1"].order.closed == "delivered"


def test_a_service_is_asked_followed_and_believed() -> None:
    shop = a_warehouse("service")
    shop.settle()
    assert shop.views["o1"].order.closed == "delivered"
    picks = [request for request in shop.world.acted if isinstance(request, outside.PickParcel)]
    assert [(pick.fulfillment_id, pick.tracking) for pick in picks] == [("o1+1", "T-o1+1:label:1")]


def test_a_cancellation_waits_for_the_word_of_the_service() -> None:
    shop = on_the_list(a_warehouse("service"))
    shop.cancel("o1")
    assert Step.STAND_DOWN in wanted(shop)
    assert Step.CANCEL not in wanted(shop)
    shop.settle()
    assert shop.views["o1"].order.closed == "cancelled"
    assert captured(shop) == 0


def test_what_the_service_has_sent_already_is_paid_for() -> None:
    shop = on_the_list(a_warehouse("service"))
    shop.world.sent.add(parcel(shop).pick)
    shop.cancel("o1")
    shop.settle()
    assert "StandDownRefused" in told(shop)
    assert "CancellationRefused" in told(shop)
    assert captured(shop) == 4499


def test_where_an_authorization_is_captured_once_the_next_parcel_waits_for_another() -> None:
    shop = a_warehouse("person", one_capture=True, cups=0)
    work_until(shop, lambda: shop.views["o1"].fulfillments and parcel(shop).picking)
    bring(shop, CUPS_NORTH, 3)
    shop.wait(1)
    shop.settle()
    assert not parcel(shop, 2).picking, "it would leave on money that is gone with the first"
    shop.report("o1", 1, shipment_reports.shipped)
    shop.settle()
    assert parcel(shop, 2).picking
    shop.report("o1", 2, shipment_reports.shipped)
    shop.settle()
    assert captured(shop) == 4499
    assert shop.stock(POTS_NORTH).on_hand == 0
