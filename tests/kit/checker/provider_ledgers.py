"""Convert Stripe and EasyPost objects and emails to ledger tables, so that the invariants apply to real adapters.

Stripe objects and events are in the format of its API. The product's requests are identified by the idempotency key in
Stripe's events and by metadata keys, which are repeated here to avoid importing product code.
"""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from decimal import Decimal

from tests.kit.checker.completion import REFUND_ORDINAL_BASE
from tests.kit.checker.evidence import Evidence, Row, parse_timestamp
from tests.kit.checker.restores import lost_calls

ORDER, KEY, INSTALLATION = "orderwright_order", "orderwright_key", "orderwright_installation"


def stripe_ledger(intents: Sequence[Row], refunds: Iterable[Row], events: Iterable[Row]) -> dict[str, list[Row]]:
    """Build the payment tables for a single-capture account, where a capture releases the remaining amount."""
    own_intents = {
        intent["id"]: intent
        for intent in intents
        if intent["latest_charge"] and not intent.get("last_payment_error") and KEY in intent["metadata"]
    }
    requested = [event for event in events if event["request"]["idempotency_key"]]
    return {
        "authorizations": [_authorization(intent) for intent in own_intents.values()],
        "open_payments": [
            {"reference": intent["id"]} for intent in intents if intent["status"].startswith("requires_")
        ],
        "captures": [
            _movement(event, charge, own_intents[charge["payment_intent"]], charge["id"], charge["amount_captured"])
            for event, charge in _events_with_objects(requested, "charge.captured", "charge.succeeded")
            if charge["payment_intent"] in own_intents and charge["amount_captured"]
        ],
        "voids": [
            _movement(event, intent, intent, intent["id"], intent["amount"] - intent["amount_received"])
            for event, intent in _events_with_objects(requested, "payment_intent.canceled")
            if intent["id"] in own_intents
        ],
        "refunds": [
            _refund(refund, own_intents[refund["payment_intent"]]) for refund in refunds if KEY in refund["metadata"]
        ],
    }


def _events_with_objects(events: Iterable[Row], *kinds: str) -> list[tuple[Row, Row]]:
    return [(event, event["data"]["object"]) for event in events if event["type"] in kinds]


def _authorization(intent: Row) -> Row:
    uncaptured = intent["amount"] - intent["amount_received"]
    return {
        "reference": intent["id"],
        "key": intent["metadata"][KEY],
        "order_id": intent["metadata"][ORDER],
        "amount": intent["amount"],
        "currency": intent["currency"].upper(),
        "captured": intent["amount_received"],
        "voided": uncaptured if intent["status"] in ("canceled", "succeeded") else 0,
        "at": intent["created"] * 1000,
    }


def _movement(event: Row, stripe_object: Row, intent: Row, reference: str, amount: int) -> Row:
    """Build the ledger row of a capture or a void. Events store the key without the installation ID prefix."""
    return {
        "reference": reference,
        "key": event["request"]["idempotency_key"].removeprefix(f"{intent['metadata'][INSTALLATION]}/"),
        "authorization": intent["id"],
        "order_id": intent["metadata"][ORDER],
        "amount": amount,
        "currency": stripe_object["currency"].upper(),
        "at": event["created"] * 1000,
    }


def _refund(refund: Row, intent: Row) -> Row:
    """Build the ledger row of a refund. `failed` means that the funds returned to the merchant."""
    return {
        "reference": refund["id"],
        "key": refund["metadata"][KEY],
        "capture": refund["charge"],
        "order_id": intent["metadata"][ORDER],
        "amount": refund["amount"],
        "currency": refund["currency"].upper(),
        "failed": refund["status"] == "failed",
        "at": refund["created"] * 1000,
    }


def email_ledger(emails: Sequence[Mapping[str, str]], evidence: Evidence) -> list[Row]:
    """Build one ledger row per Message-ID, since email clients drop duplicates.

    The idempotency key is recovered from its hash in the X-Order-Key header. The email about a refund that a restore
    had lost has no event.
    """
    known = [
        (f"{event.order_id}:{event.data['step']}:{event.data['part']}:{event.data['ordinal']}", event.order_id)
        for event in evidence.of_type("StepSucceeded")
    ]
    for call in lost_calls(evidence, "refund"):
        number = int(call["key"].split(":")[-2])
        known.append((f"{call['order_id']}:notify:0:{REFUND_ORDINAL_BASE + number}", call["order_id"]))
    times = {row["at"] for row in evidence.rows("restores")}
    times |= {event.data["restored_at"] for event in evidence.of_type("RecoveryChecked")}
    for infix in {f":notify:restore-{parse_timestamp(at).timestamp():.0f}:" for at in times}:
        known += [(key.replace(":notify:", infix), order_id) for key, order_id in known if ":restore-" not in key]
    keys = {hashlib.sha256(key.encode()).hexdigest()[:40]: (key, order_id) for key, order_id in known}
    rows = []
    for email in {email["Message-ID"]: email for email in emails}.values():
        key, order_id = keys.get(email["X-Order-Key"], (email["X-Order-Key"], "unknown-order"))
        rows.append({"message_id": email["Message-ID"], "key": key, "order_id": order_id, "template": email["Subject"]})
    return rows


def with_easypost_labels(evidence: Evidence, bought: Iterable[Row]) -> Evidence:
    """Replace the ledger's labels with the purchased shipments, whose references start with the idempotency key."""
    labels = [
        {
            "tracking": shipment["tracking_code"],
            "key": shipment["reference"].split()[0],
            "fulfillment_id": shipment["reference"].partition(":")[0],
            "cost": int(Decimal(shipment["selected_rate"]["rate"]) * 100),
            "currency": shipment["selected_rate"]["currency"],
            "refunded_at": shipment["updated_at"] if shipment["refund_status"] == "submitted" else None,
        }
        for shipment in bought
    ]
    return replace(evidence, ledger={**(evidence.ledger or {}), "labels": labels})
