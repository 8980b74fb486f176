"""Inventory invariants (K13 to K15): stock is conserved, allocations match orders, and no order is overshipped."""

from collections import Counter
from collections.abc import Iterator
from itertools import groupby

from tests.kit.checker.evidence import Event, Evidence
from tests.kit.checker.reference_model import OrderModel, StockModel, by_line, fold, fold_stock
from tests.kit.checker.verdict import Findings


def stock_is_conserved(evidence: Evidence) -> Findings:
    restored = {(event.subject, event.meta["command_id"]) for event in evidence.of_type("UnitsRestored", "UnitsAdded")}
    for stream, events in evidence.streams.items():
        if not stream.startswith("stock-"):
            continue
        model = StockModel()
        for event in events:
            yield from (
                (stream, f"{event.type} (version {event.version}) {problem}")
                for problem in _precondition_violations(event, model, restored)
            )
            model.apply(event)
            if not 0 <= model.allocated <= model.on_hand:
                yield stream, f"has {model.on_hand} on hand, {model.allocated} allocated after version {event.version}"


def reservations_keep_their_units(evidence: Evidence) -> Findings:
    """Check that only a loss of stock, or goods that left unplanned, take units that are reserved."""
    unplanned = {event.meta["command_id"] for event in evidence.of_type("SentAnyway")}
    for stream in {event.stream for event in evidence.of_type("StockReservationChanged")}:
        model = StockModel()
        is_tracked = True
        for command_id, commit in groupby(evidence.streams[stream], key=lambda event: event.meta["command_id"]):
            lacked = max(0, model.allocated + model.carts.total() - model.on_hand)
            lost = 0
            for event in commit:
                if event.type == "StockReservationChanged":
                    if model.carts[event.data["reservation"]] + event.data["change"] != event.data["quantity"]:
                        yield stream, f"version {event.version} has the wrong change"
                elif event.type == "StockAdjusted" or (event.type == "StockShipped" and command_id in unplanned):
                    lost += max(0, event.data["quantity"] * (-1 if event.type == "StockAdjusted" else 1))
                elif event.type == "StockTrackingChanged":
                    is_tracked = event.data["is_tracked"]
                model.apply(event)
            if is_tracked and model.allocated + model.carts.total() - model.on_hand > lacked + lost:
                yield stream, f"{command_id} took reserved units"


def transfers_add_up(evidence: Evidence) -> Findings:
    """Check that each unit that left in a transfer has arrived, is in transit, or was taken back by its sender."""
    balance = Counter[tuple[str, str]]()
    for event in evidence.of_type("StockTransferred"):
        target = f"stock-{event.data['destination']}+{event.stream.partition('+')[2]}"
        balance[target, event.data["delivery"]] += event.data["quantity"]
    for event in evidence.of_type("StockReceived"):
        balance[event.stream, event.data["delivery"]] -= event.data.get("transferred", 0)
    for stream in {event.stream for event in evidence.of_type("StockExpected")}:
        for name, delivery in fold_stock(evidence.streams[stream]).deliveries.items():
            balance[stream, name] -= delivery["outstanding"] if delivery["origin"] else 0
    yield from (
        (stream, f"cannot account for {n} units of transfer {name}") for (stream, name), n in balance.items() if n
    )


def short_picks_are_written_off(evidence: Evidence) -> Findings:
    """Check that units missing from a pick are written off, so that they cannot be allocated again.

    A warehouse service's short pick must write off no other units.
    """
    missing, written_off = Counter[str](), Counter[str]()
    reported: dict[str, Counter[str]] = {}  # by command ID
    for order_id, events in evidence.orders.items():
        model = OrderModel(order_id)
        for event in events:
            model.apply(event)
            if event.type == "ShortPicked":
                parcel = model.parcel_of(event)
                units = parcel.by_stream(event.data["units"]) - parcel.by_stream(event.data.get("intact", []))
                missing += units
                if event.data["by"] == "warehouse":
                    reported.setdefault(event.meta["command_id"], Counter()).update(units)
    for event in evidence.of_type("StockAdjusted"):
        lost = -min(event.data["quantity"], 0)
        written_off[event.stream] += lost
        units = reported.get(event.meta["command_id"])
        if lost and units is not None and lost != units[event.stream]:
            yield event.stream, f"writes off {lost} units, but the warehouse service lacked {units[event.stream]}"
    for stream, quantity in (missing - written_off).items():
        yield stream, f"still has {quantity} units that were not on the shelf"


def departures_are_deducted_once(evidence: Evidence) -> Findings:
    """Check that each unit that left, planned or not, is deducted once, or is listed because no stock was free."""
    left, deducted = Counter[tuple[str, str]](), Counter[tuple[str, str]]()
    for event in evidence.of_type("StockShipped"):
        deducted[event.stream, event.data["fulfillment_id"]] += event.data["quantity"]
    for event, stream, quantity in _departures(evidence):
        (deducted if event.type == "CheckRequested" else left)[stream, event.subject] += quantity
        if event.type == "CheckRequested" and (free := _unallocated_after(evidence, stream, event)):
            yield stream, f"had {free} unallocated units, but did not deduct those of {event.subject}"
    for stream, parcel in sorted(left.keys() | deducted.keys()):
        if left[stream, parcel] != deducted[stream, parcel]:
            yield stream, f"deducts {deducted[stream, parcel]} for {parcel}, in which {left[stream, parcel]} left"


