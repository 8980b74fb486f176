"""Tests for manual and warehouse service picking: shipment reports, short picks and pick cancellation."""

from typing import Any

import pytest
from msgspec.structs import replace

from orderwright.domain import fulfillment as fulfillments
from orderwright.domain import outside
from orderwright.domain import process as processes
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import HoldReason, Service
from orderwright.domain.process import Policy, mark_shipped, steps
from orderwright.domain.process.core.jobs import Step
from orderwright.domain.process.shipping import picking, short_picks
from orderwright.domain.values import Money, Units
from tests.kit.domain.example_order import CUPS_NORTH, POTS_NORTH, captured, make_shop, place, receive_stock, work_until
from tests.kit.domain.simulation import START, Pipeline
from tests.kit.orders import an_order

CUP = Units(line=1, sku="cup", quantity=1)


def shop_with_order(sender: fulfillments.Sender, *, one_capture: bool = False, **stock: int) -> Pipeline:
    """Return a pipeline with the example order placed, to be dispatched by `sender`."""
    shop = make_shop(**stock, one_capture=one_capture)
    shop.policy = Policy(sender=sender, one_capture=one_capture)
    place(shop)
    return shop


def parcel(shop: Pipeline, number: int = 1) -> fulfillments.Fulfillment:
    return shop.views["o1"].fulfillments[number]


def run_until_picking(shop: Pipeline) -> Pipeline:
    work_until(shop, lambda: shop.views["o1"].fulfillments and parcel(shop).picking)
    return shop


def scheduled_steps(shop: Pipeline) -> set[Step]:
    return {desired.key.step for desired in shop.desired_jobs("o1")}


def event_types(shop: Pipeline) -> list[str]:
    return [type(event).__name__ for _, event in shop.appended]


def test_manually_picked_parcel_is_captured_after_the_shipment_report() -> None:
    shop = run_until_picking(shop_with_order("person"))
    shop.run_until_idle()
    assert captured(shop) == 0
    shop.report("o1", 1, mark_shipped.report_shipment)
    shop.run_until_idle()
    assert captured(shop) == 4499
    assert shop.views["o1"].order.closed == "delivered"
    assert shop.stock(CUPS_NORTH).on_hand == 0


def test_duplicate_shipment_report_is_ignored() -> None:
    shop = run_until_picking(shop_with_order("person"))
    shop.report("o1", 1, mark_shipped.report_shipment)
    before = len(shop.appended)
    shop.report("o1", 1, mark_shipped.report_shipment, tracking="another")
    assert len(shop.appended) == before


def test_hold_or_cancellation_removes_the_parcel_from_the_pick_list() -> None:
    shop = run_until_picking(shop_with_order("person"))
    shop.hold("o1", HoldReason.OTHER, None)
    shop.run_until_idle()
    assert not parcel(shop).picking
    shop.release("o1")
    shop.run_until_idle()
    assert parcel(shop).picking
    shop.cancel("o1")
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "cancelled"


def test_shipment_after_cancellation_is_recorded_once_and_not_charged() -> None:
    shop = run_until_picking(shop_with_order("person"))
    shop.cancel("o1")
    shop.run_until_idle()
    shop.report("o1", 1, mark_shipped.report_shipment)
    shop.report("o1", 1, mark_shipped.report_shipment)
    shop.run_until_idle()
    assert event_types(shop).count("SentAnyway") == 1
    assert captured(shop) == 0


def test_partial_shipment_moves_the_remaining_allocation_to_a_new_parcel() -> None:
    shop = run_until_picking(shop_with_order("person"))
    shop.report("o1", 1, mark_shipped.report_shipment, units=[CUP])
    assert shop.stock(CUPS_NORTH).allocations == {"o1+2": 2}
    shop.run_until_idle()
    assert parcel(shop, 2).picking
    shop.report("o1", 2, mark_shipped.report_shipment)
    shop.run_until_idle()
    assert captured(shop) == 4499


def test_short_pick_writes_off_unallocated_stock() -> None:
    shop = run_until_picking(shop_with_order("person", cups=9))
    shop.report("o1", 1, short_picks.record_short_pick, missing=[CUP])
    stock = shop.stock(CUPS_NORTH)
    assert (stock.on_hand, stock.allocated, stock.allocations) == (2, 2, {"o1+1": 2})
    shop.run_until_idle()
    assert [backorder.units.quantity for backorder in shop.views["o1"].order.backorders] == [1]


def test_short_pick_cannot_exceed_the_parcel_contents() -> None:
    view = run_until_picking(shop_with_order("person")).views["o1"]
    for line, quantity in ((1, 4), (3, 1)):
        missing = [Units(line=line, sku="", quantity=quantity)]
        with pytest.raises(CommandRefused, match=f"of line {line}"):
            short_picks.record_short_pick(view, 1, missing, "joe", steps.Context(now=shop_time(view)))


