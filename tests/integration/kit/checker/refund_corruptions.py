"""Deliberate corruptions of a recorded history of picks and refunds, each with the invariant that must detect it."""

from collections.abc import Callable

from tests.kit.checker.mutable_evidence import MutableEvidence

Corruption = Callable[[MutableEvidence], object]


def approved_refunds_exceed_the_payment(run: MutableEvidence) -> None:
    run.insert_event(run.event("RefundPromised", "P-2"), run.event("RefundPromised", "P-2"), data={"number": 2})


def the_gateway_refunded_twice(run: MutableEvidence) -> None:
    row = run.ledger_row("refunds", order_id="P-2")
    run.ledger["refunds"].append({**row, "reference": "ref_again", "key": "P-2+1:refund:1:2"})


def a_refund_never_reached_the_gateway(run: MutableEvidence) -> None:
    run.ledger["refunds"].clear()


def the_gateway_refunded_another_amount(run: MutableEvidence) -> None:
    run.ledger_row("refunds", order_id="P-2")["amount"] -= 1


def an_approved_refund_was_never_paid(run: MutableEvidence) -> None:
    for kind in ("Refunded", "RefundStarted"):
        run.remove_event(run.event(kind, "P-2"))


def a_refund_is_missing_in_the_sums(run: MutableEvidence) -> None:
    run.ledger_row("refunds", order_id="P-2")["currency"] = "USD"


def a_refund_is_missing_in_the_read_model(run: MutableEvidence) -> None:
    run.row("order_summary_v1", order_id="P-2")["refunded"] = 0


def a_parcel_was_picked_twice(run: MutableEvidence) -> None:
    row = run.ledger_row("picks", fulfillment_id="P-2+1")
    run.ledger["picks"].append({**row, "reference": "pick_again", "key": "P-2+1:pick:2"})


def a_cancellation_never_reached_the_warehouse(run: MutableEvidence) -> None:
    run.ledger["stand_downs"].clear()


def a_parcel_was_picked_for_a_cancelled_order(run: MutableEvidence) -> None:
    requested, picked = run.event("CancellationRequested", "P-0"), run.event("PickStarted", "P-0+1")
    requested["position"], picked["position"] = picked["position"], requested["position"]


def a_pick_was_cancelled_without_cause(run: MutableEvidence) -> None:
    run.remove_event(run.event("CancellationRequested", "P-0"))


def a_parcel_is_still_in_the_warehouse(run: MutableEvidence) -> None:
    run.ledger_row("picks", fulfillment_id="P-2+1")["shipped_at"] = None


def a_handover_has_no_request(run: MutableEvidence) -> None:
    run.event("HandedOver", "P-2+1")["data"]["key"] = "P-2+1:scan:1"


def a_short_pick_was_not_written_off(run: MutableEvidence) -> None:
    run.remove_event(run.event("StockAdjusted", "EAST+TEA"))


def more_units_are_returned_than_shipped(run: MutableEvidence) -> None:
    closed, units = run.event("OrderClosed", "P-2"), [{"line": 1, "sku": "TEA", "quantity": 99}]
    data = {
        "number": 1,
        "units": units,
        "reason": "other",
        "warehouse": "EAST",
        "late": False,
        "by": "staff",
        "note": "",
    }
    run.insert_event(
        {**closed, "data": {"at": closed["data"]["at"]}},
        closed,
        stream="returns-P-2",
        type="ReturnRequested",
        data=data,
    )


REFUND_CORRUPTIONS: list[tuple[str, Corruption]] = [
    ("K40", approved_refunds_exceed_the_payment),
    ("K40", the_gateway_refunded_twice),
    ("K40", a_refund_never_reached_the_gateway),
    ("K40", the_gateway_refunded_another_amount),
    ("K40", an_approved_refund_was_never_paid),
    ("K11", a_refund_is_missing_in_the_sums),
    ("K16", a_refund_is_missing_in_the_read_model),
    ("K41", a_parcel_was_picked_twice),
    ("K41", a_cancellation_never_reached_the_warehouse),
    ("K41", a_parcel_was_picked_for_a_cancelled_order),
    ("K41", a_pick_was_cancelled_without_cause),
    ("K41", a_parcel_is_still_in_the_warehouse),
    ("K42", more_units_are_returned_than_shipped),
    ("K7", a_handover_has_no_request),
    ("K13", a_short_pick_was_not_written_off),
]
