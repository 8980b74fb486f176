"""Put replacement orders on hold when the original order's payment has a problem.

This happens when the customer disputes the payment, or when the payment is refunded outside Orderwright.
"""

from collections.abc import Iterable
from datetime import datetime

from orderwright.domain.id_encoding import decode_id
from orderwright.domain.order import HoldReason, PlaceHold
from orderwright.domain.process.core.context import Changes, on_order
from orderwright.domain.process.core.order_view import OrderView
from orderwright.domain.process.shops.changes import can_still_ship


def hold_replacements(replacements: Iterable[OrderView], cause: str, by: str, now: datetime) -> Changes:
    """Return the events that hold each replacement with unshipped goods. `cause` must not contain personal data."""
    changes: Changes = ()
    for view in filter(can_still_ship, replacements):
        note = f"original order {decode_id(view.paid_order_id())}: {cause}"
        changes += on_order(view, PlaceHold(reason=HoldReason.PAYMENT_REVIEW, note=note, by=by, at=now))
    return changes
