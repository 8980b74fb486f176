"""Read model invariant (K16): every row matches the reference model, replayed up to its partition's checkpoint."""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from hashlib import sha256
from typing import Any

from tests.kit.checker.bundles import ordered_lines
from tests.kit.checker.event_log import NON_ORDER_CATEGORIES
from tests.kit.checker.evidence import Event, Evidence, MissingEvidence, Row
from tests.kit.checker.payment_status import payment_columns
from tests.kit.checker.reference_model import OrderModel, fold, fold_stock
from tests.kit.checker.stages import fulfillment_status, stage
from tests.kit.checker.verdict import Findings

Rows = Mapping[tuple[Any, ...], Row]


def read_models_match_events(evidence: Evidence) -> Findings:
    checkpoints: dict[str, dict[int, Row]] = {}
    for row in evidence.checkpoints():
        model, _, number = row["name"].partition("/")
        checkpoints.setdefault(model, {})[int(number or 0)] = row
    missing = sorted(_CHECKS.keys() - checkpoints.keys())
    for name in _CHECKS.keys() & checkpoints.keys():
        partitions = checkpoints[name]
        for row in partitions.values():
            if row["state"] == "stopped":
                yield row["name"], f"stopped at {row['stopped_at']}: {row['reason']}"
        projected = [event for event in evidence.events if event.position <= _checkpoint_for(event, partitions)]
        yield from _CHECKS[name](evidence, projected)
        if projected != evidence.events and evidence.whole:
            behind = min(row["position"] for row in partitions.values())
            yield name, f"is behind: {behind} of {evidence.events[-1].position}"
    for row in evidence.rows("order_summary_set_aside_v1"):
        yield row["order_id"], f"is set aside: {row['reason']}"
    if missing and evidence.events:
        raise MissingEvidence(f"no checkpoint of {', '.join(missing)}")


def _checkpoint_for(event: Event, partitions: Mapping[int, Row]) -> int:
    """Return the checkpoint of the event's partition, chosen by the SHA-256 of the order ID or the stock subject."""
    if len(partitions) == 1:
        return int(partitions[0]["position"])
    subject = event.subject.rpartition("+")[0] if event.category == "fulfillment" else event.subject
    number = int(sha256(subject.encode()).hexdigest()[:6], 16) % len(partitions)
    return int(partitions[number]["position"])


def _compare(table: str, actual: Rows, expected: Rows) -> Findings:
    for key in sorted(actual.keys() | expected.keys(), key=str):
        expected_row, actual_row = expected.get(key), actual.get(key)
        if expected_row is None or actual_row is None:
            yield f"{table} {key}", "is an unexpected row" if expected_row is None else "is missing"
            continue
        differences = {
            name: (actual_row.get(name), expected_row[name])
            for name in expected_row
            if not _equal(actual_row.get(name), expected_row[name])
        }
        if differences:
            description = ", ".join(
                f"{name} is {actual_value!r}, the events say {expected_value!r}"
                for name, (actual_value, expected_value) in differences.items()
            )
            yield f"{table} {key}", description


def _equal(actual_value: Any, expected_value: Any) -> bool:
    return bool(actual_value == expected_value) or (
        isinstance(expected_value, datetime) and actual_value and _timestamp(actual_value) == expected_value
    )


def _timestamp(text: str) -> datetime:
    return datetime.fromisoformat(text)


def _indexed(rows: Iterable[Row], *key: str) -> dict[tuple[Any, ...], Row]:
    return {tuple(row[name] for name in key): row for row in rows}


def _order_summaries(evidence: Evidence, events: list[Event]) -> Findings:
    by_order: dict[str, list[Event]] = {}
    for event in events:
        if event.order_id and event.category not in NON_ORDER_CATEGORIES:
            by_order.setdefault(event.order_id, []).append(event)
    models = [fold(order_id, order_events) for order_id, order_events in by_order.items()]
    expected = {
        (model.order_id,): _summary(model) | payment_columns(model, by_order[model.order_id]) for model in models
    }
    yield from _compare("order_summary", _indexed(evidence.rows("order_summary_v1"), "order_id"), expected)
    counted = {(row["stage"],): {"orders": row["orders"]} for row in evidence.rows("pipeline_counts_v1")}
    stages = Counter(stage(model) for model in models)
    relevant = {key: row for key, row in counted.items() if row["orders"] or key[0] in stages}
    yield from _compare("pipeline_counts", relevant, {(name,): {"orders": n} for name, n in stages.items()})


