"""Warehouse invariant (K41): a parcel ships once, and a held or cancelled parcel never ships unrecorded.

An order also avoids a warehouse that refused it, until an operator releases the hold that follows.
"""

import json
from collections import Counter
from collections.abc import Iterator, Sequence

from tests.kit.checker.evidence import Event, Evidence, Row, split_fulfillment
from tests.kit.checker.reference_model import SHIPPED_STATES, OrderModel, by_line, fold
from tests.kit.checker.verdict import Findings


def parcels_ship_once(evidence: Evidence) -> Findings:
    for order_id, events in evidence.orders.items():
        model = OrderModel(order_id)
        has_requested_step = False
        for event in events:
            has_requested_step |= event.type in ("CustomStepsPlanned", "CustomStepWithdrawn") and "note" in event.data
            yield from (
                (event.subject, f"{event.type} at {event.position} {problem}")
                for problem in _precondition_violations(event, model, has_requested_step=has_requested_step)
            )
            if event.type == "FulfillmentPlanned" and model.is_incomplete() and not model.holds:
                yield from _picks_that_must_wait(event, model, events)
            model.apply(event)
    yield from _compare_with_ledger(evidence)
    for order_id, events in evidence.orders.items():
        yield from ((order_id, problem) for problem in _routing_violations(order_id, events))
        yield from _box_violations(events)


def _box_violations(events: Sequence[Event]) -> Findings:
    """Check that each box belongs to its parcel's latest pick, is recorded once, and becomes one shipped parcel."""
    latest_picks: dict[str, str] = {}
    recorded: set[tuple[str, str, str]] = set()
    for index, event in enumerate(events):
        if event.type in ("PickStarted", "PickAccepted"):  # the key stands in for the reference until the acceptance
            latest_picks[event.subject] = event.data.get("reference", event.data["key"])
        if event.type != "UnitsSplitOff" or "pick" not in event.data:
            continue
        box = event.data.get("box", "")  # empty if staff reported the part
        if event.data["pick"] != latest_picks.get(event.subject):
            yield event.subject, f"has the box {box} of another pick than its latest"
        if box and (event.subject, event.data["pick"], box) in recorded:
            yield event.subject, f"has the box {box} twice"
        recorded.add((event.subject, event.data["pick"], box))
        later = [other for other in events[index:] if other.meta["command_id"] == event.meta["command_id"]]
        shipped = {other.subject for other in later if other.type == "HandedOver"}
        created = [other for other in later if other.type == "FulfillmentCreated" and other.subject in shipped]
        if by_line(event.data["units"]) not in [by_line(other.data["units"]) for other in created]:
            yield event.subject, f"has the box {box}, which did not become a shipped parcel"


def _routing_violations(order_id: str, events: Sequence[Event]) -> Iterator[str]:
    """Check that only a recorded refusal excludes a warehouse, and that no plan uses what is excluded."""
    model, excluded, refused = OrderModel(order_id), set[tuple[str, str]](), set[str]()
    with_boxes = {
        event.meta["command_id"] for event in events if event.type == "UnitsSplitOff" and "pick" in event.data
    }
    for event in events:
        data = event.data
        is_new_plan = event.type == "FulfillmentCreated" and event.meta["command_id"] not in with_boxes
        if event.type in ("PickRefused", "PickStarted"):
            (refused.add if event.type == "PickRefused" else refused.discard)(event.subject)
        elif event.type == "AssignmentReduced" and "excludes" in data:
            if data["excludes"] == "warehouse" and data["fulfillment_id"] not in refused:
                yield f"{data['fulfillment_id']} is routed again at {event.position} without a refusal"
            skus = [item["sku"] for item in data["units"]] if data["excludes"] == "skus" else [""]
            excluded |= {(model.assigned[data["fulfillment_id"]]["warehouse"], sku) for sku in skus}
        elif event.type == "HoldReleased" and data["reason"] == "NO_WAREHOUSE":
            excluded.clear()
        elif is_new_plan and _is_excluded(data, excluded, model):
            yield f"{event.subject} is planned at {data['warehouse']}, which could not ship it before"
        model.apply(event)


def _is_excluded(created: Row, excluded: set[tuple[str, str]], model: OrderModel) -> bool:
    """A parcel may still take over units that were removed from another parcel of its warehouse."""
    warehouse, skus = created["warehouse"], ["", *(item["sku"] for item in created["units"])]
    others = [parcel for parcel in model.parcels.values() if parcel.warehouse == warehouse]
    takes_over = any(parcel.state != "stood_down" and (parcel.removed or parcel.surplus) for parcel in others)
    return not takes_over and any((warehouse, sku) in excluded for sku in skus)


