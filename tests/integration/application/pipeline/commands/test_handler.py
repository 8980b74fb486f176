"""Test operator commands that run while workers change the same orders."""

from functools import partial

import pytest

from orderwright.application.back_office.orders.commands import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.back_office.stock.commands import AdjustStock, ReceiveStock
from orderwright.application.pipeline.commands.command import Command
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused, OutcomeUnknown, Poison
from orderwright.domain.outside import Request
from orderwright.domain.process.core.jobs import Step
from tests.kit.shop.faulty_stores import AFTER
from tests.kit.shop.pipeline import FAST_RETRIES, PostgresPipeline, drive, expedite_runs

CANCEL, HOLD, RELEASE = CancelOrder("o1"), HoldOrder("o1"), ReleaseOrder("o1")


def is_waiting(shop: PostgresPipeline, order_id: str) -> bool:
    return bool(shop.view(order_id).order.backorders)


def command(shop: PostgresPipeline, request: Command, key: str = "c1") -> tuple[str, ...]:
    return shop.handler.execute(request, key=key, actor="ada").events


def adjust(shop: PostgresPipeline, quantity: int, key: str = "a1") -> tuple[str, ...]:
    return command(shop, AdjustStock("north", "cup", quantity, reason="counted"), key)


def test_cancellation_sends_wake_ups_for_follow_up_jobs(shop: PostgresPipeline) -> None:
    shop.place("o1")
    shop.worker()
    assert command(shop, CANCEL) == ("CancellationRequested",)
    drive(shop, lambda: shop.closed("o1") and shop.is_idle())
    assert {"LinesCancelled", "OrderClosed"} <= set(shop.event_types("o1"))


def test_a_hold_stops_the_order_and_its_release_wakes_it(shop: PostgresPipeline) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    assert command(shop, HOLD, "h") == ("HoldPlaced",)
    assert shop.is_idle()
    shop.worker()
    assert command(shop, RELEASE, "r") == ("HoldReleased",)
    drive(shop, lambda: shop.closed("o1"))


def test_repeated_command_has_no_effect(shop: PostgresPipeline) -> None:
    shop.place("o1")
    assert command(shop, HOLD, "h") == ("HoldPlaced",)
    assert command(shop, RELEASE, "r") == ("HoldReleased",)
    assert command(shop, HOLD, "h") == ()
    assert shop.event_types("o1") == ["OrderPlaced", "HoldPlaced", "HoldReleased"]


def test_duplicate_is_not_rejected_after_the_state_has_changed(shop: PostgresPipeline) -> None:
    shop.receive("cup", 5)
    assert adjust(shop, -5) == ("StockAdjusted",)
    assert adjust(shop, -5) == ()
    with pytest.raises(CommandRefused):
        adjust(shop, -5, "a2")
    with pytest.raises(CommandRefused):
        adjust(shop, -5, "a2")


def test_retry_after_a_lost_response_applies_once(shop: PostgresPipeline) -> None:
    shop.place("o1")
    shop.store.faults.queued["append"] = [AFTER]
    with pytest.raises(Exception, match="lost"):
        command(shop, CANCEL)
    assert command(shop, CANCEL) == ()
    assert shop.event_types("o1").count("CancellationRequested") == 1
    shop.worker()
    expedite_runs(shop)
    drive(shop, lambda: shop.closed("o1"))


def test_unknown_order_is_rejected(shop: PostgresPipeline) -> None:
    with pytest.raises(CommandRefused, match="no order"):
        command(shop, CancelOrder("nobody"))


def test_command_is_retried_after_a_conflict_with_a_worker(shop: PostgresPipeline) -> None:
    shop.place("o1")
    worker = shop.worker()
    looked: list[int] = []

    class SlowCancel(CancelOrder):
        def decide(self, view, context):
            if not looked:
                shop.wake(worker, "o1")
                drive(shop, lambda: "RiskAssessed" in shop.event_types("o1"))
            looked.append(1)
            return super().decide(view, context)

    assert command(shop, SlowCancel("o1")) == ("CancellationRequested",)
    assert len(looked) == 2


