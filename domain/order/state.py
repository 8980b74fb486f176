"""The state of an order, folded from its events.

Every unit of a line is at any time exactly one of: cancelled, assigned to a fulfillment, backordered, or unplanned.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Literal, assert_never

from msgspec import Struct, field
from msgspec.structs import replace

from orderwright.domain.order.events import (
    Assignment,
    AssignmentReduced,
    Backorder,
    CancellationRefused,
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
    PaymentTokenChanged,
    RiskAssessed,
    ShippingAddressChanged,
)
from orderwright.domain.personal import Sealed
from orderwright.domain.values import Units, without


class Hold(Struct, frozen=True, kw_only=True):
    """A hold and its running number, which names its timer."""

    ordinal: int
    until: datetime | None


class Order(Struct, frozen=True, kw_only=True):
    """What the next decision needs. `planned_at` None: plan at once, be it for the first time or because a hold has ended.

    `short_since`: the first plan of a row of plans that left something in a backorder. `cancelling_units`: only these are being cancelled.
    `cancelled_lines`: what was taken by the cancellations of single lines, by their number. `placed` is the order with the address that it
    goes to now; `address` counts the changes of it, and `former_people` holds what was said before each. `payment_token` is empty until the one
    that the order came with is replaced.
    """

    placed: OrderPlaced | None = None
    address: int = 0
    former_people: tuple[Sealed, ...] = ()
    payment_token: str = ""
    risk: Literal["approve", "review", "reject"] | None = None
    holds: Mapping[HoldReason, Hold] = field(default_factory=dict)
    holds_placed: int = 0
    plans: int = 0
    planned_at: datetime | None = None
    short_since: datetime | None = None
    assignments: tuple[Assignment, ...] = ()
    backorders: tuple[Backorder, ...] = ()
    cancelling: CancelReason | None = None
    cancelling_units: tuple[Units, ...] = ()
    cancel_reasons: tuple[CancelReason, ...] = ()
    cancelled: tuple[Units, ...] = ()
    cancelled_lines: Mapping[int, tuple[Units, ...]] = field(default_factory=dict)
    closed: Outcome | None = None
    open_units: tuple[Units, ...] = ()
    unplanned_units: tuple[Units, ...] = ()

    @property
    def cancellations(self) -> int:
        """How many were carried out."""
        return len(self.cancel_reasons)

    @property
    def cancel_reason(self) -> CancelReason | None:
        """Of the last one."""
        return self.cancel_reasons[-1] if self.cancel_reasons else None

    def is_ending(self) -> bool:
        """Nothing of it goes on, but what was sent."""
        return self.closed is not None or (self.cancelling is not None and not self.cancelling_units)

    def unplanned(self) -> tuple[Units, ...]:
        """Units of which nobody has decided yet where they come from: neither assigned, backordered nor cancelled."""
        return self.unplanned_units

    def waits(self) -> bool:
        """Some units are in a backorder."""
        return waits_for_goods(self.backorders)

    def to_plan(self) -> tuple[Units, ...]:
        """What a plan has to cover: unplanned units and those that wait in a backorder."""
        return self.open_units


def waits_for_goods(backorders: Sequence[Backorder]) -> bool:
    """Not only for its place."""
    return any(backorder.units.quantity for backorder in backorders)


def _counted(order: Order) -> Order:
    """The order with its open units counted anew. They change seldom and are asked for with every decision."""
    left = _left(order, ())
    return replace(order, open_units=left, unplanned_units=_left(order, order.backorders) if order.backorders else left)


def _left(order: Order, backorders: Sequence[Backorder]) -> tuple[Units, ...]:
    if order.placed is None:
        return ()
    gone = [*assigned(order.assignments), *order.cancelled, *[backorder.units for backorder in backorders]]
    if not gone:
        return tuple([Units(line=line.number, sku=line.sku, quantity=line.quantity) for line in order.placed.lines])
    taken: Counter[int] = Counter()
    for units in gone:
        taken[units.line] += units.quantity
    return tuple(
        Units(line=line.number, sku=line.sku, quantity=line.quantity - taken[line.number])
        for line in order.placed.lines
        if line.quantity > taken[line.number]
    )


def evolve(order: Order, event: OrderEvent) -> Order:  # noqa: C901, PLR0911, PLR0912 - one flat case an event
    """The order after one event."""
    match event:
        case OrderPlaced():
            return _counted(replace(order, placed=event))
        case RiskAssessed():
            return replace(order, risk=event.decision)
        case HoldPlaced():
            hold = Hold(ordinal=order.holds_placed + 1, until=event.until)
            return replace(order, holds={**order.holds, event.reason: hold}, holds_placed=hold.ordinal)
        case HoldReleased():
            holds = {reason: hold for reason, hold in order.holds.items() if reason != event.reason}
            return replace(order, holds=holds, planned_at=None)
        case FulfillmentPlanned():
            planned = replace(
                order,
                plans=order.plans + 1,
                planned_at=event.at,
                short_since=(order.short_since or event.at) if waits_for_goods(event.backorders) else None,
                assignments=order.assignments + event.assignments,
                backorders=event.backorders,
            )
            return _counted(planned)
        case CancellationRequested():
            cancelling = replace(order, cancelling=event.reason, cancelling_units=event.units)
            return cancelling if event.units else replace(cancelling, holds={})
        case CancellationRefused():
            return replace(order, cancelling=None, cancelling_units=())
        case LinesCancelled():
            return _counted(_without(order, event))
        case PaymentTokenChanged(token=token):
            return replace(order, payment_token=token)
        case ShippingAddressChanged():
            return _readdressed(order, event)
        case AssignmentReduced():
            return _counted(replace(order, assignments=_reduced(order.assignments, event), planned_at=None))
        case OrderClosed():
            return replace(order, closed=event.outcome)
        case _:
            assert_never(event)


def _without(order: Order, event: LinesCancelled) -> Order:
    reduced = {assignment.fulfillment_id: assignment for assignment in event.reduced}
    kept = [a for a in order.assignments if a.fulfillment_id not in event.stood_down]
    number = order.cancellations + 1
    lines = {**order.cancelled_lines, number: event.units} if order.cancelling_units else order.cancelled_lines
    return replace(
        order,
        cancelling=None,
        cancelling_units=(),
        cancel_reasons=(*order.cancel_reasons, event.reason),
        cancelled=order.cancelled + event.units,
        cancelled_lines=lines,
        assignments=tuple([reduced.get(a.fulfillment_id, a) for a in kept]),
        backorders=event.backorders,
        short_since=order.short_since if waits_for_goods(event.backorders) else None,
    )


def _reduced(assignments: Sequence[Assignment], event: AssignmentReduced) -> tuple[Assignment, ...]:
    """An assignment of which nothing is left is none."""
    fewer = [
        replace(one, units=without(one.units, event.units)) if one.fulfillment_id == event.fulfillment_id else one
        for one in assignments
    ]
    return tuple([one for one in fewer if one.units])


def _readdressed(order: Order, event: ShippingAddressChanged) -> Order:
    if order.placed is None:
        return order
    return replace(
        order,
        placed=replace(order.placed, person=event.person, country=event.country),
        former_people=(*order.former_people, order.placed.person),
        address=order.address + 1,
        risk=None,
    )


def assigned(assignments: Sequence[Assignment]) -> list[Units]:
    """All their units."""
    return [units for assignment in assignments for units in assignment.units]