def shop_time(view: processes.OrderView) -> Any:
    return view.order.placed.placed_at if view.order.placed else None


def test_untracked_parcel_is_assumed_delivered_after_the_timeout() -> None:
    shop = run_until_picking(shop_with_order("person"))
    shop.report("o1", 1, mark_shipped.report_shipment, tracking="1Z 999", carrier="UPS")
    shop.work(20)
    assert not any(isinstance(request, outside.TrackParcel) for request in shop.services.requests)
    assert not parcel(shop).delivered
    shop.wait(24 * 15)
    shop.run_until_idle()
    assert parcel(shop).delivered


def test_manual_label_is_not_refunded() -> None:
    bought = fulfillments.LabelPurchased(
        key="k", tracking="o1+1", carrier="", cost=Money(amount=0, currency="XXX"), at=START, followed=False
    )
    named = fulfillments.TrackingNamed(tracking="1Z 999", carrier="UPS", by="joe", at=START)
    state = fulfillments.DECIDER.fold([bought, named])
    assert (state.tracking, state.useless_label()) == ("1Z 999", "")


def test_unused_label_is_refunded_when_another_carrier_ships() -> None:
    shop = run_until_picking(shop_with_order("person"))
    label = parcel(shop).tracking
    shop.report("o1", 1, mark_shipped.report_shipment, tracking="1Z 999", carrier="UPS")
    shop.run_until_idle()
    [refund] = [request for request in shop.services.requests if isinstance(request, outside.RefundLabel)]
    assert (refund.tracking, parcel(shop).tracking) == (label, "1Z 999")
    shop.wait(24 * 15)
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "delivered"


def test_warehouse_service_ships_the_order() -> None:
    shop = shop_with_order("service")
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "delivered"
    picks = [request for request in shop.services.requests if isinstance(request, outside.PickParcel)]
    assert [(pick.fulfillment_id, pick.tracking) for pick in picks] == [("o1+1", "T-o1+1:label:1")]


def test_cancellation_waits_for_the_warehouse_response() -> None:
    shop = run_until_picking(shop_with_order("service"))
    shop.cancel("o1")
    assert Step.STAND_DOWN in scheduled_steps(shop)
    assert Step.CANCEL not in scheduled_steps(shop)
    shop.run_until_idle()
    assert shop.views["o1"].order.closed == "cancelled"
    assert captured(shop) == 0


def test_parcel_shipped_before_pick_cancellation_is_captured() -> None:
    shop = run_until_picking(shop_with_order("service"))
    shop.services.sent.add(parcel(shop).pick)
    shop.cancel("o1")
    shop.run_until_idle()
    assert "StandDownRefused" in event_types(shop)
    assert "CancellationRefused" in event_types(shop)
    assert captured(shop) == 4499


def test_second_pick_waits_for_reauthorization_with_a_single_capture_gateway() -> None:
    shop = shop_with_order("person", one_capture=True, cups=0)
    work_until(shop, lambda: shop.views["o1"].fulfillments and parcel(shop).picking)
    receive_stock(shop, CUPS_NORTH, 3)
    shop.wait(1)
    shop.run_until_idle()
    assert not parcel(shop, 2).picking, "the first parcel's capture will close the authorization"
    shop.report("o1", 1, mark_shipped.report_shipment)
    shop.run_until_idle()
    assert parcel(shop, 2).picking
    shop.report("o1", 2, mark_shipped.report_shipment)
    shop.run_until_idle()
    assert captured(shop) == 4499
    assert shop.stock(POTS_NORTH).on_hand == 0


def shop_with_pickup(**changes: Any) -> Pipeline:
    shop = make_shop()
    shop.policy = Policy(sender="service")
    shop.place(replace(an_order(), service=Service.PICK_UP, **changes))
    return run_until_picking(shop)


def test_a_warehouse_service_completes_a_store_pickup_without_a_label_or_staff() -> None:
    shop = shop_with_pickup()
    shop.run_until_idle()
    assert (captured(shop), shop.views["o1"].order.closed) == (4499, "delivered")
    assert "LabelStarted" not in event_types(shop)


@pytest.mark.parametrize(("tracking", "collected"), [("o1-1", True), ("1Z999", False)])
def test_the_reference_of_a_store_pickup_is_not_a_tracking_number(tracking: str, collected: bool) -> None:
    shop = shop_with_pickup()
    shop.report("o1", 1, picking.record_shipped, tracking=tracking, carrier="")
    assert (parcel(shop).handed_over, parcel(shop).delivered) == (True, collected)


@pytest.mark.parametrize("changes", [{"pickup_at": "north"}, {"country": "ZZ"}])
def test_staff_prepare_a_pickup_that_names_a_store_or_has_no_address(changes: dict[str, str]) -> None:
    assert not parcel(shop_with_pickup(**changes)).pick
