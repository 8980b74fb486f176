"""Business rules for an order: placement, risk assessment, holds, fulfillment planning and closing.

These rules never load the state of payments or parcels. Instead, each command includes the data that its rule needs,
such as which parcels have shipped.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import assert_never

from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order import cancellation
from orderwright.domain.order.commands import (
    CancelOpenLines,
    ChangePaymentToken,
    ChangeShippingAddress,
    CloseOrder,
    ExtendAssignment,
    OrderCommand,
    PlaceHold,
    PlaceOrder,
    PlanFulfillment,
    RecordRisk,
    ReduceAssignment,
    ReleaseHold,
    RequestCancellation,
)
from orderwright.domain.order.events import (
    AssignmentReduced,
    CancellationRequested,
    CancelReason,
    FulfillmentPlanned,
    HoldPlaced,
    HoldReason,
    HoldReleased,
    LinesCancelled,
    OrderClosed,
    OrderEvent,
    OrderPlaced,
    Outcome,
    OutcomeCorrected,
    PaymentTokenChanged,
    RiskAssessed,
    ShippingAddressChanged,
    ShippingPolicy,
)
from orderwright.domain.order.state import Order, assigned_units, evolve, has_backordered_units
from orderwright.domain.values import Money, subtract_units


def decide(command: OrderCommand, order: Order) -> Sequence[OrderEvent]:  # noqa: C901, PLR0911, PLR0912 - one case per command
    """Return the events that `command` produces; none if it was already applied.

    Raises `CommandRefused` if the current state does not allow the command.
    """
    if isinstance(command, PlaceOrder):
        return _place(command.placed, order)
    if order.placed is None:
        raise CommandRefused("there is no such order")
    match command:
        case RecordRisk():
            return _record_risk(command, order)
        case PlaceHold():
            return _place_hold(command, order)
        case ReleaseHold():
            return _release_hold(command, order)
        case PlanFulfillment():
            return _plan(command, order)
        case RequestCancellation():
            return cancellation.request(command, order)
        case CancelOpenLines():
            return cancellation.complete(command, order)
        case ChangePaymentToken():
            return _change_token(command, order)
        case ChangeShippingAddress():
            return _change_address(command, order)
        case ReduceAssignment(fulfillment_id=fulfillment_id, units=units, at=at):
            complete = order.placed.policy is ShippingPolicy.COMPLETE
            return [
                AssignmentReduced(
                    fulfillment_id=fulfillment_id,
                    units=units,
                    at=at,
                    delays_parcels=complete,
                    excludes=command.excludes,
                    waits_at=command.waits_at,
                )
            ]
        case ExtendAssignment():
            return cancellation.extend_assignment(command, order)
        case CloseOrder():
            return _close(command, order)
        case _:
            assert_never(command)


def _place(placed: OrderPlaced, order: Order) -> Sequence[OrderEvent]:
    if order.placed is None:
        _validate_amounts(placed)
        return [placed]
    if order.placed.content_hash == placed.content_hash:
        return []
    raise CommandRefused("an order with this ID already exists with different content", field="order_id")


def _validate_amounts(placed: OrderPlaced) -> None:
    """Check what payments rely on: the lines can be split into parcels and add up to the total."""
    lines = placed.lines
    if not lines:
        raise CommandRefused("an order needs at least one line", field="lines")
    if len({line.number for line in lines}) < len(lines):
        raise CommandRefused("two order lines have the same number; give each line a unique number", field="lines")
    if any(line.quantity < 1 or line.amount < 0 for line in lines) or placed.shipping.amount < 0:
        raise CommandRefused("quantities must be at least 1 and amounts must not be negative", field="lines")
    amount = sum([line.amount for line in lines]) + placed.shipping.amount + sum([fee.amount for fee in placed.fees])
    if Money(amount=amount, currency=placed.shipping.currency) != placed.total:
        raise CommandRefused(
            "the line amounts, the shipping charge and the fees do not add up to the total", field="total"
        )
    if any(fee.amount < 0 for fee in placed.fees) or any(part.amount < 0 for part in placed.settled):
        raise CommandRefused(
            "order fees and amounts paid outside the payment gateway (such as by gift card) must not be negative",
            field="total",
        )
    if placed.settled_elsewhere() > amount:
        raise CommandRefused(
            "amounts paid outside the payment gateway (such as by gift card) must not exceed the total", field="settled"
        )


def _record_risk(command: RecordRisk, order: Order) -> Sequence[OrderEvent]:
    if order.risk is not None:
        return []
    assessed = RiskAssessed(decision=command.decision, score=command.score, reasons=command.reasons, at=command.at)
    nothing_left = not order.to_plan() and not (order.changes and order.assignments)
    if order.is_ending() or nothing_left or command.decision == "approve":
        return [assessed]
    note = ", ".join(command.reasons)
    if command.decision == "review" and HoldReason.HIGH_RISK_OF_FRAUD in order.holds:
        return [assessed]
    if command.decision == "review":
        return [assessed, HoldPlaced(reason=HoldReason.HIGH_RISK_OF_FRAUD, note=note, by="risk", at=command.at)]
    return [assessed, CancellationRequested(reason=CancelReason.FRAUD, note=note, by="risk", at=command.at)]


def _place_hold(command: PlaceHold, order: Order) -> Sequence[OrderEvent]:
    if order.closed:
        raise CommandRefused(f"the order is closed ({order.closed}), so this change is no longer possible")
    if order.is_ending():
        raise CommandRefused("the order is being cancelled, so it cannot be put on hold")
    if (command.name or command.reason) in order.holds:
        return []
    if command.until is not None and command.until <= command.at:
        raise CommandRefused("the hold's expiry time must not be in the past", field="until")
    return [
        HoldPlaced(
            reason=command.reason,
            note=command.note,
            by=command.by,
            at=command.at,
            until=command.until,
            name=command.name,
        )
    ]


def _release_hold(command: ReleaseHold, order: Order) -> Sequence[OrderEvent]:
    name = command.name or command.reason
    return [
        HoldReleased(
            reason=hold.reason,
            note=command.note,
            by=command.by,
            at=command.at,
            name="" if hold.name == hold.reason else hold.name,
        )
        for hold in order.holds.values()
        if (hold.name == name if name else not hold.is_named)
    ]


def _change_token(command: ChangePaymentToken, order: Order) -> Sequence[OrderEvent]:
    if order.closed and not command.unpaid:
        raise CommandRefused(f"the order is closed ({order.closed}), so this change is no longer possible")
    if order.placed is not None and command.token == (order.payment_token or order.placed.payment_token):
        return []
    changed = PaymentTokenChanged(token=command.token, by=command.by, at=command.at)
    return [changed, *_release_if_held(HoldReason.AWAITING_PAYMENT, command.by, command.at, order)]


def _change_address(command: ChangeShippingAddress, order: Order) -> Sequence[OrderEvent]:
    if order.closed or not cancellation.open_units(order, command.handed_over):
        raise CommandRefused(cancellation.TOO_LATE)
    changed = ShippingAddressChanged(
        person=command.person, country=command.country, by=command.by, at=command.at, note=command.note
    )
    return [changed, *_release_if_held(HoldReason.INCORRECT_ADDRESS, command.by, command.at, order)]


def _release_if_held(reason: HoldReason, by: str, at: datetime, order: Order) -> list[HoldReleased]:
    """Release every unnamed hold with this reason."""
    names = [hold.name for hold in order.holds.values() if hold.reason is reason and not hold.is_named]
    return [HoldReleased(reason=reason, note="", by=by, at=at, name="" if name == reason else name) for name in names]


def _plan(command: PlanFulfillment, order: Order) -> Sequence[OrderEvent]:
    if order.holds and (command.assignments or command.missing or has_backordered_units(command.backorders)):
        raise CommandRefused(
            f"the order is on hold ({', '.join(order.holds)}); release the hold before allocating stock to the order"
        )
    if order.cancelling or order.closed:
        raise CommandRefused("the order is being cancelled or closed, so no stock can be allocated to it")
    assigned_ids = {assignment.fulfillment_id for assignment in order.assignments}
    unchanged = order.plans > 0 and not command.missing and command.backorders == order.backorders
    if unchanged and all(assignment.fulfillment_id in assigned_ids for assignment in command.assignments):
        return []
    if any(assignment.fulfillment_id in assigned_ids for assignment in command.assignments):
        raise CommandRefused(
            "the order already has a parcel with this fulfillment ID; give each new parcel a unique fulfillment ID",
            field="assignments",
        )
    covered: Counter[int] = Counter()
    for units in [*assigned_units(command.assignments), *(b.units for b in command.backorders), *command.missing]:
        covered[units.line] += units.quantity
    open_units = {units.line: units.quantity for units in order.to_plan()}
    if any(quantity > open_units.get(line, 0) for line, quantity in covered.items()):
        raise CommandRefused("cannot allocate more units than the order still needs", field="assignments")
    planned = FulfillmentPlanned(assignments=command.assignments, backorders=command.backorders, at=command.at)
    if not command.missing:
        return [planned]
    cancelled = LinesCancelled(units=command.missing, stood_down=(), reason=CancelReason.INVENTORY, at=command.at)
    return [planned, cancelled]


def _close(command: CloseOrder, order: Order) -> Sequence[OrderEvent]:
    outcome = outcome_of(order, command.undelivered)
    if order.closed:
        return [] if outcome == order.closed else [OutcomeCorrected(outcome=outcome, at=command.at)]
    if order.to_plan() or order.cancelling:
        raise CommandRefused("the order still has units to fulfill or cancel, so it cannot be closed yet")
    return [OrderClosed(outcome=outcome, at=command.at)]


def outcome_of(order: Order, undelivered: frozenset[str]) -> Outcome:
    """Return the outcome of an order that has nothing left to ship, given its lost and returned parcels."""
    if not order.assignments:
        return "cancelled"
    if all(assignment.fulfillment_id in undelivered for assignment in order.assignments):
        return "undelivered"
    cancelled = order.cancelled and subtract_units(order.cancelled, order.edited_out)
    return "partially_delivered" if cancelled or undelivered else "delivered"


DECIDER: Decider[OrderCommand, Order, OrderEvent] = Decider(initial=Order(), decide=decide, evolve=evolve)
