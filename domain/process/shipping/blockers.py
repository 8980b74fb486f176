"""The reasons why staff must not ship a parcel. They apply before a worker has taken it off the pick list."""

from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.core.providers import PAYMENT
from orderwright.domain.process.custom_steps.progress import blocks
from orderwright.domain.process.providers.waiting import waits_for
from orderwright.domain.process.shipping.surplus import owed_surplus


def reason_not_to_ship(view: OrderView, number: int) -> str:  # noqa: PLR0911 - one case per reason
    """Return why a parcel must stay in the warehouse, or an empty string."""
    parcel = view.fulfillments[number]
    if parcel.handed_over:
        return ""
    if parcel.stood_down:
        return "the parcel was moved to another warehouse" if parcel.was_moved else "the parcel was cancelled"
    if view.order.cancelling:
        return "the order is being cancelled"
    if view.order.editing:
        return "the order is being edited"
    if waits_for(view, PAYMENT):
        return "the payment is at a former provider"
    if view.order.awaits_added_units:
        return "the units that an edit added are not allocated yet"
    if view.order.is_incomplete():
        return "the order ships complete, and some units are missing"
    if owed_surplus(view):
        return "its goods may have left in another parcel"
    if parcel.outdated or (parcel.tracking and parcel.address != view.order.address):
        return f"the {'contents have' if parcel.outdated else 'address has'} changed, so the parcel needs a new label"
    if view.order.holds:
        return "the order is on hold"
    return "the parcel waits for a custom step" if parcel.picks and blocks(view, "dispatch", number) else ""
