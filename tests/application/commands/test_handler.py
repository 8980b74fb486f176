"""Commands that run while workers change the same orders."""

from functools import partial

import pytest

from orderwright.application.commands.command import Command
from orderwright.application.commands.orders import CancelOrder, HoldOrder, ReleaseOrder
from orderwright.application.commands.stock import AdjustStock, ReceiveStock
from orderwright.domain import outside
from orderwright.domain.errors import CommandRefused, OutcomeUnknown, Poison
from orderwright.domain.outside import Request
from orderwright.domain.process.runs import Step
from tests.support.faulty_stores import AFTER
from tests.support.shop import EAGER, PostgresShop, drive, hasten

CANCEL, HOLD, RELEASE = CancelOrder("o1"), HoldOrder("o1"), ReleaseOrder("o1")


def is_waiting(shop: PostgresShop, order_id: str) -> bool:
    return bool(shop.view(order_id).order.backorders)


def command(shop: PostgresShop, request: Command, key: str = "c1") -> tuple[str, ...]:
    return shop.handler.execute(request, key=key, actor="ada").events


def adjust(shop: PostgresShop, quantity: int, key: str = "a1") -> tuple[str, ...]:
    return command(shop, AdjustStock("north", "cup", quantity, reason="counted"), key)


def test_an_order_is_cancelled_and_the_work_that_follows_is_announced(shop: PostgresShop) -> None:
    shop.place("o1")
    shop.worker()
    assert command(shop, CANCEL) == ("CancellationRequested",)
    drive(shop, lambda: shop.closed("o1") and shop.at_rest())
    assert {"LinesCancelled", "OrderClosed"} <= set(shop.names("o1"))


def test_a_hold_stops_the_order_and_its_release_wakes_it(shop: PostgresShop) -> None:
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    assert command(shop, HOLD, "h") == ("HoldPlaced",)
    assert shop.at_rest()
    shop.worker()
    assert command(shop, RELEASE, "r") == ("HoldReleased",)
    drive(shop, lambda: shop.closed("o1"))


def test_a_command_that_is_repeated_does_nothing(shop: PostgresShop) -> None:
    shop.place("o1")
    assert command(shop, HOLD, "h") == ("HoldPlaced",)
    assert command(shop, RELEASE, "r") == ("HoldReleased",)
    assert command(shop, HOLD, "h") == ()
    assert shop.names("o1") == ["OrderPlaced", "HoldPlaced", "HoldReleased"]


def test_a_repeat_is_no_refusal_even_if_the_command_could_not_be_done_again(shop: PostgresShop) -> None:
    shop.receive("cup", 5)
    assert adjust(shop, -5) == ("StockAdjusted",)
    assert adjust(shop, -5) == ()
    with pytest.raises(CommandRefused):
        adjust(shop, -5, "a2")
    with pytest.raises(CommandRefused):
        adjust(shop, -5, "a2")


def test_a_command_whose_answer_was_lost_is_done_once_when_it_is_repeated(shop: PostgresShop) -> None:
    shop.place("o1")
    shop.store.faults.of["append"] = [AFTER]
    with pytest.raises(Exception, match="lost"):
        command(shop, CANCEL)
    assert command(shop, CANCEL) == ()
    assert shop.names("o1").count("CancellationRequested") == 1
    shop.worker()
    hasten(shop)
    drive(shop, lambda: shop.closed("o1"))


def test_there_is_no_order_to_change(shop: PostgresShop) -> None:
    with pytest.raises(CommandRefused, match="no order"):
        command(shop, CancelOrder("nobody"))


def test_a_command_decides_again_when_a_worker_was_faster(shop: PostgresShop) -> None:
    shop.place("o1")
    worker = shop.worker()
    looked: list[int] = []

    class SlowCancel(CancelOrder):
        def decide(self, view, context):
            if not looked:
                shop.wake(worker, "o1")
                drive(shop, lambda: "RiskAssessed" in shop.names("o1"))
            looked.append(1)
            return super().decide(view, context)

    assert command(shop, SlowCancel("o1")) == ("CancellationRequested",)
    assert len(looked) == 2