def _precondition_violations(event: Event, model: OrderModel, *, has_requested_step: bool) -> Iterator[str]:
    if event.type == "PickStarted" and (model.holds or model.cancelling or model.outcome):
        yield "while the order is held, cancelled or closed"
    if event.type in ("PickStarted", "HandOverStarted") and model.is_incomplete():
        yield "while the ship-complete order is missing units"
    if event.type in ("PickStarted", "HandOverStarted") and model.owed_surplus():
        yield "while units that the order has yet to ship have already left"
    if event.type in ("PickStarted", "HandOverStarted") and model.parcel_of(event).outdated_label:
        yield "with a label that was bought for other contents"
    is_stopped = model.holds or model.cancelling or model.editing or model.address_changed or model.text_changes
    if event.type == "StandDownStarted" and not (is_stopped or has_requested_step):
        has_surplus = any(parcel.surplus for parcel in model.parcels.values())
        if not (has_surplus or model.is_incomplete()):
            yield "without a hold, cancellation, edit, new address or text, surplus or missing unit"


def _picks_that_must_wait(plan: Event, model: OrderModel, events: list[Event]) -> Findings:
    """Check that a `ship-complete` order withdraws its picks before it plans missing units, except in a split."""
    if any(e.type == "UnitsSplitOff" and e.meta["command_id"] == plan.meta["command_id"] for e in events):
        return
    refused = {event.subject for event in events if event.type == "StandDownRefused"}
    for parcel in model.parcels.values():
        if parcel.state == "picking" and parcel.fulfillment_id not in refused:
            yield parcel.fulfillment_id, f"is still picked at {plan.position}, although its order is missing units"


def _compare_with_ledger(evidence: Evidence) -> Findings:
    """Check in the warehouse's ledger that each parcel is picked once and that its state matches the events."""
    ended = {row["reference"] for row in evidence.ledger_rows("stand_downs")}
    ended |= {row["reference"] for row in evidence.ledger_rows("pick_plans") if row["stop"] == "rejected"}
    picks = [row for row in evidence.ledger_rows("picks") if row["reference"] not in ended]
    complete = [row for row in picks if row["missing"] == "[]"]
    for name, count in Counter(row["fulfillment_id"] for row in complete).items():
        if count > 1:
            yield name, f"has {count} active picks"
    keys = Counter(row["key"] for row in evidence.ledger_rows("picks"))
    yield from ((key, f"was picked {count} times") for key, count in keys.items() if count > 1)
    for row in picks:
        yield from _check_pick(evidence, row)
    yield from _check_boxes(evidence)


def _check_boxes(evidence: Evidence) -> Findings:
    """Check that each box in the warehouse's ledger is one shipped parcel with the same goods."""
    orders = {row["reference"]: split_fulfillment(row["fulfillment_id"])[0] for row in evidence.ledger_rows("picks")}
    for box in evidence.ledger_rows("boxes"):
        order_id = orders[box["reference"]]
        shipped = fold(order_id, evidence.orders.get(order_id, [])).shipped_parcels()
        recorded = [_by_sku(parcel.units) for parcel in shipped if parcel.tracking == box["tracking"]]
        if recorded != [json.loads(box["units"])]:
            yield order_id, f"has the box {box['tracking']} with {box['units']}, which is recorded as {recorded}"


def _by_sku(units: list[Row]) -> dict[str, int]:
    return dict(sum((Counter({item["sku"]: item["quantity"]}) for item in units), Counter[str]()))


def _check_pick(evidence: Evidence, row: Row) -> Findings:
    order_id, number = split_fulfillment(row["fulfillment_id"])
    parcel = fold(order_id, evidence.orders.get(order_id, [])).parcels.get(number)
    if parcel is None:
        yield row["reference"], f"belongs to {row['fulfillment_id']}, a parcel that does not exist"
    elif row["missing"] == "[]" and parcel.state == "stood_down":
        yield row["fulfillment_id"], "was cancelled, but the warehouse was not notified"
    elif row["missing"] == "[]" and row["shipped_at"] is None and parcel.state in SHIPPED_STATES:
        yield row["fulfillment_id"], "is recorded as shipped but is still in the warehouse"
