"""Reference model of an order: replays its events and raises `InvariantViolation` if one breaks a business rule.

The model is written from the rules and deliberately shares no code with the domain.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from msgspec.structs import replace

from tests.faults.simulation.edit_model import Edits, surcharge_number
from tests.kit.checker.evidence import is_upfront

RunId = tuple[str, int, int]


class InvariantViolation(Exception):
    """An event is not allowed in the current state."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise InvariantViolation(message)


@dataclass(slots=True)
class Parcel:
    """The state of one parcel.

    `state`: created, labeled, picking, shipped, delivered or cancelled.
    `pending_key`: the idempotency key of the call in progress.
    `cancel_rejected`: the warehouse rejected the cancellation of the pick.
    `sent_anyway`: the parcel shipped although it was cancelled.
    `removed`: the units that were cancelled or taken out, and have not left.
    `surplus`: the units that left unplanned, and were not accepted as a shipment.
    `checks`: the requests that a person checks the goods, oldest first.
    `outdated`: the label was bought for other contents.
    `to_deduct`: how many units left, except those that a person was asked to write off.
    `address`: the number of address changes before the label was requested.
    `is_box`: the parcel was created for a box that a warehouse service had already shipped.
    `lines`: the units with their line numbers, as the parcel was created.
    """

    units: dict[str, int] = field(default_factory=dict)
    warehouse: str = ""
    state: str = ""
    pending_key: str = ""
    pending_since: datetime | None = None
    tracking: str = ""
    label_refund_due: bool = False
    labels: set[str] = field(default_factory=set)
    cancel_rejected: bool = False
    sent_anyway: bool = False
    removed: Counter[str] = field(default_factory=Counter)
    surplus: Counter[str] = field(default_factory=Counter)
    to_deduct: int = 0
    checks: list[Any] = field(default_factory=list)
    outdated: bool = False
    own_service: bool = False
    buys_label: bool = False
    untracked: bool = False
    address: int = 0
    is_box: bool = False
    lines: tuple[Any, ...] = ()

    def is_cancelling_pick(self) -> bool:
        """Return whether the pick's cancellation is pending. An earlier poll can still report boxes."""
        return ":stand-down:" in self.pending_key

    def idle_state(self) -> str:
        """Return the state without a pick. The parcel needs a new label if a box has left with its own."""
        return "labeled" if self.tracking or self.buys_label else "created"

    def is_shipped(self) -> bool:
        """Return whether a handover to the carrier has been recorded."""
        return self.state in ("shipped", "delivered") or self.sent_anyway


@dataclass(slots=True)
class RefundShare:
    """One parcel's share of a refund. `state` is owed, refunded, refused, bounced, elsewhere or withdrawn."""

    amount: int
    state: str = "owed"


