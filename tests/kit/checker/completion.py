"""Completion invariants (K8, K18 to K20): no stuck orders, no leftover jobs, and every side effect exactly once."""

import re
from collections import Counter
from datetime import timedelta

from tests.kit.checker.custom_step_model import WAITING_STATES, fold_steps
from tests.kit.checker.event_log import NON_ORDER_CATEGORIES
from tests.kit.checker.evidence import Evidence, Row, parse_timestamp
from tests.kit.checker.reference_model import fold
from tests.kit.checker.restores import lost_events, remembered_emails
from tests.kit.checker.verdict import Findings

ALLOWED_AFTER_CLOSE = {
    *("RefundPromised", "RefundStarted", "Refunded", "RefundRefused", "RefundBounced", "RefundSettled"),
    *("OutcomeUnknown", "OperationNotDone", "SentAnyway", "PaymentSyncRequested", "PaymentSynced"),
    *("FraudAlertOpened", "FraudAlertClosed"),
    *("OrderClosed", "RiskAssessed", "HoldReleased", "CancellationRefused"),
    *("StepSucceeded", "StepFailed", "StepRetried", "StepDiscarded", "StepRestored"),
    *("OutsideRefundWithdrawn", "EarlierRefundsDecided"),
    *("AttentionDismissed", "OutsideRefundApproved", "MoneyOwedSettled", "ShopChangeDetected"),
    *("ShopOrderRead", "ShopRefundRecorded", "ParcelReported", "ShopConflictDetected", "ShopConflictResolved"),
    "ShopRefundRequested",
    *("AwaitedPaymentReceived", "RecordedPaymentReversed", "ShopPaymentReversed", "ExcessKept", "ReplacementUnpaid"),
    *("ProviderAssigned", "ProviderChangeDetected"),
    *("BankDetailsRecorded", "ReplacementCashChanged"),
    *("RecoveryRequested", "RecoveryChecked", "PaymentKeysReserved", "CommentAdded", "ServiceMessageReceived"),
    *("CheckRequested", "ContentsConfirmed", "TrackingCorrected", "DeliveryWithdrawn", "ParcelUnpacked"),
    *("ContactChanged", "EmailResendRequested", "AmountNoticePrepared", "LabelRateRefused"),
    "UnexpectedBoxReported",
    "ParcelPrinted",  # a download that began before the cancellation
}
_DELIVERY = {"Delivered", "Undelivered"}
_LABEL_REFUND = {"LabelRefundStarted", "LabelRefunded", "LabelRefundFailed", "CallNotDone"}
ALLOWED_AFTER_REPORT = {
    "SentAnyway": {"StockCountRequested", "StockAllocated", "StockShipped", "AssignmentExtended", *_DELIVERY},
    "TrackingCorrected": _LABEL_REFUND,
    "DeliveryWithdrawn": {"OutcomeCorrected", *_DELIVERY},
    "AssignmentExtended": {
        *("FulfillmentCreated", "ShipmentAccepted", "OutcomeCorrected", "ParcelSettled", "PaymentTokenChanged"),
        *("AuthorizationExpiring", "AuthorizationStarted", "Authorized", "AuthorizationDeclined"),
        *("CaptureStarted", "Captured", "CaptureFailed", "VoidStarted", "Voided", "VoidFailed", *_LABEL_REFUND),
    },
}
"""The events that a closed order may have only as a consequence of an earlier report or decision."""
SIDE_EFFECT_TABLES = (
    "authorizations",
    "captures",
    "voids",
    "refunds",
    "labels",
    "picks",
    "stand_downs",
    "scans",
    "mails",
)
EMAIL_REJECTED = "refused"  # prefix of StepSucceeded.detail
REFUND_ORDINAL_BASE = 3_000_000
"""The ordinals of refund emails are above this number."""


def every_order_ends_once(evidence: Evidence) -> Findings:
    lost_refunds = lost_events(evidence, "refund")
    for order_id, events in evidence.orders.items():
        types = [event.type for event in events if event.category != "returns" and event.position not in lost_refunds]
        if types.count("OrderClosed") > 1:
            yield order_id, f"was closed {types.count('OrderClosed')} times"
        if "OrderClosed" in types and (late := _unexplained_after_close(types)):
            yield order_id, f"has events after it was closed: {', '.join(late)}"
    for order_id, waiting_for in open_orders(evidence).items():
        if not waiting_for:
            yield order_id, "is open but has no job and no hold"


