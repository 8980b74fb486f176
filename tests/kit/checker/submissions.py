"""Submission invariants (K1 to K3, K9): stored orders match what clients submitted, and order counts add up."""

import json
from collections import Counter
from hashlib import sha256

from tests.kit.checker.bundles import ordered_lines
from tests.kit.checker.decryption import Keys
from tests.kit.checker.evidence import Evidence, Row
from tests.kit.checker.reference_model import fold
from tests.kit.checker.verdict import Findings


def acknowledged_is_stored(evidence: Evidence) -> Findings:
    stored = _stored(evidence)
    for line in _outcomes(evidence):
        if line["outcome"] == "acknowledged" and line["order_id"] not in stored:
            yield line["order_id"], "was acknowledged and is not stored"


def stored_was_attempted(evidence: Evidence) -> Findings:
    outcomes: dict[str, set[str]] = {}
    for line in _outcomes(evidence):
        outcomes.setdefault(line["order_id"], set()).add(line["outcome"])
    for order_id in _stored(evidence) - {event.subject for event in evidence.of_type("ReplacementLinked")}:
        if order_id not in outcomes:
            yield order_id, "is stored but was never submitted"
        elif outcomes[order_id] == {"refused"}:
            yield order_id, "was rejected but is stored"


def orders_are_stored_once(evidence: Evidence) -> Findings:
    placed = Counter(event.data["order_id"] for event in evidence.of_type("OrderPlaced"))
    yield from ((order_id, f"was placed {count} times") for order_id, count in placed.items() if count > 1)
    attempts: dict[str, list[Row]] = {}
    for line in _outcomes(evidence):
        if line["outcome"] != "refused":
            attempts.setdefault(line["order_id"], []).append(line)
    for event in evidence.of_type("OrderPlaced"):
        if event.data["order_id"] != event.subject:
            yield event.subject, f"holds the order {event.data['order_id']}"
        differences = [difference(line, event.data, evidence.keys) for line in attempts.get(event.subject, [])]
        if differences and all(differences):
            yield event.subject, differences[-1]


def difference(line: Row, placed: Row, keys: Keys) -> str:
    """Describe how the stored order differs from the submitted one, if at all. K39 reports undecryptable data."""
    if "order" not in line:
        return ""
    sent, stored, person = _submitted_fields(line["order"]), _stored_fields(placed), keys.person(placed)
    if person is not None:
        sent["content_hash"] = keys.digest(placed, _content_hash(line["order"]))
        stored |= {**_personal_fields(person), "content_hash": placed["content_hash"]}
        stored["token"] = keys.token(placed["payment_token"])
    return ", ".join(
        f"{name} is {stored[name]!r}, but {sent[name]!r} was submitted" for name in stored if sent[name] != stored[name]
    )


def _submitted_fields(order: Row) -> Row:
    return {
        **_personal_fields(order),
        "lines": [(line["sku"], line["quantity"], line["amount"], line.get("name") or "") for line in order["lines"]],
        "shipping": order["shipping"],
        "total": order["total"],
        "currency": order["currency"],
        "policy": order.get("shipping_policy", "ship-partial"),
        "token": order["payment"]["token"],
    }


def _content_hash(order: Row) -> str:
    """Compute the hash that detects duplicate submissions. It covers the whole document except default values."""
    fields = {name: value for name, value in order.items() if (name, value) != ("shipping_policy", "ship-partial")}
    return sha256(json.dumps(fields, sort_keys=True, separators=(",", ":"), ensure_ascii=False).encode()).hexdigest()


def _personal_fields(order: Row) -> Row:
    """Normalize the personal fields of a submitted, plain-text or decrypted order."""
    address = order.get("ship_to") or order.get("bill_to") or {}
    if address.get("country") == "ZZ":  # the placeholder for a store pickup without an address
        address = {}
    return {
        "customer_id": order.get("customer_id") or "",
        "ship_to": {name: value for name, value in address.items() if value is not None},
        "note": order.get("note") or "",
    }


def _stored_fields(placed: Row) -> Row:
    return {
        "lines": [
            (line["sku"], line["quantity"], line["amount"], line.get("name", "")) for line in ordered_lines(placed)
        ],
        "shipping": placed["shipping"]["amount"],
        "total": placed["total"]["amount"],
        "currency": placed["total"]["currency"],
        "policy": placed["policy"],
    }


def counts_add_up(evidence: Evidence) -> Findings:
    """Check the order counts in every sample and, using the reference model, at the end."""
    for sample in (line["sample"] for line in evidence.require_history() if "sample" in line):
        staged = sum(sample["stages"].values())
        if staged != sample["orders"]:
            yield sample.get("at", "a sample"), f"{sample['orders']} orders, but {staged} in all stages"
    states = Counter(fold(order_id, events).outcome or "open" for order_id, events in evidence.orders.items())
    if states.total() != len(_stored(evidence)):
        yield "orders", f"{len(_stored(evidence))} stored, but {dict(states)} counted"


def _outcomes(evidence: Evidence) -> list[Row]:
    return [line for line in evidence.require_history() if "order_id" in line]


def _stored(evidence: Evidence) -> set[str]:
    return {event.subject for event in evidence.of_type("OrderPlaced")}
