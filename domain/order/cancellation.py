"""Business rules for cancelling an order or individual lines.

A partial cancellation first removes units that are not yet assigned to a warehouse, then backordered units, and finally
units in the newest parcels. If only some units of a parcel are cancelled, the parcel ships with the remaining units.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime

from msgspec import Struct
from msgspec.structs import asdict, replace

from orderwright.domain.bundles import require_whole
from orderwright.domain.errors import CommandRefused
from orderwright.domain.order.commands import CancelOpenLines, ExtendAssignment, RequestCancellation
from orderwright.domain.order.events import (
    Assignment,
    AssignmentExtended,
    Backorder,
    CancellationRefused,
    CancellationRequested,
    CancelReason,
    LinesCancelled,
    OrderEvent,
)
from orderwright.domain.order.state import Order, assigned_units
from orderwright.domain.values import Units, by_line, common_units, subtract_units

TOO_LATE = "everything was handed over to the carrier"


class _Selection(Struct, frozen=True, kw_only=True):
    """The units selected for cancellation and the effect on parcels and backorders. See `LinesCancelled`."""

    units: tuple[Units, ...]
    stood_down: tuple[str, ...]
    reduced: tuple[Assignment, ...] = ()
    backorders: tuple[Backorder, ...] = ()


def select_units(
    requested: Sequence[Units],
    to_plan: Sequence[Units],
    backorders: Sequence[Backorder],
    open_assignments: Sequence[Assignment],
) -> _Selection:
    """Choose the units to cancel. `to_plan` includes backordered units; `open_assignments` can still be changed."""
    still_to_plan, remaining = _subtract(to_plan, requested)
    stood_down: list[str] = []
    reduced: list[Assignment] = []
    for assignment in reversed(open_assignments):
        kept, remaining = _subtract(assignment.units, remaining)
        if not kept:
            stood_down.append(assignment.fulfillment_id)
        elif kept != assignment.units:
            reduced.append(replace(assignment, units=kept))
    limits = by_line(still_to_plan)
    return _Selection(
        units=subtract_units(requested, remaining),
        stood_down=tuple(stood_down),
        reduced=tuple(reduced),
        backorders=tuple(
            replace(
                backorder,
                units=replace(backorder.units, quantity=min(backorder.units.quantity, limits[backorder.units.line])),
            )
            for backorder in backorders
            if limits[backorder.units.line]
        ),
    )


def _subtract(units: Sequence[Units], requested: Sequence[Units]) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """Return the units that are kept, and the requested units that must be cancelled elsewhere."""
    kept = subtract_units(units, requested)
    return kept, subtract_units(requested, subtract_units(units, kept))


def request(command: RequestCancellation, order: Order) -> Sequence[OrderEvent]:
    """Return the events for a cancellation request. Raises `CommandRefused` if it is invalid or the order is closed."""
    if command.units:
        return _request_for_lines(command, order)
    if (order.cancelling and order.is_ending()) or _is_cancelled(order):
        return []
    if not open_units(order, command.handed_over):
        if order.cancellations:
            return []
        if order.closed:
            raise CommandRefused(TOO_LATE)
        return [_too_late_event(command.reason, command.by, command.at)]
    return [CancellationRequested(reason=command.reason, note=command.note, by=command.by, at=command.at)]


def _request_for_lines(command: RequestCancellation, order: Order) -> Sequence[OrderEvent]:
    """Request a partial cancellation, merged with any that is already pending."""
    remaining = open_units(order, command.handed_over)
    cancellable, requested = by_line(remaining), by_line((*order.cancelling_units, *command.units))
    for line, quantity in sorted(requested.items()):
        if quantity > cancellable[line]:
            raise CommandRefused(_quantity_error(order, line, cancellable[line]), field="line")
    if order.cancelling and order.is_ending():
        return []
    require_whole(order.placed.bundles if order.placed else (), command.units)
    if requested == cancellable:
        requested = Counter()  # all open units: cancel the whole order, which also clears its holds
    skus = {units.line: units.sku for units in remaining}
    units = tuple(Units(line=line, sku=skus[line], quantity=requested[line]) for line in sorted(requested))
    request = CancellationRequested(reason=command.reason, note=command.note, by=command.by, at=command.at, units=units)
    return [request]


def _quantity_error(order: Order, line: int, cancellable: int) -> str:
    lines = order.placed.lines_by_number() if order.placed else {}
    if line not in lines:
        return f"there is no line {line}; the order has lines {min(lines)} to {max(lines)}"
    for bundle in order.placed.bundles if order.placed else ():
        if line in bundle.numbers():
            line, cancellable = bundle.line.number, cancellable // bundle.components[line - bundle.first].quantity
            break
    return f"line {line} has {cancellable} cancellable unit(s); any others are already cancelled or shipped"


def _is_cancelled(order: Order) -> bool:
    return not order.assignments and not order.to_plan()


def _too_late_event(reason: CancelReason, by: str, at: datetime) -> CancellationRefused:
    return CancellationRefused(reason=reason, why=TOO_LATE, offered="return", by=by, at=at)


def complete(command: CancelOpenLines, order: Order) -> Sequence[OrderEvent]:
    """Complete a requested cancellation. The order must have no pending external calls."""
    if order.cancelling is None:
        return []
    open_assignments = [a for a in order.assignments if a.fulfillment_id not in command.handed_over]
    if order.cancelling_units:
        selection = select_units(order.cancelling_units, order.to_plan(), order.backorders, open_assignments)
    else:
        fulfillment_ids = tuple([a.fulfillment_id for a in open_assignments])
        selection = _Selection(units=open_units(order, command.handed_over), stood_down=fulfillment_ids)
    if not selection.units:
        return [_too_late_event(order.cancelling, "carrier", command.at)]
    return [LinesCancelled(**asdict(selection), reason=order.cancelling, at=command.at)]


def extend_assignment(command: ExtendAssignment, order: Order) -> Sequence[OrderEvent]:
    """Add units to a parcel. Their other plans end in the same sequence as in a partial cancellation."""
    units = command.added.units
    if command.was_cancelled:
        selection = _Selection(units=common_units(units, order.cancelled), stood_down=(), backorders=order.backorders)
    else:
        open_assignments = [a for a in order.assignments if a.fulfillment_id not in command.handed_over]
        selection = select_units(units, order.to_plan(), order.backorders, open_assignments)
    if selection.units != units:
        raise CommandRefused("cannot add more units to the parcel than were ordered", field="units")
    extended = AssignmentExtended(
        added=command.added,
        was_cancelled=command.was_cancelled,
        stood_down=selection.stood_down,
        reduced=selection.reduced,
        backorders=selection.backorders,
        at=command.at,
    )
    return [extended]


def open_units(order: Order, handed_over: frozenset[str]) -> tuple[Units, ...]:
    """Return the units that are neither cancelled nor handed over."""
    return order.to_plan() + tuple(
        assigned_units([a for a in order.assignments if a.fulfillment_id not in handed_over])
    )