@dataclass(slots=True)
class Order:
    """The state of one order.

    `failed`: dead-lettered runs.
    `is_declined`: the first payment was declined, and its hold has not been released.
    `unpaid`: parcels whose capture the gateway rejected.
    `settled`: parcels that no longer need a capture.
    `collected`: the `captured` amounts, grouped by the parcel in each capture's idempotency key.
    `accepted`: parcels whose units left unplanned and were accepted as a shipment.
    `was_reduced`: a parcel has lost units that the order must still ship.
    `address`: the number of address changes.
    `refunds`: refunds by number.
    `unconfirmed_refunds`: the positions of the refunds that may repeat an earlier one, and so wait for an operator.
    `refused_by`: the warehouses that the order must avoid.
    `boxes`: the pick and the ID of each box that was split off. `unplanned_box` has its units until it is a parcel.
    `split_lines`: the lines of the bundles that a warehouse service has divided among boxes.
    `refund_references`: the gateway's references for completed refunds.
    """

    placed: Any = None
    edits: Edits = field(default_factory=Edits)
    renumbered: set[int] = field(default_factory=set)
    holds: set[str] = field(default_factory=set)
    fraud_holds: set[str] = field(default_factory=set)
    cancelling: bool = False
    partial_cancel: bool = False
    closed: str = ""
    pending_payment_key: str = ""
    captured_together: set[str] = field(default_factory=set)
    payment_unknown: bool = False
    authorizations: int = 0
    authorized: int = 0
    was_authorized: bool = False
    is_declined: bool = False
    taken: bool = False
    reference: str = ""
    captured: dict[str, int] = field(default_factory=dict)
    collected: Counter[str] = field(default_factory=Counter)
    voided: int = 0
    void_refused: bool = False
    unpaid: set[str] = field(default_factory=set)
    settled: set[str] = field(default_factory=set)
    refunds: dict[int, dict[str, RefundShare]] = field(default_factory=dict)
    outside_refunds: int = 0  # those without a part at the gateway
    unconfirmed_refunds: set[int] = field(default_factory=set)
    refund_references: set[str] = field(default_factory=set)
    parcels: dict[str, Parcel] = field(default_factory=dict)
    backorders: Counter[tuple[str, str]] = field(default_factory=Counter)
    assigned: set[str] = field(default_factory=set)
    accepted: set[str] = field(default_factory=set)
    was_reduced: bool = False
    address: int = 0
    cancelled: Counter[str] = field(default_factory=Counter)
    failed: dict[RunId, str] = field(default_factory=dict)
    succeeded: set[RunId] = field(default_factory=set)
    keys: set[str] = field(default_factory=set)
    refused_by: set[str] = field(default_factory=set)
    boxes: set[tuple[str, str]] = field(default_factory=set)
    unplanned_box: tuple[Any, ...] = ()
    split_lines: set[int] = field(default_factory=set)

    def is_blocked(self) -> bool:
        return any(run_id[0] not in ("notify", "refund", "custom", "undo") for run_id in self.failed)

    def awaits_retry(self) -> bool:
        """Return whether an order with retries is held only because of a decline."""
        return self.is_declined and bool(self.placed.retry_days) and self.holds == {"AWAITING_PAYMENT"}

    def is_incomplete(self) -> bool:
        """Return whether a `ship-complete` order has lost units that no parcel contains yet."""
        planned = sum(sum(self.parcels[name].units.values()) for name in self.assigned)
        missing = sum(line.quantity for line in self.placed.lines) - self.cancelled.total() - planned
        return self.was_reduced and self.placed.policy == "ship-complete" and missing > 0

    def open_authorization(self) -> int:
        """Return the amount that is authorized and neither captured nor voided."""
        return self.authorized - sum(self.captured.values()) - self.voided

    def clear_failures(self, *steps: str, part: int = 0) -> None:
        """Remove the dead-lettered runs of these steps, so that they no longer block the order."""
        for run_id in [run_id for run_id in self.failed if run_id[0] in steps and part in (0, run_id[1])]:
            del self.failed[run_id]

    def require_active(self, action: str) -> None:
        """Check that new work may start: the order is not on hold, being cancelled or closed."""
        require(not self.holds, f"{action} while held for {sorted(self.holds)}")
        require(not self.cancelling, f"{action} while being cancelled")
        require(not self.edits.pending, f"{action} while an edit is pending")
        require(not self.closed, f"{action} after the close")


def apply(order: Order, stream: str, event: Any) -> None:
    """Apply an event from one of the order's streams."""
    name = type(event).__name__
    if number := surcharge_number(getattr(event, "key", "")):
        problem = order.edits.apply_surcharge(number, name, event)
        require(not problem, problem)
        if name != "OutcomeUnknown" and not name.endswith("Started"):
            order.clear_failures("surcharge")
        return
    order.edits.observe(name, event)
    _HANDLERS[name](order, stream.partition("-")[2], event)
    if order.placed and order.placed.bundles and type(event).__name__ in _MOVES_UNITS:
        may_be_split = name in ("UnitsTakenOut", "UnitsAdded", "SentAnyway")
        is_box = name == "UnitsSplitOff" and bool(event.pick)
        _require_whole_bundles(order, event.units, may_be_split=may_be_split, is_box=is_box)


_MOVES_UNITS = {
    *("FulfillmentCreated", "UnitsTakenOut", "UnitsSplitOff", "ShortPicked", "UnitsRestored", "SentAnyway"),
    *("ShipmentAccepted", "LinesCancelled", "OrderEdited", "UnitsAdded"),
}


def _require_whole_bundles(order: Order, units: Any, *, may_be_split: bool, is_box: bool) -> None:
    for bundle in order.placed.bundles:
        if may_be_split and order.renumbered.intersection(bundle.numbers()):
            continue  # an edit kept the rest of the bundle in the parcel
        counts = {
            sum(item.quantity for item in units if item.line == line) / part.quantity
            for line, part in enumerate(bundle.components, bundle.first)
        }
        is_whole = len(counts) == 1 and counts.pop().is_integer()
        if is_box and not is_whole:
            order.split_lines.add(bundle.line.number)
        require(
            is_whole or bundle.line.number in order.split_lines, f"a part of the bundle in line {bundle.line.number}"
        )


# --- the order ---


def _placed(order: Order, _: str, event: Any) -> None:
    require(order.placed is None, "placed twice")
    order.placed = event


def _hold(order: Order, _: str, event: Any) -> None:
    require(not order.closed and (not order.cancelling or order.partial_cancel), "held while closed or being cancelled")
    require((event.name or event.reason) not in order.holds, "a hold replaced another one")
    order.holds.add(event.name or event.reason)
    if event.reason in {"HIGH_RISK_OF_FRAUD", "PAYMENT_REVIEW"}:
        order.fraud_holds.add(event.name or event.reason)


def _address_changed(order: Order, _: str, __: Any) -> None:
    require(not order.closed, "address changed after the close")
    order.clear_failures("risk")
    order.address += 1


