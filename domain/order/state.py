"""The state of an order, rebuilt from its events.

Each ordered unit of a product is always in exactly one state: cancelled, assigned to a parcel, backordered, or waiting
for stock allocation.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Literal, assert_never

from msgspec import Struct, field
from msgspec.structs import replace

from orderwright.domain.order.events import (
    Assignment,
    AssignmentExtended,
    AssignmentReduced,
    Backorder,
    CancellationRefused,
    CancellationRequested,
    CancelReason,
    EditRefused,
    EditRequested,
    FulfillmentPlanned,
    HoldPlaced,
    HoldReason,
    HoldReleased,
    LinesCancelled,
    OrderClosed,
    OrderEdited,
    OrderEvent,
    OrderPlaced,
    Outcome,
    OutcomeCorrected,
    PaymentTokenChanged,
    RiskAssessed,
    ShippingAddressChanged,
    ShippingPolicy,
)
from orderwright.domain.personal import Note, Sealed
from orderwright.domain.values import Units, add_units, subtract_units


class Hold(Struct, frozen=True, kw_only=True):
    """A hold. `name` is unique among the active holds. `ordinal` is a sequence number that identifies its timer."""

    name: str
    reason: HoldReason
    ordinal: int
    note: Note
    rule_reason: str
    by: str
    at: datetime
    until: datetime | None

    @property
    def is_named(self) -> bool:
        """Whether the holder chose the name."""
        return self.name[0].islower()


class Edit(Struct, frozen=True, kw_only=True):
    """A requested edit and its outcome. `increase` is what it added to the total, in minor units."""

    request: EditRequested
    status: Literal["pending", "applied", "refused"] = "pending"
    refusal: EditRefused | None = None
    increase: int = 0
    applied_at: datetime | None = None


class Order(Struct, frozen=True, kw_only=True):
    """The current state of an order.

    - `placed`: the order as placed, but with its current address, lines and total. `original` precedes all edits.
    - `address`: the number of address changes. `former_people` holds the personal data before each change.
    - `payment_token`: empty until the original token is replaced. `former_tokens` holds the replaced ones.
    - `holds`: the active holds by name (see `holds.py`). `all_holds` also includes those that have ended.
    - `planned_at`: None if stock allocation is due immediately, as for a new order or after a hold is released.
    - `first_planned_at`: the time of the first allocation, which is the order's age in the backorder queues.
    - `short_since`: since when the order has continuously had backordered units.
    - `cancelling_units`: the units of a pending partial cancellation.
    - `cancelled_lines`: the units of each partial cancellation, by cancellation number.
    - `delays_parcels`: a `ship-complete` order has lost units, so its parcels wait while any unit is unallocated.
    - `excluded`: the (warehouse, SKU) pairs that allocation avoids. An empty SKU stands for all.
    - `editing`: the pending edit. `edited_out` is the part of `cancelled` that edits removed.
    - `awaits_added_units`: an edit added units, and the parcels wait for the allocation that may put them in.
    """

    placed: OrderPlaced | None = None
    address: int = 0
    former_people: tuple[Sealed, ...] = ()
    payment_token: str = ""
    former_tokens: tuple[str, ...] = ()
    risk: Literal["approve", "review", "reject"] | None = None
    holds: Mapping[str, Hold] = field(default_factory=dict)
    all_holds: tuple[Hold, ...] = ()
    plans: int = 0
    planned_at: datetime | None = None
    first_planned_at: datetime | None = None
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
    delays_parcels: bool = False
    excluded: tuple[tuple[str, str], ...] = ()
    original: OrderPlaced | None = None
    edits: tuple[Edit, ...] = ()
    editing: EditRequested | None = None
    edited_out: tuple[Units, ...] = ()
    awaits_added_units: bool = False

    @property
    def changes(self) -> int:
        """The number of address changes and applied edits. Each needs a new risk assessment."""
        return self.address + (sum(edit.status == "applied" for edit in self.edits) if self.edits else 0)

    @property
    def holds_placed(self) -> int:
        """The number of holds, including those that have ended."""
        return len(self.all_holds)

    @property
    def cancellations(self) -> int:
        """The number of completed cancellations."""
        return len(self.cancel_reasons)

    @property
    def cancel_reason(self) -> CancelReason | None:
        """The reason for the latest cancellation, if any."""
        return self.cancel_reasons[-1] if self.cancel_reasons else None

    def payment_tokens(self) -> tuple[str, ...]:
        """Return every payment token that the order has had, ending with the current one."""
        return (*self.former_tokens, self.payment_token or self.placed.payment_token) if self.placed else ()

    def is_ending(self) -> bool:
        """Return whether the order is closed or all of its unshipped units are being cancelled."""
        return self.closed is not None or (self.cancelling is not None and not self.cancelling_units)

    def unplanned(self) -> tuple[Units, ...]:
        """Return the units that are not assigned, backordered or cancelled."""
        return self.unplanned_units

    def waits(self) -> bool:
        """Return whether any units are backordered."""
        return has_backordered_units(self.backorders)

    def is_incomplete(self) -> bool:
        """Return whether the parcels must wait for missing or added units."""
        return (self.delays_parcels or self.awaits_added_units) and bool(self.open_units)

    def to_plan(self) -> tuple[Units, ...]:
        """Return the unplanned and backordered units, which still need a stock allocation."""
        return self.open_units


def has_backordered_units(backorders: Sequence[Backorder]) -> bool:
    """Return whether any backorder needs stock, as opposed to only keeping a queue position."""
    return any(backorder.units.quantity for backorder in backorders)


def _recount(order: Order) -> Order:
    """Refresh the cached open and unplanned units, which rarely change but are read by every decision."""
    remaining = _remaining_units(order, ())
    unplanned = _remaining_units(order, order.backorders) if order.backorders else remaining
    awaits = order.awaits_added_units and bool(unplanned)
    return replace(order, open_units=remaining, unplanned_units=unplanned, awaits_added_units=awaits)


def _remaining_units(order: Order, backorders: Sequence[Backorder]) -> tuple[Units, ...]:
    if order.placed is None:
        return ()
    excluded = [*assigned_units(order.assignments), *order.cancelled, *[backorder.units for backorder in backorders]]
    if not excluded:
        return tuple([Units(line=line.number, sku=line.sku, quantity=line.quantity) for line in order.placed.lines])
    excluded_by_line: Counter[int] = Counter()
    for units in excluded:
        excluded_by_line[units.line] += units.quantity
    return tuple(
        Units(line=line.number, sku=line.sku, quantity=line.quantity - excluded_by_line[line.number])
        for line in order.placed.lines
        if line.quantity > excluded_by_line[line.number]
    )


def evolve(order: Order, event: OrderEvent) -> Order:  # noqa: C901, PLR0911, PLR0912 - one case per event
    """Return the state after applying `event`."""
    match event:
        case OrderPlaced():
            return _recount(replace(order, placed=event))
        case RiskAssessed():
            return replace(order, risk=event.decision)
        case HoldPlaced():
            return _apply_hold(order, event)
        case HoldReleased():
            holds = {name: hold for name, hold in order.holds.items() if name != (event.name or event.reason)}
            excluded = () if event.reason is HoldReason.NO_WAREHOUSE else order.excluded
            return replace(order, holds=holds, planned_at=None, excluded=excluded)
        case FulfillmentPlanned():
            planned = replace(
                order,
                plans=order.plans + 1,
                planned_at=event.at,
                first_planned_at=order.first_planned_at or event.at,
                short_since=(order.short_since or event.at) if has_backordered_units(event.backorders) else None,
                assignments=order.assignments + event.assignments,
                backorders=event.backorders,
                awaits_added_units=order.awaits_added_units and not has_backordered_units(event.backorders),
            )
            return _recount(planned)
        case CancellationRequested():
            cancelling = replace(order, cancelling=event.reason, cancelling_units=event.units)
            return cancelling if event.units else replace(cancelling, holds={})
        case CancellationRefused():
            return replace(order, cancelling=None, cancelling_units=())
        case LinesCancelled():
            return _recount(_apply_cancellation(order, event))
        case EditRequested():
            return replace(order, edits=(*order.edits, Edit(request=event)), editing=event)
        case OrderEdited():
            return _recount(_apply_edit(order, event))
        case EditRefused():
            return _end_edit(order, status="refused", refusal=event)
        case PaymentTokenChanged(token=token):
            return replace(order, payment_token=token, former_tokens=order.payment_tokens())
        case ShippingAddressChanged():
            return _apply_address_change(order, event)
        case AssignmentReduced():
            kept = _reduce_assignments(order.assignments, event)
            if event.excludes:
                order = _exclude(order, event)
            if event.waits_at or not event.excludes:
                order = _keep_places(order, event)
            return _recount(replace(order, assignments=kept, planned_at=None, delays_parcels=event.delays_parcels))
        case AssignmentExtended():
            return _recount(_apply_extension(order, event))
        case OrderClosed() | OutcomeCorrected():
            return replace(order, closed=event.outcome)
        case _:
            assert_never(event)


def _apply_hold(order: Order, event: HoldPlaced) -> Order:
    hold = Hold(
        name=event.name or event.reason.value,
        reason=event.reason,
        ordinal=order.holds_placed + 1,
        note=event.note,
        rule_reason=event.rule_reason,
        by=event.by,
        at=event.at,
        until=event.until,
    )
    return replace(order, holds={**order.holds, hold.name: hold}, all_holds=(*order.all_holds, hold))


def _apply_cancellation(order: Order, event: LinesCancelled) -> Order:
    number = order.cancellations + 1
    lines = {**order.cancelled_lines, number: event.units} if order.cancelling_units else order.cancelled_lines
    return replace(
        _end_plans(order, event),
        cancelling=None,
        cancelling_units=(),
        cancel_reasons=(*order.cancel_reasons, event.reason),
        cancelled=order.cancelled + event.units,
        cancelled_lines=lines,
    )


def _apply_edit(order: Order, event: OrderEdited) -> Order:
    if (placed := order.placed) is None:
        return order
    settled = (*placed.settled, event.settled) if event.settled else placed.settled
    has_parcels = bool(event.lines and order.plans)
    increase = event.total.amount - placed.total.amount
    return replace(
        _end_edit(_end_plans(order, event), status="applied", increase=increase, applied_at=event.at),
        placed=replace(
            placed,
            lines=placed.lines + event.lines,
            bundles=placed.bundles + event.bundles,
            total=event.total,
            settled=settled,
        ),
        original=order.original or placed,
        cancelled=order.cancelled + event.units,
        edited_out=add_units(order.edited_out, event.units),
        risk=None,
        planned_at=None if event.lines else order.planned_at,
        awaits_added_units=order.awaits_added_units or has_parcels,
        delays_parcels=order.delays_parcels or (has_parcels and placed.policy is ShippingPolicy.COMPLETE),
    )


def _end_edit(order: Order, **outcome: object) -> Order:
    edits = (*order.edits[:-1], *(replace(edit, **outcome) for edit in order.edits[-1:]))
    return replace(order, edits=edits, editing=None)


def _apply_extension(order: Order, event: AssignmentExtended) -> Order:
    order, added = _end_plans(order, event), event.added
    assignments = {assignment.fulfillment_id: assignment for assignment in order.assignments}
    before = assignments[added.fulfillment_id].units if added.fulfillment_id in assignments else ()
    assignments[added.fulfillment_id] = replace(added, units=add_units(before, added.units))
    cancelled = subtract_units(order.cancelled, added.units) if event.was_cancelled else order.cancelled
    return replace(order, assignments=tuple(assignments.values()), cancelled=cancelled)


def _end_plans(order: Order, event: LinesCancelled | AssignmentExtended | OrderEdited) -> Order:
    reduced = {assignment.fulfillment_id: assignment for assignment in event.reduced}
    kept = [a for a in order.assignments if a.fulfillment_id not in event.stood_down]
    return replace(
        order,
        assignments=tuple([reduced.get(a.fulfillment_id, a) for a in kept]),
        backorders=event.backorders,
        short_since=order.short_since if has_backordered_units(event.backorders) else None,
    )


def _keep_places(order: Order, event: AssignmentReduced) -> Order:
    """Give the lines that lost units a queue position. An order waits for a SKU at only one warehouse."""
    origin = next((item.warehouse for item in order.assignments if item.fulfillment_id == event.fulfillment_id), "")
    homes = {item.units.sku: item.warehouse for item in order.backorders}
    queued = {item.units.line for item in order.backorders}
    places = [
        Backorder(warehouse=homes.get(units.sku, event.waits_at or origin), units=replace(units, quantity=0))
        for units in event.units
        if units.line not in queued
    ]
    return replace(order, backorders=(*order.backorders, *places))


def _exclude(order: Order, event: AssignmentReduced) -> Order:
    warehouses = [item.warehouse for item in order.assignments if item.fulfillment_id == event.fulfillment_id]
    skus = [units.sku for units in event.units] if event.excludes == "skus" else [""]
    return replace(order, excluded=(*order.excluded, *((warehouse, sku) for warehouse in warehouses for sku in skus)))


def _reduce_assignments(assignments: Sequence[Assignment], event: AssignmentReduced) -> tuple[Assignment, ...]:
    """Remove the event's units from their assignment, and drop the assignment if it becomes empty."""
    reduced = [
        replace(item, units=subtract_units(item.units, event.units))
        if item.fulfillment_id == event.fulfillment_id
        else item
        for item in assignments
    ]
    return tuple([item for item in reduced if item.units])


def _apply_address_change(order: Order, event: ShippingAddressChanged) -> Order:
    if order.placed is None:
        return order
    return replace(
        order,
        placed=replace(order.placed, person=event.person, country=event.country),
        former_people=(*order.former_people, order.placed.person),
        address=order.address + 1,
        risk=None,
    )


def assigned_units(assignments: Sequence[Assignment]) -> list[Units]:
    """Return the units of all the assignments."""
    return [units for assignment in assignments for units in assignment.units]
