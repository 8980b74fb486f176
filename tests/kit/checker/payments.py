"""Payment invariants (K10, K11): the gateway's ledger matches the events, per capture and in total."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence

from tests.kit.checker.evidence import Event, Evidence, Row, is_upfront, surcharge_of
from tests.kit.checker.reference_model import OrderModel, by_line, fold
from tests.kit.checker.restores import is_among, lost_calls, lost_events, lost_voids
from tests.kit.checker.verdict import Findings


def captures_are_exact(evidence: Evidence) -> Findings:
    models = {order_id: fold(order_id, events) for order_id, events in evidence.orders.items()}
    captured, lost = _by_key(evidence.of_type("Captured")), lost_calls(evidence, "capture")
    at_gateway: dict[tuple[str, str], list[Row]] = defaultdict(list)
    for row in evidence.ledger_rows("captures"):
        parcel = row["key"].partition(":")[0]
        parcels = {parcel, *(event.data["fulfillment_id"] for event in captured.get(row["key"], ()))}
        for paid in () if surcharge_of(row["key"]) else parcels:
            at_gateway[row["order_id"], paid].append(row)
        if not is_among(row, lost):
            yield from ((row["reference"], problem) for problem in _capture_problems(row, models, captured))
    for (order_id, parcel), rows in at_gateway.items():
        if len(rows) > 1:
            yield parcel, f"was captured {len(rows)} times at the gateway: {[row['reference'] for row in rows]}"
        if not is_upfront(parcel) and parcel not in {
            shipped.fulfillment_id for shipped in models.get(order_id, OrderModel(order_id)).shipped_parcels()
        }:
            yield parcel, "was captured, but not handed over"
    for model in models.values():
        yield from _parcels_unpaid(model, at_gateway)
    yield from _check_references(evidence)
    yield from _check_all_amounts(evidence)


def _check_references(evidence: Evidence) -> Findings:
    """Check that the gateway has every recorded capture. Free parcels need no gateway call."""
    references = {row["reference"] for row in evidence.ledger_rows("captures")}
    for event in evidence.of_type("Captured"):
        amount, reference = event.data["amount"]["amount"], event.data["reference"]
        if amount and reference not in references:
            yield event.subject, f"capture {reference!r} is not in the gateway's ledger"
        if not amount and reference:
            yield event.subject, f"capture {reference!r} has a zero amount"


def _capture_problems(row: Row, models: dict[str, OrderModel], captured: dict[str, list[Event]]) -> Iterator[str]:
    model, events = models.get(row["order_id"]), captured.get(row["key"], [])
    if model is None:
        yield f"charges {row['order_id']}, an order that does not exist"
    elif not events and model.outcome is not None:
        yield f"captured {row['amount']} for {row['order_id']} without an event"
    if events and not _matches(row, events):
        recorded = [(event.data["reference"], event.data["amount"]) for event in events]
        yield f"is {row['amount']} {row['currency']}, the events say {recorded}"


def _parcels_unpaid(model: OrderModel, at_gateway: dict[tuple[str, str], list[Row]]) -> Findings:
    if model.outcome is None:
        return
    for parcel in model.shipped_parcels():
        if parcel in model.unpaid_surplus() and (model.declined or parcel.money == "unpaid"):
            continue  # the gateway refused the charge for cancelled goods, which does not reopen the order
        collected = at_gateway.get((model.order_id, parcel.fulfillment_id)) or parcel.settled is not None
        if not collected and model.captured.get(parcel.fulfillment_id) != 0:
            yield parcel.fulfillment_id, "was handed over and never captured at the gateway"


def _check_all_amounts(evidence: Evidence) -> Findings:
    lost = lost_events(evidence, "capture")
    for order_id, events in evidence.orders.items():
        is_edited = any(event.type in ("EditRequested", "PaidElsewhere") for event in events)
        yield from (_check_edited_amounts if is_edited else _check_amounts)(order_id, events, lost)
        yield from _unapproved_edits(order_id, events) if is_edited else ()


def _unapproved_edits(order_id: str, events: Sequence[Event]) -> Findings:
    """Check that the original total, the surcharges and what the shop collected itself cover each edit."""
    model, approved, accepted = OrderModel(order_id), 0, 0
    for event in events:
        model.apply(event)
        if event.type == "OrderPlaced":
            approved = model.price_of_units(model.ordered)
        elif event.type == "AssignmentExtended" and event.data["was_cancelled"]:  # an operator charges for them
            kept = model.ordered - model.cancelled
            accepted = model.price_of_units(kept) - model.price_of_units(kept - by_line(event.data["added"]["units"]))
            approved += accepted
        elif event.type == "ParcelSettled" and accepted:  # if these goods left first, it also covers the shipping
            approved += max(0, event.data["amount"]["amount"] - accepted)
            accepted = 0
        elif event.type == "PaidElsewhere":  # it replaces a part of the payment at the gateway
            approved -= event.data["amount"]["amount"]
        elif event.type == "OrderEdited":
            price = model.price_of_units(model.ordered - model.cancelled)
            if price > approved + sum(model.surcharges.values()):
                yield order_id, f"costs {price} after edit {event.data['number']}, more than the customer has approved"


def _check_amounts(order_id: str, events: Sequence[Event], lost: Collection[int]) -> Findings:
    """Check that each capture equals the price of its units, plus shipping for the first, in the order's currency.

    The upfront capture, or one that a restore had lost, pays for the next parcels.
    """
    model, paid, credit = OrderModel(order_id), list[str](), 0
    for event in events:
        model.apply(event)
        if event.position in lost or _is_upfront_capture(event):
            credit += event.data["amount"]["amount"]
            continue
        if event.type == "ParcelSettled":
            paid.append(event.data["fulfillment_id"])
        if event.type != "Captured":
            continue
        before = [parcel for parcel in model.parcels.values() if parcel.fulfillment_id in paid]
        paid.append(event.data["fulfillment_id"])
        after = [parcel for parcel in model.parcels.values() if parcel.fulfillment_id in paid]
        value = model.price_of(after) - model.price_of(before)
        price, credit = {**model.placed["total"], "amount": max(value - credit, 0)}, max(credit - value, 0)
        if event.data["amount"] != price:
            yield event.data["fulfillment_id"], f"costs {price}, but {event.data['amount']} was captured"


def _check_edited_amounts(order_id: str, events: Sequence[Event], lost: Collection[int]) -> Findings:
    """Check that each capture is the price of all paid parcels, less the money held when the capture started.

    The payment for an edit counts once the edit is applied, or if a restore has lost the edit.
    """
    model, paid, collected, credit, usable = OrderModel(order_id), set[str](), 0, 0, 0
    counted = {f"{order_id}+e0+0"}
    for event in events:
        model.apply(event)
        data = event.data
        if event.type == "OrderEdited" or (event.type == "EditRefused" and data["reason"] == "lost"):
            counted.add(f"{order_id}+s{data['number']}+0")
        elif event.position in lost or _is_upfront_capture(event):
            credit += data["amount"]["amount"]
        elif event.type == "RefundPromised" and data["reason"] == "not_sent":
            credit -= sum(s["amount"]["amount"] for s in data["shares"] if s["fulfillment_id"] in counted)
        elif event.type == "CaptureStarted" and not event.surcharge:
            usable = credit + sum(model.surcharges.get(capture, 0) for capture in counted)
        elif event.type in ("Captured", "ParcelSettled") and not event.surcharge:
            paid.add(data["fulfillment_id"])
            price = model.price_of(parcel for parcel in model.parcels.values() if parcel.fulfillment_id in paid)
            due = {**model.placed["total"], "amount": max(price - collected - usable, 0)}
            if event.type == "Captured" and data["amount"] != due:
                yield data["fulfillment_id"], f"costs {due}, but {data['amount']} was captured"
            collected += data["amount"]["amount"]


def _is_upfront_capture(event: Event) -> bool:
    return event.type == "Captured" and is_upfront(event.data["fulfillment_id"])


def authorizations_match_events(evidence: Evidence) -> Findings:
    """K10: the gateway has no more active or captured authorizations than the events record."""
    used = Counter(
        row["order_id"]
        for row in evidence.ledger_rows("authorizations")
        if row["amount"] > row["voided"] or row["captured"]
    )
    event_counts = Counter(event.subject for event in evidence.of_type("Authorized"))
    for order_id, count in used.items():
        if count > max(1, event_counts[order_id]):
            yield order_id, f"has {count} live authorizations"
    recorded = {event.data["reference"] for event in evidence.of_type("Authorized")}
    in_ledger = {row["reference"] for row in evidence.ledger_rows("authorizations")}
    for event in evidence.of_type("Authorized"):
        if event.data["amount"]["amount"] and event.data["reference"] not in in_ledger:
            yield event.subject, f"authorization {event.data['reference']} is not in the gateway's ledger"
    closed = {event.subject for event in evidence.of_type("OrderClosed")}
    for row in evidence.ledger_rows("authorizations"):
        if f"order-{row['order_id']}" not in evidence.streams:
            yield row["reference"], f"holds funds for {row['order_id']}, an order that does not exist"
        elif row["reference"] not in recorded and row["order_id"] in closed:
            yield row["reference"], f"of {row['order_id']} has no event"


def sums_are_equal(evidence: Evidence) -> Findings:
    """Compare totals by currency. Events without a reference involved no gateway call and are excluded."""
    kinds = {"authorizations": "Authorized", "captures": "Captured", "voids": "Voided", "refunds": "Refunded"}
    lost = {f"{name}s": lost_calls(evidence, name) for name in ("capture", "refund")} | {"voids": lost_voids(evidence)}
    for table, kind in kinds.items():
        ledger, events = Counter[str](), Counter[str]()
        for row in evidence.ledger_rows(table):
            ledger[row["currency"]] += row["amount"]
        for event in evidence.of_type(kind):
            amount = event.data["amount"]
            events[amount["currency"]] += amount["amount"] if event.data["reference"] else 0
        for call in lost.get(table, ()):
            events[call["currency"]] += call["amount"]
        for currency in sorted(ledger.keys() | events.keys()):
            if ledger[currency] != events[currency]:
                yield table, f"{ledger[currency]} {currency} in the ledger, {events[currency]} in the events"


def closed_orders_hold_no_funds(evidence: Evidence) -> Findings:
    """K11: the authorized amount of a closed order is fully captured, voided or expired."""
    held = Counter[str]()
    for row in evidence.ledger_rows("authorizations"):
        held[row["order_id"]] += row["amount"] - row["captured"] - row["voided"]
    for row in evidence.ledger_rows("expiries"):
        held[row["order_id"]] -= row["amount"]
    for order_id, events in evidence.orders.items():
        model = fold(order_id, events)
        if model.outcome is not None and held[order_id] and not model.void_failed:
            yield order_id, f"is closed, and {held[order_id]} are still held on the card"
        if sum(model.captured.values()) + model.voided > (model.authorized or 0):
            yield order_id, f"captured or voided more than the {model.authorized} authorized"
    yield from _unused_payments_still_open(evidence)


def _unused_payments_still_open(evidence: Evidence) -> Findings:
    """Check the checkout payments that a closed order never accepted. They count in no total."""
    still_open = {row["reference"] for row in evidence.ledger_rows("open_payments")}
    for order_id, events in evidence.orders.items():
        model = fold(order_id, events)
        token = model.placed.get("payment_token")
        if model.outcome and model.authorized is None and token in still_open and not model.void_failed:
            yield order_id, f"is closed, and its checkout payment {token} was not cancelled"


def _matches(row: Row, events: list[Event]) -> bool:
    """Return whether a ledger row matches its events. The key of a multi-parcel capture names the first parcel."""
    paid = [event.data["fulfillment_id"] for event in events]
    recorded = {(event.data["reference"], event.data["amount"]["currency"], event.order_id) for event in events}
    total = sum(event.data["amount"]["amount"] for event in events)
    edit = surcharge_of(row["key"])
    first = row["key"].partition(":")[0] + (f"+s{edit}+0" if edit else "")
    total_matches = (total, paid[0]) == (row["amount"], first)
    return total_matches and recorded == {(row["reference"], row["currency"], row["order_id"])}


def _by_key(events: list[Event]) -> dict[str, list[Event]]:
    grouped: dict[str, list[Event]] = defaultdict(list)
    for event in events:
        grouped[event.data["key"]].append(event)
    return dict(grouped)