def test_what_comes_in_wakes_the_orders_that_wait_for_it_in_the_order_of_their_waiting(shop: PostgresShop) -> None:
    shop.worker()
    for order_id in ("o1", "o2", "o3"):
        shop.place(order_id)
        shop.announce([("risk", order_id)])
        drive(shop, partial(is_waiting, shop, order_id))
    shop.receive("pot")
    drive(shop, lambda: shop.view("o3").order.plans > 1)
    shop.receive("cup", 3)
    drive(shop, lambda: shop.closed("o1"))
    assert [bool(shop.view(order_id).order.backorders) for order_id in ("o1", "o2", "o3")] == [False, True, True]
    shop.receive("cup", 6)
    drive(shop, lambda: shop.closed("o2", "o3") and shop.at_rest())
    assert (shop.stock().on_hand, shop.stock().backordered, shop.stock("pot").on_hand) == (0, 0, 997)


def test_stock_that_is_set_free_by_a_cancellation_goes_to_who_waits_for_it(shop: PostgresShop) -> None:
    shop.receive("pot")
    shop.receive("cup", 3)
    shop.worker()
    shop.place("o1", "o2")
    shop.world.meanwhile[outside.BuyLabel] = lambda: command(shop, HOLD, "h")
    shop.announce([("risk", "o1")])
    drive(shop, lambda: "HoldPlaced" in shop.names("o1") and "LabelPurchased" in shop.names("o1"))
    shop.announce([("risk", "o2")])
    drive(shop, lambda: bool(shop.view("o2").order.backorders))
    command(shop, CANCEL)
    drive(shop, lambda: shop.closed("o1", "o2"))
    assert shop.stock().on_hand == 0


def test_who_is_served_from_a_long_queue_does_not_wake_those_behind_him_again(
    shop: PostgresShop, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The delivery woke them all; more wake-ups would grow with the square of the queue."""
    orders, woken, announce = [f"o{number:02}" for number in range(30)], list[tuple[str, str]](), shop.announce
    monkeypatch.setattr(shop, "announce", lambda pairs: announce(woken.extend(pairs) or woken[-len(pairs) :]))
    shop.receive("pot")
    shop.worker()
    shop.place(*orders)
    announce([("risk", order_id) for order_id in orders])
    drive(shop, lambda: shop.stock().backordered == 3 * len(orders))
    shop.receive("cup", 3 * len(orders))
    drive(shop, lambda: shop.closed(*orders))
    assert [order_id for step, order_id in woken if step == "allocate"] == []


def test_a_delivery_that_comes_again_with_another_quantity_is_refused(shop: PostgresShop) -> None:
    assert receive(shop, 100, "truck-1") == ("StockReceived",)
    assert receive(shop, 100, "truck-1") == ()
    with pytest.raises(CommandRefused, match="with 100 units before"):
        receive(shop, 50, "truck-1")


def receive(shop: PostgresShop, quantity: int, delivery: str) -> tuple[str, ...]:
    return command(shop, ReceiveStock("north", "cup", quantity, delivery=delivery))


def in_trouble(shop: PostgresShop, kind: type[Request], error: Exception) -> None:
    """An order with a dead run."""
    shop.receive("cup")
    shop.receive("pot")
    shop.place("o1")
    shop.world.faults[kind] = [error] * EAGER.attempts
    shop.wake(shop.worker(), "o1")
    drive(shop, lambda: [row.state for row in shop.store.runs()] == ["dead"])


def test_an_order_in_trouble_can_be_held_and_released_and_its_dead_run_stays_dead(shop: PostgresShop) -> None:
    in_trouble(shop, outside.AssessRisk, Poison("no"))
    assert command(shop, HOLD, "h") == ("HoldPlaced",)
    assert [row.state for row in shop.store.runs()] == ["dead"]
    assert command(shop, RELEASE, "r") == ("HoldReleased",)
    assert [(row.key.step, row.state) for row in shop.store.runs()] == [(Step.RISK, "dead")]


def test_an_order_in_trouble_can_be_cancelled(shop: PostgresShop) -> None:
    in_trouble(shop, outside.AssessRisk, Poison("no"))
    done = shop.handler.execute(CANCEL, key="c", actor="ada")
    assert (done.events, done.awaited) == (("CancellationRequested",), ())
    drive(shop, lambda: shop.closed("o1") and shop.at_rest())


def test_a_cancellation_that_waits_for_an_unknown_outcome_says_so(shop: PostgresShop) -> None:
    in_trouble(shop, outside.BuyLabel, OutcomeUnknown("lost"))
    done = shop.handler.execute(CANCEL, key="c", actor="ada")
    assert (done.events, done.awaited) == (("CancellationRequested",), ("o1+1:label:1",))
    again = shop.handler.execute(CANCEL, key="c2", actor="ada")
    assert (again.events, again.awaited) == ((), ("o1+1:label:1",))
    assert [(row.key.step, row.state) for row in shop.store.runs()] == [(Step.LABEL, "dead")]
