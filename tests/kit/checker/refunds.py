"""Refund invariant (K40): every refund was approved, is covered by a capture, and is paid once.

Staff also never repay more than the shop can have received. Promised money does not count.
"""

from collections import Counter

from tests.kit.checker.evidence import Event, Evidence, Row
from tests.kit.checker.payment_status import paid_for_gateway_share
from tests.kit.checker.reference_model import OrderModel, fold
from tests.kit.checker.restores import confirmed_refunds, is_among, lost_calls
from tests.kit.checker.verdict import Findings


def refunds_are_exact(evidence: Evidence) -> Findings:
    """Check refunds against the events after each approval, and against the gateway's ledger."""
    for order_id, events in evidence.orders.items():
        model = OrderModel(order_id)
        for event in events:
            model.apply(event)
            if event.type == "RefundPromised":
                yield from ((order_id, f"{problem} at {event.position}") for problem in _excess_refunds(model))
        yield from ((order_id, problem) for problem in _excess_repayments(model, events))
    yield from _compare_with_ledger(evidence)
    yield from _unpaid_refunds(evidence)


def _excess_refunds(model: OrderModel) -> list[str]:
    """Report parcels whose approved refunds, excluding withdrawn ones, exceed the captured amount."""
    approved, captured = Counter[str](), model.captured | model.surcharges
    for (_, parcel), share in model.refunds.items():
        approved[parcel] += share.amount if share.state != "withdrawn" else 0
    return [
        f"approved refunds of {amount} exceed the {captured.get(parcel, 0)} captured for {parcel}"
        for parcel, amount in approved.items()
        if amount > captured.get(parcel, 0)
    ]


def _excess_repayments(model: OrderModel, events: list[Event]) -> list[str]:
    """Report repayments outside the gateway that, with the gateway's refunds, exceed all that can have arrived."""
    debts = [event.data for event in events if event.type == "MoneyOwedSettled"]
    repaid = sum(debt["amount"]["amount"] for debt in debts if debt["debt"] == "outside")
    if not repaid or any(event.type in {"ShopOrderRead", "ShopChangeDetected"} for event in events):
        return []  # a shop reports its own payments
    parts = model.placed.get("settled", [])
    cash = model.placed.get("cash_on_delivery", 0)
    promised = max(cash, sum(part["amount"] for part in parts if part.get("paid_later")))
    received = sum(part["amount"] for part in parts) - promised + paid_for_gateway_share(model, events)
    received += sum(event.data["amount"]["amount"] for event in events if event.type == "AwaitedPaymentReceived")
    received -= sum(event.data["amount"]["amount"] for event in events if event.type == "RecordedPaymentReversed")
    if any(event.type in {"HandedOver", "SentAnyway"} for event in events):
        received += cash
    returned = repaid + sum(share.amount for share in model.refunds.values() if share.state == "refunded")
    return [f"{returned} went back, but at most {received} was received"] if returned > received else []


def _compare_with_ledger(evidence: Evidence) -> Findings:
    """Check that no capture is over-refunded, each share is refunded once, and each refund has an event."""
    captures = {row["reference"]: row for row in evidence.ledger_rows("captures")}
    by_reference = {event.data["reference"]: event.data for event in evidence.of_type("Refunded")}
    failed_later = {event.data["key"] for event in evidence.of_type("RefundBounced")}
    refunded, runs, lost = Counter[str](), Counter[str](), lost_calls(evidence, "refund")
    confirmed = confirmed_refunds(evidence)
    for row in evidence.ledger_rows("refunds"):
        refunded[row["capture"]] += 0 if row.get("failed") else row["amount"]
        run = row["key"].rpartition(":")[0]
        runs[run] += row["key"] not in failed_later and not (is_among(row, lost) and run in confirmed)
        recorded = by_reference.pop(row["reference"], None)
        if recorded is not None and not _matches(row, recorded):
            yield (
                row["reference"],
                f"is {row['amount']} {row['currency']} under {row['key']}, the event says {recorded}",
            )
        if recorded is None and not is_among(row, lost) and not _is_in_flight(evidence, row):
            yield row["reference"], f"refunded {row['amount']} for {row['order_id']} without an event"
    for reference, amount in refunded.items():
        if amount > captures[reference]["amount"]:
            yield reference, f"captured {captures[reference]['amount']} but refunded {amount}"
    yield from ((run, f"was refunded {count} times") for run, count in runs.items() if count > 1)
    yield from ((reference, "is not in the gateway's ledger") for reference in by_reference)


def _matches(row: Row, recorded: Row) -> bool:
    amount = {"amount": row["amount"], "currency": row["currency"]}
    order_id = recorded["fulfillment_id"].partition("+")[0]
    return (recorded["key"], recorded["amount"], order_id) == (row["key"], amount, row["order_id"])


def _is_in_flight(evidence: Evidence, row: Row) -> bool:
    """Return whether the response to this refund is still outstanding."""
    return fold(row["order_id"], evidence.orders.get(row["order_id"], [])).refunding == row["key"]


def _unpaid_refunds(evidence: Evidence) -> Findings:
    """Check that every approved refund is paid, has a job, or is a dead letter."""
    with_refund_job = {row["order_id"] for row in evidence.rows("step_runs") if row["step"] == "refund"}
    for order_id, events in evidence.orders.items():
        for (number, parcel), share in fold(order_id, events).refunds.items():
            if share.state in ("owed", "refused", "bounced") and order_id not in with_refund_job:
                yield order_id, f"owes {share.amount} of refund {number} for {parcel} but has no refund job"
