"""What can be asked of a fulfillment, and what the carrier, the warehouse or a person may report of it.

Re-exported by `domain.fulfillment`, which decides about them.
"""

from datetime import datetime

from msgspec import Struct

from orderwright.domain.fulfillment.events import Fate, Sender
from orderwright.domain.values import Money, Units


class Create(Struct, frozen=True, kw_only=True):
    """Without a `warehouse` nothing is shipped: the customer has it at once."""

    fulfillment_id: str
    order_id: str
    warehouse: str
    units: tuple[Units, ...]
    at: datetime
    sender: Sender = "carrier"


class StartLabel(Struct, frozen=True, kw_only=True):
    """`address`: see `LabelStarted`."""

    at: datetime
    address: int = 0


class RecordLabel(Struct, frozen=True, kw_only=True):
    tracking: str
    carrier: str
    cost: Money
    at: datetime
    followed: bool = True


class RecordLabelRefused(Struct, frozen=True, kw_only=True):
    code: str
    at: datetime


class StartPick(Struct, frozen=True, kw_only=True):
    due: datetime
    at: datetime


class RecordPick(Struct, frozen=True, kw_only=True):
    """`refused` carries the warehouse's code when it will not send it."""

    at: datetime
    reference: str = ""
    refused: str | None = None


class StartStandDown(Struct, frozen=True, kw_only=True):
    at: datetime


class RecordStandDown(Struct, frozen=True, kw_only=True):
    """`refused` carries the warehouse's code when it is too late."""

    at: datetime
    refused: str | None = None


class WithdrawPick(Struct, frozen=True, kw_only=True):
    """The warehouse says by itself that it does not send the parcel as it is."""

    at: datetime


class SplitOff(Struct, frozen=True, kw_only=True):
    """Send the parcel without these units. It must keep some."""

    units: tuple[Units, ...]
    at: datetime


class ReportShipped(Struct, frozen=True, kw_only=True):
    """The parcel has left, as the warehouse or a person says. Without `tracking` under the number of its label."""

    tracking: str
    carrier: str
    by: str
    at: datetime


class StartHandOver(Struct, frozen=True, kw_only=True):
    at: datetime


class RecordHandOver(Struct, frozen=True, kw_only=True):
    scan_id: str
    at: datetime


class RecordHandOverRefused(Struct, frozen=True, kw_only=True):
    code: str
    at: datetime


class RecordDelivered(Struct, frozen=True, kw_only=True):
    at: datetime


class RecordUndelivered(Struct, frozen=True, kw_only=True):
    """The parcel will not arrive."""

    fate: Fate
    at: datetime


class TakeOut(Struct, frozen=True, kw_only=True):
    """Send the parcel without these units: they were cancelled. It must keep some."""

    units: tuple[Units, ...]
    at: datetime


class ReportShortPick(Struct, frozen=True, kw_only=True):
    """The goods of these units are not there."""

    units: tuple[Units, ...]
    cause: str
    by: str
    at: datetime


class StandDown(Struct, frozen=True, kw_only=True):
    """Take the parcel out of work, if the carrier neither has it nor may have it."""

    reason: str
    at: datetime


class StartLabelRefund(Struct, frozen=True, kw_only=True):
    """`address` is where the order goes now: a parcel with a label for another one needs a new label, too."""

    at: datetime
    address: int = 0


class RecordLabelRefund(Struct, frozen=True, kw_only=True):
    """`refused` carries the carrier's code when it will not refund."""

    at: datetime
    refused: str | None = None


class RecordNotDone(Struct, frozen=True, kw_only=True):
    """The open call did not happen; a person says so."""

    at: datetime


PickCommand = StartPick | RecordPick | StartStandDown | RecordStandDown | WithdrawPick | SplitOff | ReportShipped
FulfillmentCommand = (
    Create
    | StartLabel
    | RecordLabel
    | RecordLabelRefused
    | PickCommand
    | StartHandOver
    | RecordHandOver
    | RecordHandOverRefused
    | RecordDelivered
    | RecordUndelivered
    | TakeOut
    | ReportShortPick
    | StandDown
    | StartLabelRefund
    | RecordLabelRefund
    | RecordNotDone
)
