"""Inventory invariants (K13 to K15): stock is conserved, allocations match orders, and no order is overshipped."""

from collections import Counter
from collections.abc import Iterator

from tests.checker.evidence import Event, Evidence, split_fulfillment
from tests.checker.reference_model import OrderModel, StockModel, fold, fold_stock
from tests.checker.verdict import Findings


def stock_is_conserved(evidence: Evidence) -> Findings:
    for stream, events in evidence.streams.items():
        if not stream.startswith("stock-"):
            continue
        model = StockModel()
        for event in events:
            yield from (
                (stream, f"{event.type} (version {event.version}) {problem}")
                for problem in _precondition_violations(event, model)
            )
            model.apply(event)
            if not 0 <= model.allocated <= model.on_hand:
                yield stream, f"has {model.on_hand} on hand, {model.allocated} allocated after version {event.version}"


def short_picks_are_written_off(evidence: Evidence) -> Findings:
    """Check that units missing from a pick are written off, so that they cannot be allocated again."""
    missing, written_off = Counter[str](), Counter[str]()
    for order_id, events in evidence.orders.items():
        model = OrderModel(order_id)
        for event in events:
            model.apply(event)
            if event.type == "ShortPicked":
                warehouse = model.parcels[split_fulfillment(event.subject)[1]].warehouse
                missing.update({f"stock-{warehouse}+{item['sku']}": item["quantity"] for item in event.data["units"]})
    for event in evidence.of_type("StockAdjusted"):
        written_off[event.stream] -= min(event.data["quantity"], 0)
    for stream, quantity in (missing - written_off).items():
        yield stream, f"still has {quantity} units that were not on the shelf"


def _precondition_violations(event: Event, model: StockModel) -> Iterator[str]:
    fulfillment_id, quantity = event.data.get("fulfillment_id", ""), event.data.get("quantity", 0)
    match event.type:
        case "StockAllocated" if model.allocations[fulfillment_id]:
            yield f"allocates to {fulfillment_id} a second time"
        case "StockShipped" if model.allocations[fulfillment_id] != quantity:
            yield f"ships {quantity} of the {model.allocations[fulfillment_id]} units allocated to {fulfillment_id}"
        case "AllocationReleased" if model.allocations[fulfillment_id] < quantity:
            yield f"releases {quantity} of the {model.allocations[fulfillment_id]} units allocated to {fulfillment_id}"
        case "BackorderWithdrawn" if event.data["order_id"] not in model.queue:
            yield f"takes {event.data['order_id']} out of a queue it was not in"


def allocations_match_orders(evidence: Evidence) -> Findings:
    """Check that allocations and backorders match what the orders need, and that closed orders have none."""
    models = {order_id: fold(order_id, events) for order_id, events in evidence.orders.items()}
    needed, waiting = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
    for model in models.values():
        needed += model.required_allocations()
        for backorder in model.backorders:
            units = backorder["units"]
            waiting[f"stock-{backorder['warehouse']}+{units['sku']}", model.order_id] += units["quantity"]
    allocated, queued = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
    for stream, events in evidence.streams.items():
        if stream.startswith("stock-"):
            stock = fold_stock(events)
            allocated.update({(stream, key): quantity for key, quantity in stock.allocations.items() if quantity})
            queued.update({(stream, key): quantity for key, quantity in stock.queue.items()})
    yield from _differences(allocated, needed, "allocates")
    yield from _differences(queued, waiting, "queues")
    for model in models.values():
        if model.outcome is not None and (model.required_allocations() or model.backorders):
            yield model.order_id, "is closed and still waits for goods"


def _differences(actual: Counter[tuple[str, str]], expected: Counter[tuple[str, str]], verb: str) -> Findings:
    for stream, owner in sorted(actual.keys() | expected.keys()):
        if actual[stream, owner] != expected[stream, owner]:
            yield stream, f"{verb} {actual[stream, owner]} for {owner}, which waits for {expected[stream, owner]}"


def no_order_is_overshipped(evidence: Evidence) -> Findings:
    for order_id, events in evidence.orders.items():
        model = OrderModel(order_id)
        for event in events:
            model.apply(event)
            if event.type in ("FulfillmentPlanned", "LinesCancelled"):
                yield from ((order_id, f"{problem} after {event.position}") for problem in _overbooked(model))
        for line, quantity in (model.shipped() - model.ordered).items():
            yield order_id, f"got {quantity} more of line {line} than was ordered"


def tracking_numbers_are_unique(evidence: Evidence) -> Findings:
    """Check that each tracking number and scan ID identifies one parcel."""
    models = [fold(order_id, events) for order_id, events in evidence.orders.items()]
    tracking = Counter(parcel.tracking for model in models for parcel in model.parcels.values() if parcel.tracking)
    shipments = {p.fulfillment_id for model in models for p in model.parcels.values() if p.kind == "shipment"}
    scans = Counter(event.data["scan_id"] for event in evidence.of_type("HandedOver") if event.subject in shipments)
    for number, count in (*tracking.items(), *scans.items()):
        if count > 1:
            yield number, f"is used by {count} parcels"


def _overbooked(model: OrderModel) -> Iterator[str]:
    accounted = Counter(model.cancelled)
    for assignment in model.assigned.values():
        for item in assignment["units"]:
            accounted[item["line"]] += item["quantity"]
    for backorder in model.backorders:
        accounted[backorder["units"]["line"]] += backorder["units"]["quantity"]
    for line, quantity in (accounted - model.ordered).items():
        yield f"{quantity} more of line {line} are planned or cancelled than were ordered"