def _texts_changed(order: Order, _: str, __: Any) -> None:
    require(not order.closed, "a text changed after the close")
    order.clear_failures("risk")


def _planned(order: Order, _: str, event: Any) -> None:
    if event.assignments or any(item.units.quantity for item in event.backorders) or not order.holds:
        order.require_active("planned")
    require(not order.is_blocked(), "planned despite a dead-lettered run")
    require(order.was_authorized, "planned without an authorization")
    order.clear_failures("allocate")
    order.assigned |= {item.fulfillment_id for item in event.assignments}
    active = {parcel.warehouse for parcel in order.parcels.values() if parcel.state != "cancelled"}  # can be split
    new = {item.warehouse for item in event.assignments} - active
    require(not new & order.refused_by, "planned at a warehouse that refused the order")
    _set_backorders(order, event.backorders)


def _set_backorders(order: Order, backorders: Any) -> None:
    order.backorders = Counter()
    for item in backorders:
        order.backorders[item.warehouse, item.units.sku] += item.units.quantity


def _assignment_reduced(order: Order, _: str, event: Any) -> None:
    """Remove the parcel from the plan if no units are left in it."""
    if event.excludes == "warehouse":
        order.refused_by.add(order.parcels[event.fulfillment_id].warehouse)
    order.was_reduced = True
    if order.parcels[event.fulfillment_id].state == "cancelled":
        order.assigned.discard(event.fulfillment_id)


def _assignment_extended(order: Order, _: str, event: Any) -> None:
    require(not order.closed and not event.was_cancelled, "cancelled units were added without an operator's decision")
    order.clear_failures("cancel", "allocate")
    order.assigned = order.assigned - set(event.stood_down) | {event.added.fulfillment_id}
    _set_backorders(order, event.backorders)


def _cancelling(order: Order, _: str, event: Any) -> None:
    require(
        not order.closed and (not order.cancelling or order.partial_cancel),
        "cancel requested while closed or cancelling",
    )
    order.cancelling, order.partial_cancel = True, bool(event.units)
    if not order.partial_cancel:
        order.holds.clear()


def _cancellation_rejected(order: Order, _: str, __: Any) -> None:
    order.clear_failures("cancel")
    order.cancelling = False


def _cancelled(order: Order, _: str, event: Any) -> None:
    require(not order.closed, "cancelled after the close")
    order.clear_failures("risk", "authorize", "allocate", "cancel", "expire")
    order.cancelling = order.partial_cancel = False
    _set_backorders(order, event.backorders)
    order.assigned -= set(event.stood_down)
    for units in event.units:
        order.cancelled[units.sku] += units.quantity


def _edit_requested(order: Order, _: str, event: Any) -> None:
    require(not (order.edits.pending or order.cancelling or order.closed), "edit requested during another change")
    order.edits.pending = event
    order.edits.count += 1


def _edit_ended(order: Order, _: str, event: Any) -> None:
    require(order.edits.pending and order.edits.pending.number == event.number, "no such edit is pending")
    order.clear_failures("cancel")
    order.edits.pending = None


def _edited(order: Order, order_id: str, event: Any) -> None:
    edits, request = order.edits, order.edits.pending
    _edit_ended(order, order_id, event)
    require((event.units, event.lines) == (request.units, request.lines), "another edit was applied than requested")
    require(not order.cancelling, "edited while being cancelled")
    _cancelled(order, order_id, event)
    order.placed = replace(order.placed, lines=order.placed.lines + event.lines)
    order.was_reduced |= bool(event.lines and order.parcels)
    edits.paid_by_shop += event.settled.amount if event.settled else 0
    covered = edits.approved + sum(edits.captured(order_id).values())
    require(edits.price(order.placed) <= covered, "the goods cost more than the customer has approved")


def _require_exact_price(order: Order, order_id: str) -> None:
    """Check that captures less refunds equal the value of the goods kept. The shop pays back its own collections."""
    edits = order.edits
    kept = sum((order.captured | edits.captured(order_id)).values()) + edits.settled - edits.returned
    price = edits.price(order.placed)
    is_exact = kept == price or (edits.paid_by_shop and kept > price)
    require(is_exact or edits.was_refunded, f"closed with {kept} collected for goods that cost {price}")


def _closed(order: Order, order_id: str, event: Any) -> None:
    require(not order.closed, "closed twice")
    require(not order.edits.pending, "closed while an edit is pending")
    if order.edits.count or order.boxes:
        _require_exact_price(order, order_id)
    require(not order.pending_payment_key, "closed while a payment is open")
    require(not order.backorders.total(), "closed while it waits for stock")
    kept = [order.parcels[name] for name in order.assigned]
    require(all(parcel.state == "delivered" for parcel in kept), "closed before everything was delivered")
    require(not order.open_authorization() or order.void_refused, "closed with money held")
    require(order.captured.keys() | order.settled >= order.assigned, "closed with an unpaid parcel")
    order.clear_failures("close", "expire")
    order.closed = event.outcome