def _summary(model: OrderModel) -> Row:
    last = model.last
    assert last is not None
    active = model.active_parcels()
    placed = model.placed
    return {
        "customer_id": placed.get("customer") or placed["customer_id"],
        "country": placed.get("country") or placed["ship_to"]["country"],
        "currency": placed["total"]["currency"],
        "fulfillment": fulfillment_status(model),
        "holds": model.holds,
        "stage": stage(model),
        "outcome": model.outcome,
        "risk": model.risk,
        "cancelling": model.cancelling,
        "cancel_reason": model.cancel_reason,
        "failed_steps": model.failed_steps,
        "total": placed["total"]["amount"],
        "authorized": (model.authorized or 0) + sum(model.surcharges.values()),
        "captured": sum((model.captured | model.surcharges).values()),
        "voided": model.voided,
        "refunded": model.refunded,
        "lines": len(ordered_lines(placed)),
        "units": model.ordered.total(),
        "units_cancelled": model.cancelled.total(),
        "units_backordered": sum(item["units"]["quantity"] for item in model.backorders),
        "units_shipped": sum(parcel.quantity for parcel in model.shipped_parcels()),
        "units_delivered": sum(parcel.quantity for parcel in active if parcel.state == "delivered"),
        "parcels": sum(parcel.kind != "digital" for parcel in active),
        "parcel_details": [_parcel(model, number) for number in model.parcels],
        "placed_at": _timestamp(placed["placed_at"]),
        "updated_at": _timestamp(last.recorded_at),
        "placed_position": model.placed_position,
        "position": last.position,
        "last_event": last.type,
    }


def _parcel(model: OrderModel, number: int) -> Row:
    parcel = model.parcels[number]
    row = {"number": number, "warehouse": parcel.warehouse, "units": parcel.quantity, "state": parcel.state}
    if parcel.due:
        row["due"] = parcel.due
    if parcel.ready_for_pickup:
        row["ready_for_pickup"] = True
    if parcel.money:
        row["money"] = parcel.money
    if parcel.settled is not None:
        row["settled"] = parcel.settled
    labelled = {"carrier": parcel.carrier, "tracking": parcel.tracking} if parcel.tracking else {}
    return {**row, **labelled}


def _stock_levels(evidence: Evidence, events: list[Event]) -> Findings:
    streams: dict[str, list[Event]] = {}
    for event in events:
        if event.category == "stock":
            streams.setdefault(event.subject, []).append(event)
    levels: dict[tuple[Any, ...], Row] = {}
    queue: dict[tuple[Any, ...], Row] = {}
    deliveries: dict[tuple[Any, ...], Row] = {}
    has_deliveries = "stock_deliveries_v1" in evidence.tables  # recordings from before migration 0063 do not
    for subject, stream_events in streams.items():
        model, (warehouse, _, sku) = fold_stock(stream_events), subject.partition("+")
        last, backordered = stream_events[-1], sum(model.queue.values())
        levels[warehouse, sku] = {
            "on_hand": model.on_hand,
            "allocated": model.allocated,
            "backordered": backordered,
            "available": model.on_hand - model.allocated - model.carts.total() - backordered,
            "received": model.received,
            "shipped": model.shipped,
            "adjusted": model.adjusted,
            "position": last.position,
            "updated_at": _timestamp(last.recorded_at),
        } | ({"transferred": model.transferred, "known": model.known} if has_deliveries else {})
        if model.carts:
            levels[warehouse, sku] |= {"reserved": model.carts.total(), "sold": model.sold}
        deliveries.update({(warehouse, sku, name): row for name, row in model.deliveries.items()})
        queue.update({(warehouse, sku, order_id): {"quantity": n} for order_id, n in model.queue.items() if n})
    yield from _compare("stock_levels", _indexed(evidence.rows("stock_levels_v1"), "warehouse", "sku"), levels)
    rows = _indexed(evidence.rows("stock_backorders_v1"), "warehouse", "sku", "order_id")
    yield from _compare("stock_backorders", rows, queue)
    rows = _indexed(evidence.rows("stock_deliveries_v1"), "warehouse", "sku", "delivery")
    yield from _compare("stock_deliveries", rows, deliveries)
    if "stock_queue_v1" in evidence.tables:
        yield from _queue_sequence(evidence.rows("stock_queue_v1"), streams)


def _queue_sequence(rows: Iterable[Row], streams: Mapping[str, list[Event]]) -> Findings:
    stored: dict[str, list[tuple[str, int]]] = {}
    for row in sorted(rows, key=lambda row: row["place"]):
        stored.setdefault(f"{row['warehouse']}+{row['sku']}", []).append((row["order_id"], row["backordered"]))
    for subject in stored.keys() | streams.keys():
        if stored.get(subject, []) != list(fold_stock(streams.get(subject, ())).queue.items()):
            yield "stock_queue", f"the queue of {subject} differs from its events"


_CHECKS: dict[str, Callable[[Evidence, list[Event]], Findings]] = {
    "order_summary": _order_summaries,
    "stock_levels": _stock_levels,
}