def _unexplained_after_close(types: list[str]) -> list[str]:
    closed = types.index("OrderClosed")
    allowed = ALLOWED_AFTER_CLOSE | (ALLOWED_AFTER_REPORT["SentAnyway"] if "SentAnyway" in types[:closed] else set())
    late = []
    for name in types[closed:]:
        if name not in allowed:
            late.append(name)
        allowed |= ALLOWED_AFTER_REPORT.get(name, set())
    return late


def open_orders(evidence: Evidence) -> dict[str, str]:
    """Map each open order to a description of its jobs, holds and waits, which is empty if the order is stuck."""
    runs: dict[str, list[str]] = {}
    for row in evidence.rows("step_runs"):
        runs.setdefault(row["order_id"], []).append("{step}/{part}/{ordinal} is {state}".format(**row))
    pending = {}
    for order_id, events in evidence.orders.items():
        model = fold(order_id, events)
        if model.outcome is None:
            held = [f"held for {reason}" for reason in model.holds]
            steps = fold_steps(events).runs.items()
            waits = [f"step {name}/{part} is {run.state}" for (name, part), run in steps if run.state in WAITING_STATES]
            pending[order_id] = ", ".join([*runs.get(order_id, []), *held, *waits])
    return pending


def all_orders_are_closed(evidence: Evidence) -> Findings:
    """K8: report every open order. Applies when the operator has resolved all holds and dead letters."""
    yield from ((order_id, f"is open: {waiting_for}") for order_id, waiting_for in open_orders(evidence).items())


def no_leftover_jobs(evidence: Evidence) -> Findings:
    """K18: closed orders have only refunds, their emails, label checks and dead letters; due jobs get a wake-up."""
    dead_letters = {_run_name(row) for row in evidence.rows("dead_letters") if row["kind"] == "run"}
    closed = {event.subject for event in evidence.of_type("OrderClosed")}
    accepted = {event.subject for event in evidence.of_type("ShipmentAccepted")}
    for row in evidence.rows("step_runs"):
        is_accepted = f"{row['order_id']}+{row['part']}" in accepted  # possibly after the order closed
        is_label_check = row["step"] == "deliver" and (row["ordinal"] > 1 or is_accepted)
        if row["order_id"] in closed and row["state"] != "dead" and not (_is_refund_job(row) or is_label_check):
            yield _run_name(row), f"is {row['state']} although its order is closed"
        if row["state"] == "ready" and _is_due(row, evidence) and not _will_wake(row, evidence):
            yield _run_name(row), f"is due but gets no wake-up before {row['wake_at']}"
        if row["state"] == "dead" and _run_name(row) not in dead_letters:
            yield _run_name(row), "is dead but has no dead letter"


def _is_refund_job(row: Row) -> bool:
    return row["step"] in {"refund", "return_label"} or (
        row["step"] == "notify" and row["ordinal"] > REFUND_ORDINAL_BASE
    )


def no_orphans(evidence: Evidence) -> Findings:
    """K19: every job has an order, every running job a lease owner, and every event the right correlation ID."""
    holders = {row["id"] for row in evidence.rows("holders")}
    for row in evidence.rows("step_runs"):
        if f"order-{row['order_id']}" not in evidence.streams:
            yield _run_name(row), "belongs to an order that does not exist"
        if row["state"] == "running" and row["holder"] not in holders:
            yield _run_name(row), f"is running under lease owner {row['holder']}, which does not exist"
        if (row["state"] == "running") != (row["holder"] is not None and row["epoch"] is not None):
            yield _run_name(row), f"is {row['state']} with lease owner {row['holder']} and fencing token {row['epoch']}"
    for event in evidence.events:
        if event.category not in NON_ORDER_CATEGORIES and event.meta.get("correlation_id") != event.order_id:
            yield str(event.position), f"{event.type} of {event.order_id} belongs to {event.meta.get('correlation_id')}"


