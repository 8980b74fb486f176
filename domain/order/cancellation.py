"""Find the units of an order that can still be cancelled, and choose which of them a cancellation removes.

A partial cancellation first removes units that are not yet assigned to a warehouse, then backordered units, and finally
units in the newest parcels. If only some units of a parcel are cancelled, the parcel ships with the remaining units.
`handed_over` holds the IDs of the parcels that have shipped or certainly will.
"""

from collections.abc import Sequence

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.order.events import Assignment, Backorder
from orderwright.domain.order.state import Order, assigned_units
from orderwright.domain.values import Units, by_line, subtract_units


class Selection(Struct, frozen=True, kw_only=True):
    """The units selected for cancellation, and the effect on parcels and backorders."""

    units: tuple[Units, ...]
    stood_down: tuple[str, ...]  # the IDs of the parcels that lose all their units
    reduced: tuple[Assignment, ...] = ()  # the parcels that lose some units, each with the units that it keeps
    backorders: tuple[Backorder, ...] = ()  # all backorders that remain


def open_assignments(order: Order, handed_over: frozenset[str]) -> list[Assignment]:
    """Return the assignments of the parcels that can still be changed."""
    return [assignment for assignment in order.assignments if assignment.fulfillment_id not in handed_over]


def open_units(order: Order, handed_over: frozenset[str]) -> tuple[Units, ...]:
    """Return the units that are neither cancelled nor handed over."""
    in_parcels = assigned_units(open_assignments(order, handed_over))
    return (*order.to_plan(), *in_parcels)


def select_units(order: Order, requested: Sequence[Units], handed_over: frozenset[str]) -> Selection:
    """Choose the units to cancel. They are fewer than `requested` if the order has too few open units."""
    still_to_plan, still_to_cancel = _cancel_from(order.to_plan(), requested)
    stood_down: list[str] = []
    reduced: list[Assignment] = []
    for assignment in reversed(open_assignments(order, handed_over)):
        kept, still_to_cancel = _cancel_from(assignment.units, still_to_cancel)
        if not kept:
            stood_down.append(assignment.fulfillment_id)
        elif kept != assignment.units:
            reduced.append(replace(assignment, units=kept))
    limits = by_line(still_to_plan)  # a backorder shrinks to the units of its line that still need an allocation
    backorders = []
    for backorder in order.backorders:
        if limit := limits[backorder.units.line]:
            units = replace(backorder.units, quantity=min(backorder.units.quantity, limit))
            backorders.append(replace(backorder, units=units))
    return Selection(
        units=subtract_units(requested, still_to_cancel),
        stood_down=tuple(stood_down),
        reduced=tuple(reduced),
        backorders=tuple(backorders),
    )


def _cancel_from(units: Sequence[Units], requested: Sequence[Units]) -> tuple[tuple[Units, ...], tuple[Units, ...]]:
    """Return the units that are kept, and the requested units that must be cancelled elsewhere."""
    kept = subtract_units(units, requested)
    removed = subtract_units(units, kept)
    return kept, subtract_units(requested, removed)
