"""What can be asked of an order. Facts of other streams, such as what was handed over, arrive in the command.

Re-exported by `domain.order`, which decides about them.
"""

from datetime import datetime
from typing import Literal

from msgspec import Struct

from orderwright.domain.order.events import Assignment, Backorder, CancelReason, HoldReason, OrderPlaced
from orderwright.domain.personal import Note, Sealed
from orderwright.domain.values import Units


class PlaceOrder(Struct, frozen=True, kw_only=True):
    placed: OrderPlaced


class RecordRisk(Struct, frozen=True, kw_only=True):
    """What the risk service said. A review holds the order, a rejection cancels it."""

    decision: Literal["approve", "review", "reject"]
    score: int
    reasons: tuple[str, ...]
    at: datetime


class PlaceHold(Struct, frozen=True, kw_only=True):
    reason: HoldReason
    note: Note
    by: str
    at: datetime
    until: datetime | None = None


class ReleaseHold(Struct, frozen=True, kw_only=True):
    """`reason` None releases every hold."""

    reason: HoldReason | None
    note: Note
    by: str
    at: datetime


class PlanFulfillment(Struct, frozen=True, kw_only=True):
    """`missing`: units that nobody has and that the order's policy gives up."""

    assignments: tuple[Assignment, ...]
    backorders: tuple[Backorder, ...]
    at: datetime
    missing: tuple[Units, ...] = ()


class RequestCancellation(Struct, frozen=True, kw_only=True):
    """Of these `units`, or without any of all. `handed_over`: the fulfillments that are past the pivot, which nothing can cancel."""

    reason: CancelReason
    note: Note
    by: str
    at: datetime
    handed_over: frozenset[str] = frozenset()
    units: tuple[Units, ...] = ()


class CancelOpenLines(Struct, frozen=True, kw_only=True):
    """Cancels what was asked for and is not handed over; the caller takes it out of the fulfillments in the same append.

    The carrier may have taken everything since the cancellation was requested: then it is refused.
    """

    handed_over: frozenset[str]
    at: datetime


class ChangePaymentToken(Struct, frozen=True, kw_only=True):
    """Whoever was to answer a declined payment has done so."""

    token: str
    by: str
    at: datetime


class ChangeShippingAddress(Struct, frozen=True, kw_only=True):
    """`person` is what the order says of its people, with the other address."""

    person: Sealed
    country: str
    by: str
    at: datetime
    note: Note = ""
    handed_over: frozenset[str] = frozenset()


class ReduceAssignment(Struct, frozen=True, kw_only=True):
    """These units are not in the fulfillment any more; their goods are gone."""

    fulfillment_id: str
    units: tuple[Units, ...]
    at: datetime


class CloseOrder(Struct, frozen=True, kw_only=True):
    """`undelivered`: the fulfillments that will not arrive."""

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
    | CloseOrder
)
