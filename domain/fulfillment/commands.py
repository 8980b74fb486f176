"""Commands of the fulfillment aggregate. Some commands record an update from a carrier, warehouse or operator."""

from datetime import datetime

from msgspec import Struct

from orderwright.domain.fulfillment.events import (
    CheckRequested,
    ContentsConfirmed,
    DeliveryWithdrawn,
    Fate,
    LabelOutdated,
    ParcelPacked,
    ParcelUnpacked,
    Sender,
    ShipmentAccepted,
    TrackingCorrected,
    UnitsAdded,
    UnitsRenumbered,
    UnitsRestored,
)
from orderwright.domain.shipping import CustomsEntry, Size
from orderwright.domain.values import Money, Units


class Create(Struct, frozen=True, kw_only=True):
    """Create a fulfillment. With an empty `warehouse` it is digital and is delivered immediately."""

    fulfillment_id: str
    order_id: str
    warehouse: str
    units: tuple[Units, ...]
    at: datetime
    sender: Sender = "carrier"
    own_service: bool = False
    buys_label: bool = False
    untracked: bool = False


class StartLabel(Struct, frozen=True, kw_only=True):
    """Record that a shipping label is about to be requested. `address` counts the order's address changes so far."""

    at: datetime
    address: int = 0


class RecordLabel(Struct, frozen=True, kw_only=True):
    """Record a purchased shipping label."""

    tracking: str
    carrier: str
    cost: Money
    at: datetime
    followed: bool = True
    tracking_url: str = ""
    voidable: bool = False
    paper_forms: int = 0


class RecordLabelVoided(Struct, frozen=True, kw_only=True):
    """Record that the current label was voided directly at the shipping provider."""

    at: datetime


class SetDetails(Struct, frozen=True, kw_only=True):
    """Enter data for the next label. Values that are 0 or absent keep what was entered earlier."""

    weight_g: int
    size_cm: Size | None
    customs: tuple[CustomsEntry, ...]
    by: str
    at: datetime
    service: str = ""
    export_exemption: str = ""


class RecordLabelRefused(Struct, frozen=True, kw_only=True):
    """Record that the carrier rejected the label purchase."""

    code: str
    at: datetime


class StartPick(Struct, frozen=True, kw_only=True):
    """Record that the warehouse is about to be asked to ship the parcel by `due`. For `address`, see `StartLabel`."""

    due: datetime
    at: datetime
    address: int = 0


class RecordPick(Struct, frozen=True, kw_only=True):
    """Record the warehouse's response to a pick request. `refused` is its error code if it rejected the request."""

    at: datetime
    reference: str = ""
    refused: str | None = None


class ReportReady(Struct, frozen=True, kw_only=True):
    """Record that a parcel is ready for store pickup until `due`."""

    due: datetime
    by: str
    at: datetime


class StartStandDown(Struct, frozen=True, kw_only=True):
    """Record that the warehouse is about to be asked to cancel the pick."""

    at: datetime


class RecordStandDown(Struct, frozen=True, kw_only=True):
    """Record the warehouse's response to a pick cancellation. `refused` is its error code if it was too late."""

    at: datetime
    refused: str | None = None


class WithdrawPick(Struct, frozen=True, kw_only=True):
    """Record that the warehouse dropped the pick request because it cannot ship the parcel as requested."""

    at: datetime


class SplitOff(Struct, frozen=True, kw_only=True):
    """Remove units from the parcel to ship them separately. At least one unit must remain."""

    units: tuple[Units, ...]
    at: datetime


class ReportShipped(Struct, frozen=True, kw_only=True):
    """Record that the parcel left the warehouse. An empty `tracking` means the number on the purchased label.

    `unplanned` are the units that left although the parcel was cancelled or they had been removed from it.
    """

    tracking: str
    carrier: str
    by: str
    at: datetime
    unplanned: tuple[Units, ...] = ()


class Record(Struct, frozen=True, kw_only=True):
    """Record what a rule decided that needs the state of the whole order."""

    event: (
        CheckRequested
        | ContentsConfirmed
        | DeliveryWithdrawn
        | ShipmentAccepted
        | TrackingCorrected
        | UnitsRestored
        | UnitsAdded
        | UnitsRenumbered
        | LabelOutdated
        | ParcelPacked
        | ParcelUnpacked
    )


class StartHandOver(Struct, frozen=True, kw_only=True):
    """Record that the carrier is about to be asked to accept the parcel."""

    at: datetime


class RecordHandOver(Struct, frozen=True, kw_only=True):
    """Record that the carrier accepted the parcel."""

    scan_id: str
    at: datetime


class RecordHandOverRefused(Struct, frozen=True, kw_only=True):
    """Record that the carrier rejected the parcel."""

    code: str
    at: datetime


class RecordDelivered(Struct, frozen=True, kw_only=True):
    """Record that the parcel was delivered."""

    at: datetime


class RecordUndelivered(Struct, frozen=True, kw_only=True):
    """Record that the parcel was lost or returned to the sender."""

    fate: Fate
    at: datetime


class TakeOut(Struct, frozen=True, kw_only=True):
    """Remove cancelled units from the parcel. At least one unit must remain."""

    units: tuple[Units, ...]
    at: datetime


class ReportShortPick(Struct, frozen=True, kw_only=True):
    """Record that these units could not be found in the warehouse. For `intact`, see `ShortPicked`."""

    units: tuple[Units, ...]
    cause: str
    by: str
    at: datetime
    intact: tuple[Units, ...] = ()


class StandDown(Struct, frozen=True, kw_only=True):
    """Cancel the parcel. The command is rejected if the carrier has, or may have, the parcel."""

    reason: str
    at: datetime


class StartLabelRefund(Struct, frozen=True, kw_only=True):
    """Record that the refund of an unused label is about to be requested.

    `address` is the current version of the shipping address. A label for an earlier version is refunded and replaced.
    """

    at: datetime
    address: int = 0


class RecordLabelRefund(Struct, frozen=True, kw_only=True):
    """Record the carrier's response to a label refund. `refused` is its error code if it rejected the refund."""

    at: datetime
    refused: str | None = None


class RecordNotDone(Struct, frozen=True, kw_only=True):
    """Record an operator's confirmation that the pending call had no effect."""

    at: datetime


PickCommand = (
    StartPick | RecordPick | StartStandDown | RecordStandDown | WithdrawPick | SplitOff | ReportShipped | ReportReady
)
FulfillmentCommand = (
    Create
    | StartLabel
    | RecordLabel
    | RecordLabelRefused
    | RecordLabelVoided
    | SetDetails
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
    | Record
)
