"""What can happen to a fulfillment, as stored for ever: reshape an event only through an upcaster."""

from datetime import datetime
from typing import Literal

from msgspec import Struct

from orderwright.domain.values import Money, Units

Fate = Literal["lost", "returned"]
"""What becomes of a parcel that does not arrive."""


Sender = Literal["carrier", "service", "person"]
"""Who sees to it that a parcel leaves: the carrier is asked to take it, a warehouse service to send it, or a person finds it on a list."""


class FulfillmentCreated(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """`warehouse` is empty where nothing is shipped."""

    fulfillment_id: str
    order_id: str
    warehouse: str
    units: tuple[Units, ...]
    at: datetime
    sender: Sender = "carrier"


class LabelStarted(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """`address` is the number of the order's address that it is for: it may have been changed."""

    key: str
    ordinal: int
    at: datetime
    address: int = 0


class LabelPurchased(Struct, frozen=True, kw_only=True, omit_defaults=True, gc=False):
    """`followed`: see `LabelBought`."""

    key: str
    tracking: str
    carrier: str
    cost: Money
    at: datetime
    followed: bool = True


class LabelFailed(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    code: str
    at: datetime


class PickStarted(Struct, frozen=True, kw_only=True, gc=False):
    """The warehouse is asked to send it, by `due`. Where a person is the warehouse, it is on his list from now on."""

    key: str
    ordinal: int
    due: datetime
    at: datetime


class PickAccepted(Struct, frozen=True, kw_only=True, gc=False):
    """`reference` is what a warehouse service calls it; empty on a person's list."""

    key: str
    reference: str
    at: datetime


class PickRefused(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    code: str
    at: datetime


class StandDownStarted(Struct, frozen=True, kw_only=True, gc=False):
    """The warehouse is asked not to send it."""

    key: str
    ordinal: int
    at: datetime


class PickWithdrawn(Struct, frozen=True, kw_only=True, gc=False):
    """The warehouse does not send it; it may be asked again."""

    key: str
    at: datetime


class StandDownRefused(Struct, frozen=True, kw_only=True, gc=False):
    """It is too late: the parcel leaves, whatever has become of its order."""

    key: str
    code: str
    at: datetime


class TrackingNamed(Struct, frozen=True, kw_only=True, gc=False):
    """It was sent under another number than that of the label that we bought, if we bought one."""

    tracking: str
    carrier: str
    by: str
    at: datetime


class SentAnyway(Struct, frozen=True, kw_only=True, gc=False):
    """Somebody reports a parcel as sent that was taken out of work. Nobody pays for it, and its goods are gone."""

    tracking: str
    carrier: str
    by: str
    at: datetime


class UnitsSplitOff(Struct, frozen=True, kw_only=True, gc=False):
    """They come in another parcel."""

    units: tuple[Units, ...]
    at: datetime


class HandOverStarted(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    ordinal: int
    at: datetime


class HandOverRefused(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    code: str
    at: datetime


class HandedOver(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    scan_id: str
    at: datetime


class Delivered(Struct, frozen=True, kw_only=True, gc=False):
    at: datetime


class Undelivered(Struct, frozen=True, kw_only=True, gc=False):
    fate: Fate
    at: datetime


class UnitsTakenOut(Struct, frozen=True, kw_only=True, gc=False):
    """They were cancelled; the parcel goes on without them."""

    units: tuple[Units, ...]
    at: datetime


class ShortPicked(Struct, frozen=True, kw_only=True, gc=False):
    """The goods of these units are gone; the order plans them anew."""

    units: tuple[Units, ...]
    cause: str
    by: str
    at: datetime


class StoodDown(Struct, frozen=True, kw_only=True, gc=False):
    reason: str
    at: datetime


class LabelRefundStarted(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    at: datetime
    ordinal: int = 1


class LabelRefunded(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    at: datetime


class LabelRefundFailed(Struct, frozen=True, kw_only=True, gc=False):
    key: str
    code: str
    at: datetime


class CallNotDone(Struct, frozen=True, kw_only=True, gc=False):
    """A person found out that what the carrier was asked for never happened: it may be asked again, under the next ordinal."""

    key: str
    at: datetime


FulfillmentEvent = (
    FulfillmentCreated
    | LabelStarted
    | LabelPurchased
    | LabelFailed
    | PickStarted
    | PickAccepted
    | PickRefused
    | StandDownStarted
    | PickWithdrawn
    | StandDownRefused
    | TrackingNamed
    | SentAnyway
    | UnitsSplitOff
    | HandOverStarted
    | HandOverRefused
    | HandedOver
    | Delivered
    | Undelivered
    | UnitsTakenOut
    | ShortPicked
    | StoodDown
    | LabelRefundStarted
    | LabelRefunded
    | LabelRefundFailed
    | CallNotDone
)
