"""The facts that a database restore adds to a history. A run without a restore has none of them.

The recovery check records a capture or refund that the database had lost as made at the provider, and reserves its
idempotency key in `PaymentKeysReserved`. Such a call counts only if both events exist and agree on the amount.
"""

from datetime import UTC, datetime

from tests.kit.checker.evidence import Event, Evidence, Row, parse_timestamp


def lost_calls(evidence: Evidence, operation: str) -> list[Row]:
    """Return the recovered calls of `capture` or `refund`, with the columns of the gateway's ledger."""
    kind, link = ("CapturedExternally", "capture_id") if operation == "capture" else ("RefundedExternally", "reference")
    external = {(event.order_id, event.data[link]): event for event in evidence.of_type(kind)}
    return [
        {"order_id": event.order_id, "key": key["key"], "reference": key["reference"], **key["amount"], "event": match}
        for event in evidence.of_type("PaymentKeysReserved")
        for key in event.data["keys"]
        if key["operation"] == operation
        and (match := external.pop((event.order_id, key.get(link)), None))
        and match.data["amount"] == key.get("amount")
    ]


def lost_events(evidence: Evidence, operation: str) -> dict[int, Event]:
    """Return the events that record the recovered calls, by position."""
    return {call["event"].position: call["event"] for call in lost_calls(evidence, operation)}


def lost_voids(evidence: Evidence) -> list[Row]:
    """Return the amounts of the voids that a checked order recorded from its payment's state, as it must at Stripe."""
    checked = {event.order_id for event in evidence.of_type("RecoveryChecked")}
    requested = {(row["order_id"], row.get("authorization")) for row in evidence.ledger_rows("voids")}
    return [
        event.data["amount"]
        for event in evidence.of_type("VoidedExternally")
        if event.order_id in checked and (event.order_id, event.data["payment"]) in requested
    ]


def confirmed_refunds(evidence: Evidence) -> set[str]:
    """Return the key prefixes of the refunds that a check had stopped and an operator retried as a further refund."""
    stopped = {
        (event.order_id, *job)
        for event in evidence.of_type("RecoveryChecked")
        for job in event.data.get("unconfirmed", [])
    }
    retried = {
        (event.order_id, event.data["step"], event.data["part"], event.data["ordinal"])
        for event in evidence.of_type("StepRetried")
    }
    return {f"{order_id}+{part}:{step}:{ordinal}" for order_id, step, part, ordinal in stopped & retried}


def is_among(row: Row, calls: list[Row]) -> bool:
    """Return whether a row of the gateway's ledger is one of the recovered calls."""
    columns = ("order_id", "key", "reference", "amount", "currency")
    return any(all(row[name] == call[name] for name in columns) for call in calls)


def remembered_emails(evidence: Evidence) -> list[Row]:
    """Return the sent emails, except one for each key and lost period. No service reports them, so they are resent."""
    periods = [(parse_timestamp(row["since"]), parse_timestamp(row["at"])) for row in evidence.rows("restores")]
    forgotten, remembered = set[tuple[str, int]](), []
    for row in evidence.ledger_rows("mails"):
        sent_at = datetime.fromtimestamp(row.get("at", 0) / 1000, UTC)
        period = next((number for number, (since, at) in enumerate(periods) if since <= sent_at <= at), None)
        if period is None or (row["key"], period) in forgotten:
            remembered.append(row)
        else:
            forgotten.add((row["key"], period))
    return remembered


def recovered_positions(evidence: Evidence) -> set[int]:
    """Return the positions of the events that recovery checks added, which precede `RecoveryChecked` in its append."""
    return {
        event.position
        for check in evidence.of_type("RecoveryChecked")
        for event in evidence.orders[check.order_id]
        if event.position < check.position and event.meta["command_id"] == check.meta["command_id"]
    }
