"""Recognize parcels that shipped in the time that a restored database has lost.

The recovery check cannot record such a shipment while the stock is missing or the contents are uncertain. It then holds
the order and notes the parcel's number. After the release, the shipment is recorded instead of being repeated.
"""

from orderwright.domain.payment.surcharge import is_capture_id
from orderwright.domain.process.capture_amounts import parcel_value, unused_credit
from orderwright.domain.process.order_view import OrderView


def unrecorded_parcels(view: OrderView) -> list[int]:
    """Return the numbers of the parcels that the providers show as shipped and the events do not."""
    shipped = {number for number, parcel in view.fulfillments.items() if parcel.handed_over or parcel.stood_down}
    return sorted(view.process.recovery.shipped - shipped) if view.has_unshipped_goods() else []


def has_left(view: OrderView, number: int) -> bool:
    """Return whether the parcel's goods have shipped. A lost capture shows that even if the parcels now differ."""
    shipped = view.process.recovery.shipped
    return number in shipped or (bool(shipped) and _has_lost_capture(view) and not _unpaid_value(view, number))


def exceeds_lost_capture(view: OrderView, number: int) -> bool:
    """Return whether the parcel now contains more than the lost captures paid for, so that only a part has shipped."""
    return number in view.fulfillments and _has_lost_capture(view) and _unpaid_value(view, number) > 0


def _has_lost_capture(view: OrderView) -> bool:
    """Return whether a capture awaits its parcel. The payment of an edit is no sign of a shipment."""
    return unused_credit(view) > 0 and not all(map(is_capture_id, view.payment.external_captures))


def _unpaid_value(view: OrderView, number: int) -> int:
    earlier = [other for other, parcel in view.fulfillments.items() if other < number and not parcel.stood_down]
    return parcel_value(view, number, after=earlier).amount
