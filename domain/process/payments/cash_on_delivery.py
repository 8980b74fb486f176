"""Calculate what the carrier or the store must collect when the customer receives a parcel.

Each parcel collects the price of its own goods, so the amounts do not depend on which parcel leaves first. The first
parcel also collects shipping, fees and digital goods, less what the customer has paid in advance. If the amount cannot
be derived from the order, the result gives the reason instead of an amount.
"""

from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import Literal

from msgspec import Struct

from orderwright.domain.process.core.events import ShopChange
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.payments.capture_amounts import gross_value, units_not_cancelled
from orderwright.domain.process.shops.changes import was_imported_unpaid
from orderwright.domain.text import Text
from orderwright.domain.values import Money, Units, by_line

MAY_SHOW_PAYMENT = frozenset({ShopChange.EDITED, ShopChange.REFUNDED, ShopChange.PARTIALLY_REFUNDED})
"""The changes after which the customer may have paid in the shop. An import reports a payment as an edit."""


class PaymentOnDelivery(Struct, frozen=True, kw_only=True):
    """What a packer must know about the payment of a parcel.

    - `collect`: the customer pays `amount` on delivery.
    - `check`: the order is cash on delivery, but a person must find out the amount, because of `reason`.
    - `unpaid`: the shop awaits another kind of payment, such as a bank transfer.
    """

    kind: Literal["collect", "check", "unpaid"]
    amount: Money | None = None
    reason: str = ""

    @property
    def instruction(self) -> str:
        if self.amount:
            return Text("Collect ", self.amount)
        if self.kind == "check":
            return f"Check what to collect: {self.reason}"
        return "Imported unpaid, but not as cash on delivery"


def payment_on_delivery(view: OrderView, number: int, units: Sequence[Units] = ()) -> PaymentOnDelivery | None:
    """Return None if the parcel is paid for, cancelled or has left. `units` are those of a partial shipment."""
    placed = view.placed
    if not (placed.cash_on_delivery or was_imported_unpaid(view)):
        return None
    parcel = view.fulfillments[number]
    if parcel.has_left() or parcel.stood_down or _is_paid_in_shop(view):
        return None
    if not placed.cash_on_delivery:
        return PaymentOnDelivery(kind="unpaid")
    if reason := _doubt(view):
        return PaymentOnDelivery(kind="check", reason=reason)
    amount = due_for_parcel(view, number, units)
    return PaymentOnDelivery(kind="collect", amount=view.money(amount)) if amount else None


def due_for_parcel(view: OrderView, number: int, units: Sequence[Units] = ()) -> int:
    """Return the parcel's share of the order's cash on delivery, whether or not the parcel has left."""
    sequence = _parcels_in_sequence(view)
    earlier = Counter[int]()
    for other in sequence[: sequence.index(number)] if number in sequence else sequence:
        earlier += by_line(view.fulfillments[other].units)
    return _due(view, earlier + by_line(units or view.fulfillments[number].units)) - _due(view, earlier)


def amount_to_collect(view: OrderView, number: int) -> Money | None:
    """Return the amount that a parcel's slip and exported address state, if any."""
    payment = payment_on_delivery(view, number)
    return payment.amount if payment else None


def never_collected(view: OrderView, unused: int) -> int:
    """Return the part of the `unused` outside money that is cash on delivery, and that no parcel collects.

    It is 0 if the customer may have paid anyway, so that a person decides. A connected shop reports the payment itself.
    """
    if not view.placed.cash_on_delivery or view.process.shop.last_read:
        return 0
    has_shipped_cancelled_goods = any(parcel.sent_report for parcel in view.fulfillments.values())
    if may_have_paid_in_shop(view) or has_shipped_cancelled_goods:
        return 0
    return min(view.placed.cash_on_delivery, max(0, unused - _paid_late(view)))


def may_have_paid_in_shop(view: OrderView) -> bool:
    """Return whether a later export of an imported order suggests a payment."""
    return any(event.change in MAY_SHOW_PAYMENT for event in view.process.shop_changes)


