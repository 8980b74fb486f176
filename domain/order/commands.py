"""Commands of the order aggregate.

Each command includes the data that it needs from other aggregates, such as which parcels have shipped.
"""

from datetime import datetime
from typing import Literal

from msgspec import Struct

from orderwright.domain.order.events import Assignment, Backorder, CancelReason, HoldReason, OrderPlaced
from orderwright.domain.personal import Note, Sealed
from orderwright.domain.values import Units


class PlaceOrder(Struct, frozen=True, kw_only=True):
    """Create an order. Repeating it with the same content has no effect."""

    placed: OrderPlaced


class RecordRisk(Struct, frozen=True, kw_only=True):
    """Record the risk assessment. "review" puts the order on hold and "reject" cancels it."""

    decision: Literal["approve", "review", "reject"]
    score: int
    reasons: tuple[str, ...]
    at: datetime


class PlaceHold(Struct, frozen=True, kw_only=True):
    """Put the order on hold. If the hold is not released by `until`, the order is cancelled.

    The command has no effect if a hold with this `name` (by default, the reason) is active.
    """

    reason: HoldReason
    note: Note
    by: str
    at: datetime
    until: datetime | None = None
    name: str = ""


class ReleaseHold(Struct, frozen=True, kw_only=True):
    """Release the hold with this `name` (by default, the reason). Without either, release all unnamed holds."""

    reason: HoldReason | None
    note: Note
    by: str
    at: datetime
    name: str = ""


class PlanFulfillment(Struct, frozen=True, kw_only=True):
    """Assign units to parcels and backorders. `missing` are out-of-stock units that the shipping policy cancels."""

    assignments: tuple[Assignment, ...]
    backorders: tuple[Backorder, ...]
    at: datetime
    missing: tuple[Units, ...] = ()


class RequestCancellation(Struct, frozen=True, kw_only=True):
    """Request the cancellation of `units`, or of the whole order if `units` is empty.

    `handed_over` holds the IDs of the parcels that can no longer be cancelled.
    """

    reason: CancelReason
    note: Note
    by: str
    at: datetime
    handed_over: frozenset[str] = frozenset()
    units: tuple[Units, ...] = ()


class CancelOpenLines(Struct, frozen=True, kw_only=True):
    """Cancel the requested units that have not been handed over.

    The caller removes them from their parcels in the same transaction. If everything has shipped since the request, the
    result is `CancellationRefused`.
    """

    handed_over: frozenset[str]
    at: datetime


class ChangePaymentToken(Struct, frozen=True, kw_only=True):
    """Replace the payment method and release any `AWAITING_PAYMENT` hold. A closed order must be `unpaid`."""

    token: str
    by: str
    at: datetime
    unpaid: bool = False


class ChangeShippingAddress(Struct, frozen=True, kw_only=True):
    """Change the shipping address. `person` is the order's complete personal data, with the new address."""

    person: Sealed
    country: str
    by: str
    at: datetime
    note: Note = ""
    handed_over: frozenset[str] = frozenset()


class ReduceAssignment(Struct, frozen=True, kw_only=True):
    """Remove units from a parcel, so that a worker allocates stock for them again. See `AssignmentReduced`."""

    fulfillment_id: str
    units: tuple[Units, ...]
    at: datetime
    excludes: Literal["", "warehouse", "skus"] = ""
    waits_at: str = ""


class ExtendAssignment(Struct, frozen=True, kw_only=True):
    """Add cancelled or unshipped units to a parcel. The caller removes them from other parcels."""

    added: Assignment
    was_cancelled: bool
    handed_over: frozenset[str]
    at: datetime


class CloseOrder(Struct, frozen=True, kw_only=True):
    """Close the order, or correct its outcome. `undelivered` holds the IDs of lost or returned parcels."""

    at: datetime
    undelivered: frozenset[str] = frozenset()


OrderCommand = (
    PlaceOrder
    | RecordRisk
    | PlaceHold
    | ReleaseHold
    | PlanFulfillment
    | RequestCancellation
    | CancelOpenLines
    | ChangePaymentToken
    | ChangeShippingAddress
    | ReduceAssignment
    | ExtendAssignment
    | CloseOrder
)
