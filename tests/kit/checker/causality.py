"""Causality invariant (K12): each event of an order follows its prerequisites, across all of the order's streams."""

from collections.abc import Callable, Iterator

from tests.kit.checker.evidence import Event, Evidence, is_upfront, split_fulfillment
from tests.kit.checker.reference_model import OrderModel, by_line, parcel_kind
from tests.kit.checker.restores import recovered_positions
from tests.kit.checker.verdict import Findings

Positions = dict[tuple[str, str], int]
PREPAID_PREFIXES = ("pi_", "cs_")
"""Prefixes of Stripe tokens for payments that were already made at checkout."""
_ADDITIONS = ("SentAnyway", "UnitsRestored", "UnitsAdded")
"""The events that add units to a parcel after its first allocation."""


def causes_come_first(evidence: Evidence) -> Findings:
    recovered = recovered_positions(evidence)
    for order_id, events in evidence.orders.items():
        model, positions = OrderModel(order_id), Positions()
        lost = {e.data["number"] for e in events if e.type == "EditRefused" and e.data["reason"] == "lost"}
        for event in events:
            is_early = event.position in recovered and _awaits_assessment(event, events)
            rule = _requires_active_order if is_early else _RULES.get(event.type)
            rule = _requires_pending_edit if event.surcharge else rule
            rule = None if event.surcharge in lost else rule  # the restored database does not know what was approved
            for problem in rule(event, model, positions) if rule else ():
                yield order_id, f"{event.type} at {event.position} {problem}"
            model.apply(event)
            positions[event.type, _subject(event)] = event.position
            if event.type in _ADDITIONS:
                streams = model.parcel_of(event).by_stream(event.data.get("units", []))
                positions |= {(event.type, f"{stream} {event.subject}"): event.position for stream in streams}
        for parcel in model.shipped_parcels():
            for stream in () if parcel.source else parcel.by_stream():  # K13 checks the deduction of surplus
                if ("StockShipped", f"{stream} {parcel.fulfillment_id}") not in positions:
                    yield parcel.fulfillment_id, f"was handed over, but never left {stream}"


def _awaits_assessment(event: Event, events: list[Event]) -> bool:
    """Return whether an authorization precedes the lost assessment, which runs again to plan the custom steps."""
    first = next((other for other in events if other.type in ("RiskAssessed", "CancellationRequested")), None)
    return event.type == "AuthorizationStarted" and first is not None and first.position > event.position


def _subject(event: Event) -> str:
    """Return the event's fulfillment ID, prefixed with the stream name for a stock event."""
    fulfillment = str(event.data.get("fulfillment_id") or (event.subject if event.category == "fulfillment" else ""))
    return f"{event.stream} {fulfillment}" if event.category == "stock" else fulfillment


