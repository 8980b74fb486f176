"""Refund and warehouse scenarios with lost responses, short picks and cancellations."""

from tests.faults.mutants.harness import Harness, make_order
from tests.kit.checker.expect import Expect

IDLE_TIMEOUT_S = 9.0
ALL_CLOSED = Expect(all_closed=True, quiet_within_s=IDLE_TIMEOUT_S - 1, attempts=12)
AN_HOUR_MS = 3_600_000
LOST_RESPONSES = {"drop_after": 0.5}


def flaky_refunds(harness: Harness) -> Expect:
    """Issue refunds with lost and pending responses, then request more than was paid."""
    harness.open(
        *("worker", "relay", "projector"),
        settings={"attempts": "12"},
        faults_of={"refund": LOST_RESPONSES},
        pending_share=0.3,
        pending_ms=300,
    )
    harness.receive("TEA", 20)
    orders = [f"B-{number}" for number in range(4)]
    harness.submit([make_order(order_id) for order_id in orders])
    harness.wait_until(lambda: harness.count("OrderClosed") == len(orders))
    for order_id in orders:
        harness.refund(order_id, "--amount", "1.50")
        harness.refund(order_id, "--line", "1:1", "--earlier-refunds", "ignore")
    harness.refund(orders[0], "--all")
    harness.refund(orders[0], "--amount", "0.01")  # nothing is left
    harness.wait_until(lambda: harness.count("Refunded") >= 2 * len(orders) + 1)
    harness.await_idle(closed=len(orders), within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def sent_by_a_warehouse(harness: Harness) -> Expect:
    """Ship through a warehouse service with lost responses, a cancellation, a short pick and a refund."""
    harness.open(
        *("worker", "relay", "projector"),
        warehouse=True,
        settings={"attempts": "12"},
        faults_of={"pick": LOST_RESPONSES, "stand_down": LOST_RESPONSES},
        pick_ms=AN_HOUR_MS,
    )
    assert harness.simulator is not None
    harness.receive("TEA", 3)  # if stock remained after the short pick, the order would avoid this warehouse
    harness.submit([make_order("P-0")])
    harness.wait_until(lambda: harness.count("PickAccepted") == 1)
    harness.cancel("P-0")
    harness.wait_until(lambda: harness.count("LinesCancelled") == 1)
    harness.simulator.behave(pick_ms=0, short_share=1.0)
    harness.submit([make_order("P-1", ("TEA", 3, 900))])
    harness.wait_until(
        lambda: bool(harness.simulator and harness.simulator.rows("SELECT 1 FROM picks WHERE missing <> '[]'"))
    )
    harness.wait_until(lambda: harness.count("ShortPicked") == 1)
    harness.simulator.behave(short_share=0.0)
    harness.receive("TEA", 30)  # the shelf is empty
    harness.submit([make_order(f"P-{number}") for number in range(2, 6)])
    harness.wait_until(lambda: harness.count("Captured") == 5)
    harness.refund("P-2", "--all")
    harness.await_idle(closed=6, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def sent_in_boxes(harness: Harness) -> Expect:
    """Ship one order in three boxes. Cancel another one after a box that only the cancellation's response reports."""
    harness.open("relay", "projector", warehouse=True, pick_ms=AN_HOUR_MS)
    worker = harness.start("worker")
    harness.receive("TEA", 40)
    harness.submit([make_order(f"X-{number}", ("TEA", 3, 900)) for number in range(2)])
    harness.wait_until(lambda: harness.count("PickAccepted") == 2)
    for boxes in range(1, 4):
        harness.ship_unit("X-0+1", "TEA")
        harness.wait_until(lambda boxes=boxes: harness.count("HandedOver") >= boxes)
    harness.freeze(worker)
    harness.ship_unit("X-1+1", "TEA")
    harness.cancel("X-1")
    harness.thaw(worker)
    harness.wait_until(lambda: harness.count("LinesCancelled") == 1)
    for order_id, number in (("X-0", "2"), ("X-0", "3"), ("X-1", "2")):  # nobody tracks the warehouse's own labels
        harness.command("orders", "parcel", order_id, number, "delivered")
    harness.await_idle(closed=2, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


def single_capture(harness: Harness) -> Expect:
    """Ship two parcels at different times with a gateway that is configured as single-capture."""
    harness.open("worker", "relay", "projector", settings={"one_capture": "true"}, one_capture=True)
    harness.receive("TEA", 9)
    harness.submit([make_order("V-1", ("TEA", 1, 700), ("RARE", 1, 900))])
    harness.wait_until(lambda: harness.count("Captured") == 1)
    harness.receive("RARE", 1)
    harness.await_idle(closed=1, within_s=IDLE_TIMEOUT_S)
    return ALL_CLOSED


SCENARIOS = (flaky_refunds, sent_by_a_warehouse, sent_in_boxes, single_capture)