def _released_hold(order: Order, _: str, event: Any) -> None:
    order.clear_failures("expire")
    name = event.name or event.reason
    require(name in order.holds, f"{name} released without a hold")
    require(not name.islower() or event.by in {name, "timer"}, f"{event.by} released the hold of {name}")
    order.is_declined &= name != "AWAITING_PAYMENT"
    order.holds.discard(name)
    order.fraud_holds.discard(name)
    if event.reason == "NO_WAREHOUSE":
        order.refused_by.clear()


# --- the payment ---


def _start_payment_call(order: Order, event: Any) -> None:
    require(not order.pending_payment_key, f"{event.key} started while {order.pending_payment_key} is open")
    require(event.key not in order.keys, f"the key {event.key} is used twice")
    order.keys.add(event.key)
    order.pending_payment_key = event.key


def _finish_payment_call(order: Order, event: Any) -> None:
    require(
        order.pending_payment_key == event.key,
        f"a result for {event.key} while {order.pending_payment_key or 'nothing'} is open",
    )
    order.clear_failures("authorize", "capture", "void", "refund")
    order.pending_payment_key = ""
    order.payment_unknown = False


def _authorizing(order: Order, _: str, event: Any) -> None:
    order.require_active("authorized")
    require(not order.is_blocked(), "authorized despite a dead-lettered run")
    require(not order.open_authorization() or order.void_refused, "authorized twice")
    _start_payment_call(order, event)


def _authorized(order: Order, _: str, event: Any) -> None:
    _finish_payment_call(order, event)
    is_remainder = event.amount.amount <= order.placed.total.amount and (
        order.cancelled or order.was_authorized or order.edits.count
    )
    require(event.amount == order.placed.total or is_remainder, "the wrong amount was authorized")
    order.voided += order.open_authorization()  # an authorization that could not be voided has expired
    order.authorized += event.amount.amount
    order.authorizations += event.amount.amount > 0  # a zero amount needs no gateway call
    order.was_authorized, order.void_refused, order.taken = True, False, bool(event.taken)


def _declined(order: Order, _: str, event: Any) -> None:
    _finish_payment_call(order, event)
    order.is_declined = not order.was_authorized and not order.holds


def _expiring(order: Order, _: str, __: Any) -> None:
    has_unpaid_surplus = order.accepted - order.captured.keys()
    require(order.open_authorization() or has_unpaid_surplus, "expiry without an open authorization")


def _expiry_warned(order: Order, _: str, event: Any) -> None:
    require(order.open_authorization(), "expiry warning without an open authorization")


def _capturing(order: Order, _: str, event: Any) -> None:
    require(not order.closed, "captured after the close")
    if is_upfront(event.fulfillment_id):  # `check_history` checks its amount and its time
        order.require_active("captured upfront")
        _start_payment_call(order, event)
        return
    is_surplus = order.taken and _number(event.fulfillment_id) == 0  # charged at checkout for unshipped goods
    for parcel in (event.fulfillment_id, *(share.fulfillment_id for share in event.along)):
        require(is_surplus or order.parcels[parcel].state in ("shipped", "delivered"), "captured before handover")
        require(is_surplus or parcel not in order.captured.keys() | order.settled, "captured twice")
        order.unpaid.discard(parcel)
    _start_payment_call(order, event)
    order.captured_together = {share.fulfillment_id for share in event.along}


def _captured(order: Order, _: str, event: Any) -> None:
    if event.fulfillment_id in order.captured_together:
        order.captured_together.remove(event.fulfillment_id)
    else:
        _finish_payment_call(order, event)
    is_surplus = order.taken and _number(event.fulfillment_id) == 0  # each cancellation frees a part of the prepayment
    require(is_surplus or event.fulfillment_id not in order.captured, "captured twice")
    order.captured[event.fulfillment_id] = order.captured.get(event.fulfillment_id, 0) + event.amount.amount
    order.collected[event.key.partition(":")[0]] += event.amount.amount
    require(sum(order.captured.values()) + order.voided <= order.authorized, "more captured than authorized")


def _not_captured(order: Order, _: str, event: Any) -> None:
    _finish_payment_call(order, event)
    if not is_upfront(event.fulfillment_id):
        order.unpaid.add(event.fulfillment_id)


def _settled(order: Order, _: str, event: Any) -> None:
    require(event.fulfillment_id in order.unpaid, "settled without a failed capture")
    order.unpaid.discard(event.fulfillment_id)
    order.settled.add(event.fulfillment_id)


def _voiding(order: Order, _: str, event: Any) -> None:
    require(not order.closed, "voided after the close")
    _start_payment_call(order, event)


def _voided(order: Order, _: str, event: Any) -> None:
    _finish_payment_call(order, event)
    order.voided += event.amount.amount
    require(sum(order.captured.values()) + order.voided <= order.authorized, "more voided than was left")