def effects_happened_once(evidence: Evidence) -> Findings:
    """K20: each idempotency key has one ledger row that matches the events, and each email is sent once."""
    mails = remembered_emails(evidence)
    for table in SIDE_EFFECT_TABLES:
        keys = Counter(row["key"] for row in (mails if table == "mails" else evidence.ledger_rows(table)))
        yield from ((table, f"{key} was executed {count} times") for key, count in keys.items() if count > 1)
    labels = Counter(row["fulfillment_id"] for row in evidence.ledger_rows("labels") if row["refunded_at"] is None)
    yield from ((name, f"has {count} paid labels") for name, count in labels.items() if count > 1)
    # After a restore, a new refund, return or cancellation can have the number of a lost one.
    emails = Counter(
        (row["order_id"], row["template"], _part_and_ordinal(row), *re.findall(r"restore-\d+", row["key"]))
        for row in mails
    )
    yield from (("mails", f"{email} was sent {count} times") for email, count in emails.items() if count > 1)
    yield from _compare_parcels(evidence)
    yield from _compare_emails(evidence)


def _compare_parcels(evidence: Evidence) -> Findings:
    """Check that the carrier's ledger and the events list the same parcels.

    For a parcel shipped by a warehouse, the events contain the tracking number instead of the scan ID. Store
    pickups and digital goods never reach the carrier.
    """
    sent = {
        event.data["scan_id"]
        for event in evidence.of_type("HandedOver")
        if event.data["key"].endswith((":shipped", ":digital"))
    }
    sent |= {event.data["tracking"] for event in evidence.of_type("SentAnyway")}
    for table, kind, name in (("labels", "LabelPurchased", "tracking"), ("scans", "HandedOver", "scan_id")):
        kinds = (kind, "ReturnLabelPurchased") if table == "labels" else (kind,)
        in_events = {event.data[name] for event in evidence.of_type(*kinds)} - sent
        in_ledger = {
            row[name] for row in evidence.ledger_rows(table) if table == "labels" or row["tracking"] not in sent
        }
        yield from (
            (kind, f"{reference} is not in the carrier's ledger") for reference in sorted(in_events - in_ledger)
        )
        if not open_orders(evidence):
            yield from (
                (table, f"{reference} has no {kind} event") for reference in sorted(in_ledger - in_events - sent)
            )


def _compare_emails(evidence: Evidence) -> Findings:
    # A key can also name a restore, or end with the checksum of a box's tracking number.
    messages = {
        (re.sub(r":notify:(?:restore-\d+:)?(\d+:\d+)(?::[0-9a-f]{8})?$", r":notify:\1", row["key"]), row["message_id"])
        for row in evidence.ledger_rows("mails")
    }
    sent = {key for key, _ in messages}
    for event in evidence.of_type("StepSucceeded"):
        key = f"{event.order_id}:{event.data['step']}:{event.data['part']}:{event.data['ordinal']}"
        label_key = re.sub(r"(:notify:0:4\d{5})1$", r"\g<1>4", key)  # a return's approval can be in its label's email
        if label_key != key and (label_key, event.data["detail"]) in messages:
            continue
        if event.data["step"] == "notify" and key not in sent and not event.data["detail"].startswith(EMAIL_REJECTED):
            yield event.order_id, f"{key} is recorded as sent but is not in the email service's ledger"
    for row in evidence.ledger_rows("mails"):
        if f"order-{row['order_id']}" not in evidence.streams:
            yield row["key"], "was sent about an order that does not exist"


def _part_and_ordinal(row: Row) -> str:
    """Extract the end of an email's key, `order:notify[:restore-TIME]:part:ordinal[:checksum of a box's number]`."""
    return re.sub(r"^.*:notify:(restore-\d+:)?", "", row["key"])


def _run_name(row: Row) -> str:
    return "{order_id}/{step}/{part}/{ordinal}".format(**row)


def _is_due(row: Row, evidence: Evidence) -> bool:
    return parse_timestamp(row["due_at"]) <= evidence.snapshot_time


def _will_wake(row: Row, evidence: Evidence) -> bool:
    """Return whether a wake-up is scheduled within a minute. A later one does not count as a retry."""
    return "infinity" not in row["wake_at"] and parse_timestamp(row["wake_at"]) <= evidence.snapshot_time + timedelta(
        minutes=1
    )