def test_received_stock_wakes_backorders_oldest_first(shop: PostgresPipeline) -> None:
    shop.worker()
    for order_id in ("o1", "o2", "o3"):
        shop.place(order_id)
        shop.send_wakeups([("risk", order_id)])
        drive(shop, partial(is_waiting, shop, order_id))
    shop.receive("pot")
    drive(shop, lambda: shop.view("o3").order.plans > 1)
    shop.receive("cup", 3)
    drive(shop, lambda: shop.closed("o1"))
    assert [bool(shop.view(order_id).order.backorders) for order_id in ("o1", "o2", "o3")] == [False, True, True]
    shop.receive("cup", 6)
    drive(shop, lambda: shop.closed("o2", "o3") and shop.is_idle())
    assert (shop.stock().on_hand, shop.stock().backordered, shop.stock("pot").on_hand) == (0, 0, 997)


def test_stock_released_by_a_cancellation_goes_to_backorders(shop: PostgresPipeline) -> None:
    shop.receive("pot")
    shop.receive("cup", 3)
    shop.worker()
    shop.place("o1", "o2")
    shop.world.after_call[outside.BuyLabel] = lambda: command(shop, HOLD, "h")
    shop.send_wakeups([("risk", "o1")])
    drive(shop, lambda: "HoldPlaced" in shop.event_types("o1") and "LabelPurchased" in shop.event_types("o1"))
    shop.send_wakeups([("risk", "o2")])
    drive(shop, lambda: bool(shop.view("o2").order.backorders))
    command(shop, CANCEL)
    drive(shop, lambda: shop.closed("o1", "o2"))
    assert shop.stock().on_hand == 0


def test_filling_a_backorder_does_not_wake_later_backorders_again(
    shop: PostgresPipeline, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The delivery woke them all; more wake-ups would grow with the square of the queue."""
    orders, wakeups, send_wakeups = (
        [f"o{number:02}" for number in range(30)],
        list[tuple[str, str]](),
        shop.send_wakeups,
    )
    monkeypatch.setattr(
        shop, "send_wakeups", lambda pairs: send_wakeups(wakeups.extend(pairs) or wakeups[-len(pairs) :])
    )
    shop.receive("pot")
    shop.worker()
    shop.place(*orders)
    send_wakeups([("risk", order_id) for order_id in orders])
    drive(shop, lambda: shop.stock().backordered == 3 * len(orders))
    shop.receive("cup", 3 * len(orders))
    drive(shop, lambda: shop.closed(*orders))
    assert [order_id for step, order_id in wakeups if step == "allocate"] == []


def test_repeated_delivery_with_a_different_quantity_is_rejected(shop: PostgresPipeline) -> None:
    assert receive(shop, 100, "truck-1") == ("StockReceived",)
    assert receive(shop, 100, "truck-1") == ()
    with pytest.raises(CommandRefused, match="with 100 units before"):
        receive(shop, 50, "truck-1")


def receive(shop: PostgresPipeline, quantity: int, delivery: str) -> tuple[str, ...]:
    return command(shop, ReceiveStock("north", "cup", quantity, delivery=delivery))


def in_trouble(shop: PostgresPipeline, kind: type[Request], error: Exception) -> None:
    """An order with a dead run."""
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.world.faults[kind] = [error] * FAST_RETRIES.attempts
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: [row.state for row in shop.store.runs()] == ["dead"])


def test_hold_and_release_do_not_retry_a_dead_letter(shop: PostgresPipeline) -> None:
    in_trouble(shop, outside.AssessRisk, Poison("no"))
    assert command(shop, HOLD, "h") == ("HoldPlaced",)
    assert [row.state for row in shop.store.runs()] == ["dead"]
    assert command(shop, RELEASE, "r") == ("HoldReleased",)
    assert [(row.key.step, row.state) for row in shop.store.runs()] == [(Step.RISK, "dead")]


def test_order_with_a_dead_letter_can_be_cancelled(shop: PostgresPipeline) -> None:
    in_trouble(shop, outside.AssessRisk, Poison("no"))
    done = shop.handler.execute(CANCEL, key="c", actor="ada")
    assert (done.events, done.awaited) == (("CancellationRequested",), ())
    drive(shop, lambda: shop.closed("o1") and shop.is_idle())


def test_cancellation_reports_the_unknown_outcome_it_waits_for(shop: PostgresPipeline) -> None:
    in_trouble(shop, outside.BuyLabel, OutcomeUnknown("lost"))
    done = shop.handler.execute(CANCEL, key="c", actor="ada")
    assert (done.events, done.awaited) == (("CancellationRequested",), ("o1+1:label:1",))
    again = shop.handler.execute(CANCEL, key="c2", actor="ada")
    assert (again.events, again.awaited) == ((), ("o1+1:label:1",))
    assert [(row.key.step, row.state) for row in shop.store.runs()] == [(Step.LABEL, "dead")]