def _not_voided(order: Order, _: str, event: Any) -> None:
    _finish_payment_call(order, event)
    order.void_refused = True


def _unknown(order: Order, _: str, event: Any) -> None:
    require(order.pending_payment_key == event.key, "unknown outcome for a call that is not pending")
    order.payment_unknown = True


# --- refunds ---


def _outside_refund_approved(order: Order, _order_id: str, event: Any) -> None:
    require(order.edits.paid_by_shop, "nothing was paid outside")
    order.outside_refunds += not event.refund


def _refund_requested(order: Order, order_id: str, event: Any) -> None:
    captures = order.captured | order.edits.captured(order_id)
    require(event.number == len(order.refunds) + order.outside_refunds + 1, "refund number out of sequence")
    require(all(share.amount.amount > 0 for share in event.shares) and event.shares, "empty refund")
    order.refunds[event.number] = {share.fulfillment_id: RefundShare(share.amount.amount) for share in event.shares}
    if event.may_repeat:
        require(event.number > 1, "the first refund is marked as a possible repetition")
        order.unconfirmed_refunds.add(len(order.refunds))
    if order.taken:  # a prepayment can be refunded before anything ships, as parcel 0
        paid = order.authorized + sum(order.edits.captured(order_id).values())
        shares = [share for refund in order.refunds.values() for share in refund.values()]
        refunded = sum(share.amount for share in shares if share.state != "withdrawn")
        require(refunded <= paid, f"refunds of {refunded} exceed the {paid} paid")
        captures[f"{order_id}+0"] = order.authorized
    for name, captured in captures.items():
        shares = [refund[name] for refund in order.refunds.values() if name in refund]
        refunded = sum(share.amount for share in shares if share.state != "withdrawn")
        require(refunded <= captured, f"refunds of {refunded} exceed the {captured} captured for {name}")
    require(order.refunds[event.number].keys() <= captures.keys(), "refund for an unpaid parcel")


def _refunding(order: Order, _: str, event: Any) -> None:
    share = order.refunds[event.number][event.fulfillment_id]
    require(share.state in ("owed", "refused"), f"refund started in state {share.state}")
    require(share.amount == event.amount.amount, "refunded amount differs from the requested amount")
    _start_payment_call(order, event)


def _refunded(order: Order, _: str, event: Any) -> None:
    _finish_payment_call(order, event)
    order.refunds[event.number][event.fulfillment_id].state = "refunded"
    order.refund_references.add(event.reference)


def _not_refunded(order: Order, _: str, event: Any) -> None:
    """Record a rejected refund. A bounced refund has no pending call: only an operator can retry it."""
    share = order.refunds[event.number][event.fulfillment_id]
    if share.state != "bounced":
        _finish_payment_call(order, event)
    share.state = "refused"


def _refund_ended(expected: set[str], state: str) -> Callable[[Order, str, Any], None]:
    def handle(order: Order, _: str, event: Any) -> None:
        share = order.refunds[event.number][event.fulfillment_id]
        require(share.state in expected, f"a refund that is {share.state} is {state or event.how}")
        share.state = state or event.how
        if not state:  # staff have settled the share, so its failed job no longer blocks the order
            order.failed.pop(("refund", int(event.fulfillment_id.rpartition("+")[2]), event.number), None)

    return handle


# --- parcels ---


def _created(order: Order, name: str, event: Any) -> None:
    require(name not in order.parcels, "created twice")
    require(name in order.assigned, "created without a plan")
    parcel = order.parcels[name] = Parcel(warehouse=event.warehouse, state="labeled" if event.buys_label else "created")
    parcel.own_service, parcel.buys_label, parcel.untracked = event.own_service, event.buys_label, event.untracked
    parcel.lines = event.units
    if order.unplanned_box:
        require(event.units == order.unplanned_box, "the parcel of a box has other units than the box")
        parcel.is_box = True
        order.unplanned_box = ()
    for units in event.units:
        parcel.units[units.sku] = parcel.units.get(units.sku, 0) + units.quantity


def _by_sku(units: Any) -> Counter[str]:
    return sum((Counter({item.sku: item.quantity}) for item in units), Counter[str]())


def _call_started(states: str, action: str, *, compensating: bool = False) -> Callable[[Order, str, Any], None]:
    def handle(order: Order, name: str, event: Any) -> None:
        parcel = order.parcels[name]
        if not compensating:
            order.require_active(action)
            require(not order.is_blocked(), f"{action} despite a dead-lettered run")
            require(not order.payment_unknown, f"{action} while the outcome of a payment is unknown")
            require(not order.is_incomplete(), f"{action} while the ship-complete order is missing units")
            require(not parcel.outdated, f"{action} with a label that was bought for other contents")
            parcel.address = event.address if states == "created" or parcel.buys_label else parcel.address
            require(parcel.address == order.address, f"{action} for a former address")
        require(
            not parcel.pending_key and parcel.state in states.split(),
            f"{action} while {parcel.state} {parcel.pending_key}",
        )
        require(event.key not in order.keys, f"the key {event.key} is used twice")
        order.keys.add(event.key)
        parcel.pending_key = event.key
        parcel.pending_since = event.at

    return handle


