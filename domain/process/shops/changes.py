"""Decide whether an operator must review an imported order that was later changed in the online shop."""

from orderwright.domain.bundles import as_ordered
from orderwright.domain.event_summary_formatting import format_units
from orderwright.domain.id_encoding import encode_id
from orderwright.domain.order.cancellation import open_units
from orderwright.domain.process.core.attention_item import Action, ActionName
from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.shop_connection import ShopConflictDetected, ShopEdit
from orderwright.domain.text import Text, Wording
from orderwright.domain.values import Units, common_units, subtract_units

UNPAID_SUFFIX = " (unpaid at import)"
"""The suffix of `SettledElsewhere.by` for an order that was imported unpaid. It is stored, so it must never change."""


def can_still_ship(view: OrderView) -> bool:
    """Return whether the order has goods that a hold could stop."""
    return view.has_unshipped_goods() and not view.order.is_ending()


def has_shipped(view: OrderView) -> bool:
    """Return whether any physical goods have left or certainly will."""
    shipped = view.handed_over()
    return any(parcel.warehouse and parcel.fulfillment_id in shipped for parcel in view.order.assignments)


def was_imported_unpaid(view: OrderView) -> bool:
    return any(payment.by.endswith(UNPAID_SUFFIX) for payment in view.placed.settled)


def needs_review(view: OrderView, change: ShopChange) -> bool:
    """Return False for a change that is expected, such as the shop recording Orderwright's own shipment."""
    if not can_still_ship(view):
        return change in {ShopChange.CANCELLED, ShopChange.EDITED} and has_shipped(view)
    if change is ShopChange.UNPAID:
        return not was_imported_unpaid(view)
    return not (change is ShopChange.PARTIALLY_FULFILLED and has_shipped(view))


def conflict_hold_label(name: str) -> str:
    """Return what staff call the hold of a conflict, whose name is `shop-NUMBER`."""
    return f"shop change {name.removeprefix('shop-')}"


def conflict_key(number: int) -> str:
    return f"conflict-{number}"


def goods_revision(view: OrderView) -> int:
    """Return a number that grows with each edit and cancellation."""
    return len(view.order.edits) + view.order.cancellations


def goods_to_ship(view: OrderView, edit: ShopEdit | None = None) -> str:
    """Name the unshipped goods as the customer ordered them, now or after the edit."""
    unshipped = subtract_units(open_units(view.order, view.handed_over()), view.order.cancelling_units)
    units = as_ordered(view.placed.bundles, unshipped)
    if edit is None:
        return format_units(units)
    added = [Units(line=0, sku=encode_id(line.sku), quantity=line.quantity) for line in edit.add]
    return format_units([*subtract_units(units, edit.remove), *added])


def open_conflicts(view: OrderView) -> dict[str, ShopConflictDetected]:
    """Return, by item key, the conflicts with a connected shop that are not resolved, released or dismissed."""
    conflicts = {conflict_key(number): event for number, event in view.process.shop.unresolved().items()}
    return {
        key: event
        for key, event in conflicts.items()
        if key not in view.process.dismissed and (not event.hold or event.hold in view.order.holds)
    }


def departure_questions(view: OrderView) -> dict[str, ShopConflictDetected]:
    """Return, by item key, the open conflicts that ask whether goods have left which the shop shows as shipped."""
    conflicts = open_conflicts(view) if can_still_ship(view) else {}
    return {key: each for key, each in conflicts.items() if each.is_shipped and each.hold and _asked_units(view, each)}


def goods_in_question(view: OrderView) -> str:
    """Name the goods that have left if the answer to the departure questions is yes."""
    asked = [units for conflict in departure_questions(view).values() for units in _asked_units(view, conflict)]
    return format_units(as_ordered(view.placed.bundles, common_units(unshipped_physical_units(view), asked)))


def unshipped_physical_units(view: OrderView) -> tuple[Units, ...]:
    digital = {line.number for line in view.placed.lines if line.digital}
    return tuple(units for units in open_units(view.order, view.handed_over()) if units.line not in digital)


def is_completed_in_shop(view: OrderView) -> bool:
    read = view.process.shop.last_read
    return read is not None and read.status == "completed"


def _asked_units(view: OrderView, conflict: ShopConflictDetected) -> tuple[Units, ...]:
    """Return the unshipped units of the conflict's shipment, or all if it names none or the order is completed."""
    unshipped = unshipped_physical_units(view)
    if is_completed_in_shop(view):
        return unshipped
    if conflict.shipment is None:  # an earlier release did not store it, or the order was reopened
        return ()
    return unshipped if conflict.shipment.units is None else common_units(unshipped, conflict.shipment.units)


def rounding_tolerance(view: OrderView) -> int:
    """Return by how much two amounts for the same goods can differ, because the shop rounds each line differently."""
    return len(view.placed.lines)


def link_to_shop(view: OrderView) -> tuple[str, tuple[Action, ...]]:
    """Return the order's page in the shop, as words that follow "in the shop" and as the dashboard's button."""
    read = view.process.shop.last_read
    if not (read and read.url):
        return "", ()
    return Text(Wording(f" ({read.url})", "")), (Action(ActionName.OPEN_IN_SHOP, view.order_id),)
