"""What can happen to a fulfillment, as stored for ever: reshape an event only through an upcaster."""

from datetime import datetime
from typing import Literal

from orderwright.domain.amounts import money
from orderwright.domain.event import TimelineEvent
from orderwright.domain.formatting import format_origin, format_time, format_units
from orderwright.domain.values import Money, Units

Fate = Literal["lost", "returned"]
"""What becomes of a parcel that does not arrive."""


Sender = Literal["carrier", "service", "person"]
"""Who sees to it that a parcel leaves: the carrier is asked to take it, a warehouse service to send it, or a person finds it on a list."""


class FulfillmentCreated(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """`warehouse` is empty where nothing is shipped."""

    SCHEMA = 2

    fulfillment_id: str
    order_id: str
    warehouse: str
    units: tuple[Units, ...]
    at: datetime
    sender: Sender = "carrier"

    def summary(self) -> str:
        return f"{format_units(self.units)} {format_origin(self.warehouse)}"


class LabelStarted(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """`address` is the number of the order's address that it is for: it may have been changed."""

    SCHEMA = 2

    key: str
    ordinal: int
    at: datetime
    address: int = 0

    def summary(self) -> str:
        return f"asks for a label, key {self.key}"


class LabelPurchased(TimelineEvent, frozen=True, kw_only=True, omit_defaults=True):
    """`followed`: see `LabelBought`."""

    SCHEMA = 2

    key: str
    tracking: str
    carrier: str
    cost: Money
    at: datetime
    followed: bool = True

    def summary(self) -> str:
        return f"{self.carrier} {self.tracking}, costs {money(self.cost)}" if self.followed else "people buy it"


class LabelFailed(TimelineEvent, frozen=True, kw_only=True):
    key: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"label refused ({self.code})"


class PickStarted(TimelineEvent, frozen=True, kw_only=True):
    """The warehouse is asked to send it, by `due`. Where a person is the warehouse, it is on his list from now on."""

    key: str
    ordinal: int
    due: datetime
    at: datetime

    def summary(self) -> str:
        return f"to be sent by {format_time(self.due)}"


class PickAccepted(TimelineEvent, frozen=True, kw_only=True):
    """`reference` is what a warehouse service calls it; empty on a person's list."""

    key: str
    reference: str
    at: datetime

    def summary(self) -> str:
        return f"the warehouse has it, as {self.reference}" if self.reference else "on the list of the warehouse"


class PickRefused(TimelineEvent, frozen=True, kw_only=True):
    key: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"not sent by the warehouse ({self.code})"


class StandDownStarted(TimelineEvent, frozen=True, kw_only=True):
    """The warehouse is asked not to send it."""

    key: str
    ordinal: int
    at: datetime

    def summary(self) -> str:
        return f"not to be sent, key {self.key}"


class PickWithdrawn(TimelineEvent, frozen=True, kw_only=True):
    """The warehouse does not send it; it may be asked again."""

    key: str
    at: datetime

    def summary(self) -> str:
        return "the warehouse does not send it"


class StandDownRefused(TimelineEvent, frozen=True, kw_only=True):
    """It is too late: the parcel leaves, whatever has become of its order."""

    key: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"the warehouse sends it all the same ({self.code})"


class TrackingNamed(TimelineEvent, frozen=True, kw_only=True):
    """It was sent under another number than that of the label that we bought, if we bought one."""

    tracking: str
    carrier: str
    by: str
    at: datetime

    def summary(self) -> str:
        return f"sent as {self.carrier} {self.tracking}".replace("  ", " ")


class SentAnyway(TimelineEvent, frozen=True, kw_only=True):
    """Somebody reports a parcel as sent that was taken out of work. Nobody pays for it, and its goods are gone."""

    tracking: str
    carrier: str
    by: str
    at: datetime

    def summary(self) -> str:
        return f"SENT, although it was taken out of work: {self.tracking or 'no number'}"


class UnitsSplitOff(TimelineEvent, frozen=True, kw_only=True):
    """They come in another parcel."""

    units: tuple[Units, ...]
    at: datetime

    def summary(self) -> str:
        return f"{format_units(self.units)} come in another parcel"


class HandOverStarted(TimelineEvent, frozen=True, kw_only=True):
    key: str
    ordinal: int
    at: datetime

    def summary(self) -> str:
        return f"offered to the carrier, key {self.key}"


class HandOverRefused(TimelineEvent, frozen=True, kw_only=True):
    key: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"not taken by the carrier ({self.code})"


class HandedOver(TimelineEvent, frozen=True, kw_only=True):
    key: str
    scan_id: str
    at: datetime

    def summary(self) -> str:
        return f"taken by the carrier, scan {self.scan_id}" if self.scan_id else "given at once"


class Delivered(TimelineEvent, frozen=True, kw_only=True):
    at: datetime

    def summary(self) -> str:
        return f"delivered at {format_time(self.at)}"


class Undelivered(TimelineEvent, frozen=True, kw_only=True):
    fate: Fate
    at: datetime

    def summary(self) -> str:
        return "lost on the way" if self.fate == "lost" else "returned to the sender"


class UnitsTakenOut(TimelineEvent, frozen=True, kw_only=True):
    """They were cancelled; the parcel goes on without them."""

    units: tuple[Units, ...]
    at: datetime

    def summary(self) -> str:
        return f"{format_units(self.units)} taken out, cancelled"


class ShortPicked(TimelineEvent, frozen=True, kw_only=True):
    """The goods of these units are gone; the order plans them anew."""

    units: tuple[Units, ...]
    cause: str
    by: str
    at: datetime

    def summary(self) -> str:
        return f"{format_units(self.units)} not there"


class StoodDown(TimelineEvent, frozen=True, kw_only=True):
    reason: str
    at: datetime

    def summary(self) -> str:
        return f"taken out of work ({self.reason})"


class LabelRefundStarted(TimelineEvent, frozen=True, kw_only=True):
    key: str
    at: datetime
    ordinal: int = 1

    def summary(self) -> str:
        return f"asks to refund the label, key {self.key}"


class LabelRefunded(TimelineEvent, frozen=True, kw_only=True):
    key: str
    at: datetime

    def summary(self) -> str:
        return "label refunded"


class LabelRefundFailed(TimelineEvent, frozen=True, kw_only=True):
    key: str
    code: str
    at: datetime

    def summary(self) -> str:
        return f"refund of the label refused ({self.code})"


class CallNotDone(TimelineEvent, frozen=True, kw_only=True):
    """A person found out that what the carrier was asked for never happened: it may be asked again, under the next ordinal."""

    key: str
    at: datetime

    def summary(self) -> str:
        return f"did not happen, as a person found out, key {self.key}"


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