def _call_finished(state: str = "") -> Callable[[Order, str, Any], None]:
    def handle(order: Order, name: str, event: Any) -> None:
        parcel = order.parcels[name]
        require(
            parcel.pending_key == event.key,
            f"a response to {event.key}, but {parcel.pending_key or 'nothing'} is pending",
        )
        order.clear_failures("label", "hand_over", "refund_label", "pick", "stand_down", part=_number(name))
        parcel.pending_key = ""
        parcel.state = state or parcel.state
        parcel.tracking = getattr(event, "tracking", parcel.tracking)
        parcel.labels.add(parcel.tracking)

    return handle


def _pick_cancel_started(order: Order, name: str, event: Any) -> None:
    has_surplus = any(parcel.surplus for parcel in order.parcels.values())
    is_readdressed = order.parcels[name].address != order.address
    require(
        order.holds
        or order.cancelling
        or order.edits.pending
        or has_surplus
        or order.is_incomplete()
        or is_readdressed,
        "pick cancelled without a hold, cancellation, edit, surplus, missing unit or new address",
    )
    require(
        not order.parcels[name].cancel_rejected, "pick cancelled although the warehouse has said that it is too late"
    )
    _call_started("picking", "pick cancelled", compensating=True)(order, name, event)


def _withdrawn(order: Order, name: str, event: Any) -> None:
    """Record that the pick was cancelled, or that the warehouse cannot ship the parcel as planned."""
    parcel = order.parcels[name]
    require(parcel.state == "picking", f"withdrawn while {parcel.state}")
    if parcel.pending_key:
        _call_finished()(order, name, event)
    parcel.state = parcel.idle_state()
    parcel.cancel_rejected = False


def _pick_refused(order: Order, name: str, event: Any) -> None:
    """Record a rejected request. A warehouse service can also stop a pick that it has accepted."""
    parcel = order.parcels[name]
    if parcel.state == "picking":
        require(not parcel.pending_key, f"refused while {parcel.pending_key} is open")
    else:
        _call_finished()(order, name, event)


def _pick_cancel_rejected(order: Order, name: str, event: Any) -> None:
    _call_finished()(order, name, event)
    order.parcels[name].cancel_rejected = True


def _handed_over(order: Order, name: str, event: Any) -> None:
    """Record a handover, confirmed by the carrier or reported by the sender."""
    parcel = order.parcels[name]
    parcel.to_deduct += sum(parcel.units.values())
    if not event.key.endswith(":shipped"):
        _call_finished("shipped")(order, name, event)
        return
    require(not parcel.pending_key or parcel.is_cancelling_pick(), f"sent while {parcel.pending_key} is open")
    parcel.pending_key = ""
    require(parcel.state in ("created", "labeled", "picking"), f"sent while {parcel.state}")
    order.clear_failures("label", "pick", "ship", "stand_down", part=_number(name))
    parcel.state = "shipped"


def _tracking_changed(order: Order, name: str, event: Any) -> None:
    parcel = order.parcels[name]
    require(event.tracking != parcel.tracking, "tracking number is unchanged")
    parcel.label_refund_due = bool(parcel.tracking)
    parcel.tracking = event.tracking


def _carrier_corrected(order: Order, name: str, event: Any) -> None:
    """Simulated staff correct no tracking number, but may name another carrier than the label does."""
    parcel = order.parcels[name]
    require(parcel.is_shipped() and event.tracking == parcel.tracking, "tracking number changed without a correction")


def _sent_anyway(order: Order, name: str, event: Any) -> None:
    parcel, units = order.parcels[name], _by_sku(event.units)
    require(parcel.state in ("cancelled", "shipped", "delivered"), f"sent anyway while {parcel.state}")
    require(units and units <= parcel.removed, "units were sent anyway twice, or had never been removed")
    parcel.removed -= units
    parcel.surplus += units
    parcel.to_deduct += units.total()
    parcel.sent_anyway = parcel.state == "cancelled"
    parcel.tracking = event.tracking  # from our label, or from the one the warehouse used instead


def _accepted(order: Order, name: str, event: Any) -> None:
    parcel, source = order.parcels[name], order.parcels[f"{name.rpartition('+')[0]}+{event.source}"]
    units = _by_sku(event.units)
    require(name in order.assigned, "accepted without a plan")
    require(units <= source.surplus, "more units were accepted than left unplanned")
    require(
        not parcel.pending_key and parcel.state == ("cancelled" if parcel is source else "created"),
        f"accepted while {parcel.state} {parcel.pending_key}",
    )
    source.surplus -= units
    order.accepted.add(name)
    parcel.units, parcel.state, parcel.sent_anyway = dict(units), "shipped", False