def _departures(evidence: Evidence) -> Iterator[tuple[Event, str, int]]:
    """Yield the events that record units as having left or as undeducted, with each stock stream and quantity."""
    for order_id, events in evidence.orders.items():
        model = OrderModel(order_id)
        for event in events:
            model.apply(event)
            is_undeducted = event.type == "CheckRequested" and event.data["cause"] == "undeducted"
            if is_undeducted or event.type in ("HandedOver", "SentAnyway"):
                parcel = model.parcel_of(event)
                units = parcel.units if event.type == "HandedOver" else event.data.get("units", [])
                yield from ((event, stream, quantity) for stream, quantity in parcel.by_stream(units).items())


def _unallocated_after(evidence: Evidence, stream: str, cause: Event) -> int:
    """Return the unallocated stock after the command that recorded `cause`."""
    events, command_id = evidence.streams.get(stream, []), cause.meta["command_id"]
    stock = fold_stock(e for e in events if e.position < cause.position or e.meta["command_id"] == command_id)
    return stock.on_hand - stock.allocated


def _precondition_violations(event: Event, model: StockModel, restored: set[tuple[str, str]]) -> Iterator[str]:
    """`restored` has the fulfillment ID and command ID of each event that adds to an allocation."""
    fulfillment_id, quantity = event.data.get("fulfillment_id", ""), event.data.get("quantity", 0)
    is_restored = (fulfillment_id, event.meta.get("command_id")) in restored
    match event.type:
        case "StockAllocated" if model.allocations[fulfillment_id] and not is_restored:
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
            queued.update({(stream, key): quantity - stock.reserved[key] for key, quantity in stock.queue.items()})
            yield from _excess_reservations(stream, stock, models)
    yield from _differences(allocated, needed, "allocates")
    yield from _differences(queued, waiting, "queues")
    for model in models.values():
        if model.outcome is not None and (model.required_allocations() or model.backorders):
            yield model.order_id, "is closed and still waits for goods"


def _excess_reservations(stream: str, stock: StockModel, models: dict[str, OrderModel]) -> Findings:
    """Check that an order reserves only units that it has not cancelled and that none of its parcels has."""
    sku = stream.partition("+")[2]
    for order_id, quantity in stock.queue.items():
        if not (reserved := stock.reserved[order_id]) or (model := models.get(order_id)) is None:
            continue
        assigned = by_line(item for assignment in model.assigned.values() for item in assignment["units"])
        open_units = model.ordered - model.cancelled - assigned
        needed = sum(open_units[line["number"]] for line in model.placed["lines"] if line["sku"] == sku)
        if reserved < 0 or quantity > needed:
            yield stream, f"reserves {reserved} of {quantity} for {order_id}, which still needs {needed}"


def _differences(actual: Counter[tuple[str, str]], expected: Counter[tuple[str, str]], verb: str) -> Findings:
    for stream, owner in sorted(actual.keys() | expected.keys()):
        if actual[stream, owner] != expected[stream, owner]:
            yield stream, f"{verb} {actual[stream, owner]} for {owner}, which waits for {expected[stream, owner]}"


def no_order_is_overshipped(evidence: Evidence) -> Findings:
    for order_id, events in evidence.orders.items():
        model = OrderModel(order_id)
        for event in events:
            if excess := _units_without_origin(event, model):
                yield order_id, f"{event.type} at {event.position} has {dict(excess)} too many"
            model.apply(event)
            if event.type in ("FulfillmentPlanned", "LinesCancelled", "AssignmentExtended", "OrderEdited"):
                yield from ((order_id, f"{problem} after {event.position}") for problem in _overbooked(model))
        for line, quantity in (model.shipped() - model.ordered).items():
            yield order_id, f"got {quantity} more of line {line} than was ordered"


def _units_without_origin(event: Event, model: OrderModel) -> Counter[int]:
    """Return the units that an event adds to a parcel, although they were never removed, surplus or cancelled."""
    match event.type:
        case "SentAnyway" | "UnitsRestored":
            return by_line(event.data.get("units", [])) - model.parcel_of(event).removed
        case "ShipmentAccepted":
            source = model.parcels.get(event.data["source"])
            return by_line(event.data["units"]) - (source.surplus if source else Counter())
        case "AssignmentExtended" if event.data["was_cancelled"]:
            return by_line(event.data["added"]["units"]) - model.cancelled
        case _:
            return Counter()


def tracking_numbers_are_unique(evidence: Evidence) -> Findings:
    """Check that each tracking number and scan ID identifies one parcel. Accepted surplus shares its source's."""
    models = [fold(order_id, events) for order_id, events in evidence.orders.items()]
    parcels = [p for model in models for p in model.parcels.values() if p.source in (None, p.number)]
    tracking = Counter(parcel.tracking for parcel in parcels if parcel.tracking)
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