def _paid_late(view: OrderView) -> int:
    """Return the outside payments that may have followed a shipment, whose parcel then collected its full amount."""
    departures = _departures(view)
    late = 0
    for edit in view.order.edits:
        if edit.request.paid_by and edit.applied_at and departures and min(departures) <= edit.applied_at:
            late += edit.request.due
    if view.order.has_late_payment:
        late += sum(part.amount for part in view.placed.settled if part.by == "elsewhere")
    return late


def _departures(view: OrderView) -> list[datetime]:
    return [parcel.left_at for parcel in view.fulfillments.values() if parcel.left_at and parcel.warehouse()]


def _is_paid_in_shop(view: OrderView) -> bool:
    """Return whether the connected shop has received the payment. After a partial one, its status is `unpaid`."""
    read = view.process.shop.last_read
    return read is not None and not read.is_unpaid and read.status != "unpaid"


def _doubt(view: OrderView) -> str:
    """Return why the order's own prices may not be what the customer owes, or an empty string."""
    shop = view.process.shop
    if view.returns.link:
        return "this replaces a cash on delivery parcel that was not delivered"
    if any(change.needs_review for change in view.process.shop_changes):
        return "the order or its payment changed in the shop"
    has_partial_payment = shop.last_read is not None and not shop.is_unpaid()
    is_payment_in_doubt = any(conflict.is_payment_in_doubt for conflict in shop.conflicts)
    if has_partial_payment or is_payment_in_doubt or shop.unexplained_refunds():
        return "the shop shows a payment, a refund or a warning about the payment"
    if _has_other_total_in_shop(view):
        return "the total changed in the shop"
    if _may_have_moved_advance_payment(view):
        return "the order is partly paid, and was edited after another parcel had left"
    return ""


def _has_other_total_in_shop(view: OrderView) -> bool:
    """Return whether the shop's total is neither that of the order nor that of the units that remain."""
    read = view.process.shop.last_read
    if read is None or not read.total:  # a total of 0 is unknown
        return False
    placed = view.placed
    original = view.order.original or placed
    known = (original.total.amount, placed.total.amount, gross_value(placed, units_not_cancelled(view)))
    rounding = len(placed.lines)  # the shop rounds each line differently
    return all(abs(read.total - total) > rounding for total in known)


def _may_have_moved_advance_payment(view: OrderView) -> bool:
    """Return whether an edit may have changed the share of a parcel that had already collected its amount."""
    if view.placed.cash_on_delivery >= view.placed.total.amount:
        return False
    departures = _departures(view)
    edits = [edit.applied_at for edit in view.order.edits if edit.applied_at]
    return bool(departures and edits) and min(departures) <= max(edits)


def _parcels_in_sequence(view: OrderView) -> list[int]:
    """Return the physical parcels by number, except that those which cannot have collected the fees come last.

    Such a parcel left before a parcel with a lower number was cancelled.
    """
    parcels = {number: parcel for number, parcel in view.fulfillments.items() if parcel.warehouse()}
    cancellations = {number: parcel.cancelled_at for number, parcel in parcels.items() if parcel.cancelled_at}

    def left_before_a_cancellation(number: int) -> bool:
        left_at = parcels[number].left_at
        return left_at is not None and any(other < number and at > left_at for other, at in cancellations.items())

    remaining = sorted(number for number, parcel in parcels.items() if not parcel.stood_down)
    return sorted(remaining, key=left_before_a_cancellation)


def _due(view: OrderView, units: Counter[int]) -> int:
    """Return what the parcels with these units collect together."""
    if not units:
        return 0
    placed = view.placed
    kept = units_not_cancelled(view)
    digital = Counter({line.number: kept[line.number] for line in placed.lines if line.digital})
    paid_in_advance = placed.settled_elsewhere() - placed.cash_on_delivery
    return min(placed.cash_on_delivery, max(0, gross_value(placed, units + digital) - paid_in_advance))