def _check_requested(order: Order, name: str, event: Any) -> None:
    order.parcels[name].checks.append(event)
    if event.cause == "undeducted":
        order.parcels[name].to_deduct -= _by_sku(event.units).total()


def _units_restored(order: Order, name: str, event: Any) -> None:
    parcel, units = order.parcels[name], _by_sku(event.units)
    require(not parcel.pending_key and parcel.state in ("created", "labeled"), f"units restored while {parcel.state}")
    require(units <= parcel.removed, "more units were restored than had been removed")
    parcel.removed -= units
    parcel.units = dict(Counter(parcel.units) + units)


def _delivered(order: Order, name: str, _: Any) -> None:
    require(order.parcels[name].state == "shipped", f"delivered while {order.parcels[name].state}")
    order.clear_failures("deliver", part=_number(name))
    order.parcels[name].state = "delivered"


def _units_removed(order: Order, name: str, event: Any) -> None:
    parcel = order.parcels[name]
    is_late_box = getattr(event, "pick", "") and parcel.is_cancelling_pick()
    require(
        (is_late_box or not parcel.pending_key) and parcel.state in ("created", "labeled", "picking"),
        f"units taken out while {parcel.state}",
    )
    for units in event.units:
        parcel.units[units.sku] -= units.quantity
        parcel.removed[units.sku] += units.quantity
        require(parcel.units[units.sku] >= 0, "more units removed than the parcel contained")


def _split_off(order: Order, name: str, event: Any) -> None:
    """Record a split. The units of a box have shipped, so they can no longer leave in this parcel."""
    _units_removed(order, name, event)
    if not event.pick:
        return
    require((event.pick, event.box) not in order.boxes, f"the box {event.box} is recorded twice")
    order.boxes.add((event.pick, event.box))
    order.unplanned_box = event.units
    parcel = order.parcels[name]
    parcel.removed -= _by_sku(event.units)
    if event.takes_label:
        require(parcel.tracking, "a box took a label that the parcel does not have")
        parcel.tracking = ""
        parcel.state = "picking" if parcel.state == "picking" else "created"


def _units_cancelled(order: Order, name: str, event: Any) -> None:
    _units_removed(order, name, event)
    order.parcels[name].outdated = bool(order.parcels[name].tracking)


def _units_added(order: Order, name: str, event: Any) -> None:
    parcel = order.parcels[name]
    require(not parcel.pending_key and parcel.state in ("created", "labeled"), f"units added while {parcel.state}")
    parcel.units, parcel.outdated = dict(Counter(parcel.units) + _by_sku(event.units)), bool(parcel.tracking)


def _units_renumbered(order: Order, name: str, event: Any) -> None:
    require(_by_sku(event.before) == _by_sku(event.after), "renumbered units changed their SKU")
    order.renumbered |= {units.line for units in (*event.before, *event.after)}
    if event.outdates_label:
        _label_outdated(order, name, event)


def _label_outdated(order: Order, name: str, _: Any) -> None:
    parcel = order.parcels[name]
    require(parcel.state == "labeled" and not parcel.pending_key, f"label outdated while {parcel.state}")
    parcel.outdated = parcel.label_refund_due = True


def _parcel_cancelled(order: Order, name: str, _: Any) -> None:
    parcel = order.parcels[name]
    require(
        not parcel.pending_key and parcel.state in ("created", "labeled", "picking"),
        f"cancelled while {parcel.state} {parcel.pending_key}",
    )
    order.clear_failures("label", "hand_over", "pick", "ship", "stand_down", part=_number(name))
    parcel.label_refund_due = parcel.state != "created" and not parcel.buys_label
    parcel.removed += Counter(parcel.units)
    parcel.state = "cancelled"


def _label_settled(order: Order, name: str, event: Any) -> None:
    if (parcel := order.parcels[name]).state == "labeled":
        require(parcel.outdated or parcel.address != order.address, "label refunded although it is current")
        _call_finished("created")(order, name, event)
        parcel.tracking, parcel.outdated, parcel.label_refund_due = "", False, False
        return
    _call_finished()(order, name, event)
    require(order.parcels[name].label_refund_due, "label refunded although no refund was due")
    parcel.label_refund_due = False


def _number(name: str) -> int:
    return int(name.rpartition("+")[2])


# --- the process ---


def _run_id(event: Any) -> RunId:
    return str(event.step), event.part, event.ordinal


def _succeeded(order: Order, _: str, event: Any) -> None:
    require(_run_id(event) not in order.succeeded, f"{_run_id(event)} succeeded twice")
    order.succeeded.add(_run_id(event))


def _failed(order: Order, _: str, event: Any) -> None:
    order.failed[_run_id(event)] = event.reason


