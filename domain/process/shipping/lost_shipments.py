"""Recognize parcels that shipped in the time that a restored database has lost.

After a restore, the recovery check asks the providers what they did for the order. It cannot record a shipment while
the stock is missing or the contents are uncertain. It then holds the order, and notes the number of this "lost" parcel
with the time in `recovery.shipped`. Once the order is planned again, the same goods can get another number. The order
therefore dispatches nothing until staff have reported each lost parcel, unless the captures show that all goods left.
"""

from datetime import datetime

from orderwright.domain.payment import surcharge, upfront
from orderwright.domain.process.accounts import capture_amounts
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.streams import fulfillment_id, parcel_of_key


def unrecorded_parcels(view: OrderView) -> list[int]:
    """Return the numbers that the providers have for shipped parcels whose goods the events do not show as shipped."""
    noted = view.process.recovery.shipped
    if not (noted and view.has_unshipped_goods()):
        return []
    lost = set(noted)
    boxes = view.box_numbers()
    if boxes:  # a box takes the next free number, so it is no report of a lost parcel that had a pick or label
        requested = {parcel_of_key(key) for key in view.process.recovery.unrecorded}
        lost = {number for number in lost if number in requested or _is_in_backup(view, number, noted[number])}
    departed = {number for number, parcel in view.fulfillments.items() if parcel.has_left()} - boxes
    unreported = sorted(lost - departed)
    for other in sorted(view.fulfillments.keys() - lost - boxes):  # each can stand for one lost parcel
        if reported := next((number for number in unreported if _is_reported_as(view, number, other)), 0):
            unreported.remove(reported)
    if not unreported and _unexplained_captures(view) > 0:  # more goods were captured than staff have reported
        return sorted(noted)
    return unreported


def have_all_goods_left(view: OrderView) -> bool:
    """Return whether the lost captures paid for all remaining goods. They do not show whether a free unit left."""
    # A lost capture that matched no parcel is recorded as an external capture. Such "credit" lowers the value
    # that is outstanding for the remaining goods.
    is_only_for_edits = all(map(_precedes_shipment, view.payment.external_captures))
    has_lost_capture = capture_amounts.unused_credit(view) > 0 and not is_only_for_edits
    has_free_line = view.order.placed is not None and any(line.amount == 0 for line in view.order.placed.lines)
    return has_lost_capture and not has_free_line and capture_amounts.outstanding_value(view).amount == 0


def _precedes_shipment(capture: str) -> bool:
    return surcharge.is_capture_id(capture) or upfront.is_upfront(capture)


def _is_reported_as(view: OrderView, lost: int, other: int) -> bool:
    """Return whether the shipment of parcel `other`, recorded since the check, can be the report of the `lost` parcel.

    A parcel that the backup contains has the same number at the providers, so neither may be such a parcel. The
    exception is an `other` with a lost label refund or pick cancellation, whose goods may have left under a new number.
    """
    recovery = view.process.recovery
    reported = view.fulfillments[other]
    noted_at = recovery.shipped[lost]
    left_at = reported.as_shipped().left_at
    is_digital = not (reported.created and reported.created.warehouse)
    if is_digital or left_at is None or left_at < noted_at:
        return False
    prefixes = tuple(f"{fulfillment_id(view.order_id, other)}:{call}:" for call in ("label-refund", "stand-down"))
    was_withdrawn = any(key.startswith(prefixes) for key in recovery.unrecorded)  # the idempotency keys of lost calls
    return not _is_in_backup(view, lost, noted_at) and (was_withdrawn or not _is_in_backup(view, other, noted_at))


def _is_in_backup(view: OrderView, number: int, checked_at: datetime) -> bool:
    parcel = view.fulfillments.get(number)
    return bool(parcel and parcel.created and parcel.created.at < checked_at and not parcel.stood_down)


def _unexplained_captures(view: OrderView) -> int:
    """Return the captured money that no recorded shipment explains. The payment of an edit is no sign of a shipment."""
    captures = view.payment.external_captures
    for_edits = sum(amount.amount for key, amount in captures.items() if _precedes_shipment(key))
    shipped_unpaid = capture_amounts.value_handed_over(view).amount - capture_amounts.value_paid(view).amount
    return capture_amounts.unused_credit(view) - for_edits - shipped_unpaid