def _requires_risk_check(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    token = event.data.get("token") or model.placed["payment_token"]
    if token.startswith(PREPAID_PREFIXES) and model.cancelled == model.ordered:
        return  # the checkout payment is only looked up so that it can be returned
    if model.outcome and model.unpaid_surplus():
        return  # an operator charges for cancelled goods that have left
    has_changed = model.edits or model.address_changed or model.text_changes
    has_all_left = model.shipped() and not model.ordered - model.cancelled - model.shipped()
    needs_no_new_assessment = has_changed and has_all_left  # the goods left before it could run, so it can stop nothing
    if model.risk == "reject" or (model.risk is None and not needs_no_new_assessment):
        yield f"though the risk is {model.risk}"
    yield from _requires_active_order(event, model, positions)


def _requires_pending_edit(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    """Check that a surcharge is for the pending edit, and at most what the customer approved for it."""
    if event.type not in ("AuthorizationStarted", "CaptureStarted"):
        return
    edit = model.editing or {}
    if edit.get("number") != event.surcharge or "token" not in edit:
        yield f"although edit {event.surcharge} waits for no payment"
    elif event.data["amount"]["amount"] > edit["due"] or event.data.get("token", edit["token"]) != edit["token"]:
        yield f"is not the payment of {edit['due']} that the customer approved"


def _requires_editable_units(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    """Check that an edit removes only unshipped units, appends its lines, and moves the total by their values."""
    removed, kept, lines = by_line(event.data["units"]), model.ordered - model.cancelled, model.placed["lines"]
    if late := removed - (kept - model.shipped()):
        yield f"removes {dict(late)}, which have shipped or were cancelled"
    if any(line["number"] <= max(model.ordered) for line in event.data["lines"]):
        yield "changes an existing line"
    before, after = (
        sum(line["amount"] * units[line["number"]] // line["quantity"] for line in lines)
        for units in (kept, kept - removed)
    )
    total = model.placed["total"]["amount"] - before + after + sum(line["amount"] for line in event.data["lines"])
    if event.data["total"]["amount"] != total:
        yield f"has the total {event.data['total']['amount']}, expected {total}"


def _requires_authorization(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    if model.authorized is None:
        yield "before the payment was authorized"
    if event.type == "FulfillmentPlanned" and not event.data["assignments"]:
        return  # an empty plan only lets other orders move ahead in the backorder queue
    if event.type in ("LabelStarted", "HandOverStarted", "PickStarted") and model.unknown:
        yield "while the outcome of a payment is unknown"
    if model.editing:
        yield "while an edit is pending"
    if model.edits and model.risk is None and event.type != "FulfillmentPlanned":
        yield "before the risk of the edited order was assessed"
    yield from _requires_active_order(event, model, positions)


def _requires_active_order(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    if model.holds:
        yield f"while the order is held for {', '.join(model.holds)}"
    if model.cancelling or model.outcome:
        yield "while the order is being cancelled or closed"


def _requires_plan(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    plan = model.assigned.get(event.subject, {})
    if plan.get("warehouse") != event.data["warehouse"] or plan.get("units") != event.data["units"]:
        yield "is not in the plan"
    kind, physical = parcel_kind(event), "pickup" if model.placed.get("service") == "pick-up" else "shipment"
    kind = "shipment" if kind == "unlabelled" else kind
    for item in event.data["units"]:
        if kind != (expected := "digital" if item["line"] in model.digital_lines else physical):
            yield f"fulfills line {item['line']} as {kind}, expected {expected}"
    if kind == "pickup" and model.placed.get("pickup_at") not in (None, event.data["warehouse"]):
        yield f"is not at the store {model.placed['pickup_at']}"


def _requires_parcel(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    fulfillment_id = event.data["fulfillment_id"]
    parcel = model.parcels.get(split_fulfillment(fulfillment_id)[1])
    allocated = positions.get(("StockAllocated", _subject(event)), 0)
    if allocated and any(positions.get((name, _subject(event)), 0) > allocated for name in _ADDITIONS):
        return  # K13 and K14 check the quantity
    if parcel is None or parcel.by_stream()[event.stream] != event.data["quantity"]:
        yield f"allocates {event.data['quantity']} units, which does not match parcel {fulfillment_id}"


def _requires_stock_and_label(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    yield from _requires_authorization(event, model, positions)
    parcel = model.parcels[split_fulfillment(event.subject)[1]]
    if parcel.tracking is None and parcel.kind == "shipment":
        yield "without a label"
    for stream in parcel.by_stream():
        if ("StockAllocated", f"{stream} {parcel.fulfillment_id}") not in positions:
            yield f"before {stream} was allocated"


def _requires_handover(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    fulfillment_id = str(event.data["fulfillment_id"])
    if is_upfront(fulfillment_id):  # K10 checks that it precedes the allocation
        yield from _requires_active_order(event, model, positions) if event.type == "CaptureStarted" else ()
        return
    if fulfillment_id == f"{model.order_id}+0" and model.placed["payment_token"].startswith(PREPAID_PREFIXES):
        return  # the checkout has captured this money, and no parcel has used it
    unplanned = ("SentAnyway", _subject(event)) if event.category == "stock" else ("ShipmentAccepted", fulfillment_id)
    if ("HandedOver", fulfillment_id) not in positions and unplanned not in positions:
        yield f"before {fulfillment_id} was handed over"


def _requires_assignment(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    """Check that the order has assigned the units which a parcel accepts, gains or gets back."""
    kept = [] if event.type == "ShipmentAccepted" else model.parcel_of(event).units
    assigned = by_line(model.assigned.get(event.subject, {}).get("units", []))
    contents = by_line([*kept, *event.data["units"]])
    # Units that an edit added can follow the restored ones in the same append.
    if contents - assigned or (assigned - contents and not (model.edits and event.type == "UnitsRestored")):
        yield "is not in the plan"


def _requires_same_goods(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    """Check that only units of the parcel that an edit cancelled get another line, and that their SKUs stay."""
    parcel, before, after = model.parcel_of(event), event.data["before"], event.data["after"]
    known = parcel.removed if event.data.get("were_removed") else by_line(parcel.units)
    if by_line(before) - (known & model.edited_out):
        yield "renumbers units that no edit took from the parcel"
    if [(item["sku"], item["quantity"]) for item in before] != [(item["sku"], item["quantity"]) for item in after]:
        yield "changes the goods"


def _requires_completion(event: Event, model: OrderModel, positions: Positions) -> Iterator[str]:
    """Check that an order closes with every unit delivered or cancelled, and with the matching outcome."""
    active = model.active_parcels()
    if any(parcel.state not in ("delivered", "lost", "returned") for parcel in active):
        yield "before everything was delivered"
    remaining = model.ordered - model.cancelled
    for parcel in active:
        for item in parcel.units:
            remaining[item["line"]] -= item["quantity"]
    if any(remaining.values()):
        yield f"with units that are neither delivered nor cancelled: {dict(remaining)}"
    arrived = [parcel for parcel in active if parcel.state == "delivered"]
    complete = len(arrived) == len(active) and not model.cancelled - model.edited_out
    outcome = (
        "cancelled"
        if not active
        else "undelivered"
        if not arrived
        else "delivered"
        if complete
        else "partially_delivered"
    )
    if event.data["outcome"] != outcome:
        yield f"has outcome {event.data['outcome']}, expected {outcome}"


_RULES: dict[str, Callable[[Event, OrderModel, Positions], Iterator[str]]] = {
    "AuthorizationStarted": _requires_risk_check,
    "FulfillmentPlanned": _requires_authorization,
    "FulfillmentCreated": _requires_plan,
    "StockAllocated": _requires_parcel,
    "LabelStarted": _requires_authorization,
    "HandOverStarted": _requires_stock_and_label,
    "ReadyForPickup": _requires_stock_and_label,
    "PickStarted": _requires_stock_and_label,
    "CaptureStarted": _requires_handover,
    "Captured": _requires_handover,
    "StockShipped": _requires_handover,
    "ShipmentAccepted": _requires_assignment,
    "UnitsRestored": _requires_assignment,
    "UnitsAdded": _requires_assignment,
    "UnitsRenumbered": _requires_same_goods,
    "OrderEdited": _requires_editable_units,
    "OrderClosed": _requires_completion,
    "OutcomeCorrected": _requires_completion,
}