def _retried(order: Order, _: str, event: Any) -> None:
    order.failed.pop(_run_id(event), None)


def _require_placed(order: Order, _: str, __: Any) -> None:
    require(order.placed, "event for an order that was never placed")


_HANDLERS: Mapping[str, Callable[[Order, str, Any], None]] = {
    "OrderPlaced": _placed,
    "RiskAssessed": _require_placed,
    "ShippingAddressChanged": _address_changed,
    "TextsChanged": _texts_changed,
    "HoldPlaced": _hold,
    "HoldReleased": _released_hold,
    "FulfillmentPlanned": _planned,
    "CancellationRequested": _cancelling,
    "CancellationRefused": _cancellation_rejected,
    "LinesCancelled": _cancelled,
    "EditRequested": _edit_requested,
    "OrderEdited": _edited,
    "EditRefused": _edit_ended,
    "AssignmentReduced": _assignment_reduced,
    "AssignmentExtended": _assignment_extended,
    "OrderClosed": _closed,
    "AuthorizationStarted": _authorizing,
    "Authorized": _authorized,
    "AuthorizationExpiring": _expiring,
    "AuthorizationExpiryWarned": _expiry_warned,
    "AuthorizationDeclined": _declined,
    "PaymentRetriesStopped": lambda order, _, __: require(order.placed.retry_days, "stopped without retries"),
    "CaptureStarted": _capturing,
    "Captured": _captured,
    "CaptureFailed": _not_captured,
    "ParcelSettled": _settled,
    "VoidStarted": _voiding,
    "Voided": _voided,
    "VoidFailed": _not_voided,
    "RefundPromised": _refund_requested,
    "OutsideRefundApproved": _outside_refund_approved,
    "OutsideRefundWithdrawn": lambda order, _, __: require(order.edits.paid_by_shop, "nothing was paid outside"),
    "RefundStarted": _refunding,
    "Refunded": _refunded,
    "RefundRefused": _not_refunded,
    "RefundBounced": _refund_ended({"refunded"}, "bounced"),
    "RefundSettled": _refund_ended({"owed", "refused", "bounced"}, ""),
    "OutcomeUnknown": _unknown,
    "OperationNotDone": lambda order, _, event: _finish_payment_call(order, event),
    "CallNotDone": _call_finished(),
    "FulfillmentCreated": _created,
    "LabelStarted": _call_started("created", "labeled"),
    "LabelPurchased": _call_finished("labeled"),
    "LabelFailed": _call_finished(),
    "HandOverStarted": _call_started("labeled", "handed over"),
    "HandedOver": _handed_over,
    "HandOverRefused": _call_finished(),
    "PickStarted": _call_started("labeled", "picked"),
    "PickAccepted": _call_finished("picking"),
    "PickRefused": _pick_refused,
    "StandDownStarted": _pick_cancel_started,
    "PickWithdrawn": _withdrawn,
    "StandDownRefused": _pick_cancel_rejected,
    "TrackingNamed": _tracking_changed,
    "TrackingCorrected": _carrier_corrected,
    "SentAnyway": _sent_anyway,
    "ShipmentAccepted": _accepted,
    "CheckRequested": _check_requested,
    "ContentsConfirmed": lambda order, name, _: require(order.parcels[name].is_shipped(), "confirmed before it left"),
    "UnitsRestored": _units_restored,
    "UnitsSplitOff": _split_off,
    "UnexpectedBoxReported": lambda *_: require(False, "the modelled service ships only the requested goods"),
    "Delivered": _delivered,
    "UnitsTakenOut": _units_cancelled,
    "UnitsAdded": _units_added,
    "UnitsRenumbered": _units_renumbered,
    "LabelOutdated": _label_outdated,
    "ShortPicked": _units_removed,
    "StoodDown": _parcel_cancelled,
    "LabelRefundStarted": _call_started("labeled cancelled shipped delivered", "refunded", compensating=True),
    "LabelRefunded": _label_settled,
    "LabelRefundFailed": _label_settled,
    "StepSucceeded": _succeeded,
    "StepFailed": _failed,
    "StepRetried": _retried,
    "AmountNoticePrepared": _require_placed,
    "DelayEmailPrepared": _require_placed,
    "EmailResendRequested": _require_placed,
    "LabelRateRefused": _require_placed,
    "ContactChanged": _require_placed,
    "ServiceMessageReceived": _require_placed,
    "AttentionDismissed": _require_placed,  # the oracle compares it with the stock
    "StepDiscarded": _require_placed,
    "StepRestored": _require_placed,
    "CustomStepsPlanned": _require_placed,  # `step_checks` checks these events
    **{f"CustomStep{name}": _require_placed for name in ("Started", "Returned", "Signaled", "Withdrawn", "Undone")},
    "CustomStepTimedOut": lambda order, _, __: order.clear_failures("expire"),
}
