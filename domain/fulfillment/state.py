"""The state of a fulfillment, folded from its events."""

from datetime import datetime
from typing import Literal, assert_never

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.fulfillment.events import (
    CallNotDone,
    Delivered,
    Fate,
    FulfillmentCreated,
    FulfillmentEvent,
    HandedOver,
    HandOverRefused,
    HandOverStarted,
    LabelFailed,
    LabelPurchased,
    LabelRefunded,
    LabelRefundFailed,
    LabelRefundStarted,
    LabelStarted,
    PickAccepted,
    PickRefused,
    PickStarted,
    PickWithdrawn,
    SentAnyway,
    ShortPicked,
    StandDownRefused,
    StandDownStarted,
    StoodDown,
    TrackingNamed,
    Undelivered,
    UnitsSplitOff,
    UnitsTakenOut,
)
from orderwright.domain.values import Units, without

Call = Literal["label", "pick", "stand_down", "hand_over", "refund_label"]


class Fulfillment(Struct, frozen=True, kw_only=True):
    """What the next decision needs. `units` are those that are in it now, `open` names the call that was started and has no result yet.

    `picking`: a warehouse service, or a person, has it on the list; `pick` is what the service calls it, `due` when it should have left.
    `leaving`: the service would not stand down. `followed`: our carrier knows its tracking number. `is_numbered`: there is one, at `carrier`.
    `spare`: the tracking number of a label of our carrier that nobody used, because it was sent in another way.
    """

    created: FulfillmentCreated | None = None
    units: tuple[Units, ...] = ()
    open: Call | None = None
    open_key: str = ""
    open_since: datetime | None = None
    labels: int = 0
    address: int = 0
    tracking: str | None = None
    carrier: str = ""
    picks: int = 0
    picking: bool = False
    picking_since: datetime | None = None
    pick: str = ""
    due: datetime | None = None
    stand_downs: int = 0
    leaving: bool = False
    sent_anyway: bool = False
    hand_overs: int = 0
    handed_over: bool = False
    left_at: datetime | None = None
    followed: bool = True
    is_numbered: bool = True
    delivered: bool = False
    undelivered: Fate | None = None
    stood_down: bool = False
    spare: str = ""
    label_refunds: int = 0
    label_refund: Literal["done", "refused"] | None = None

    def open_ordinal(self) -> int:
        """The ordinal of the open call; 0 for none."""
        match self.open:
            case None:
                return 0
            case "label":
                return self.labels
            case "pick":
                return self.picks
            case "stand_down":
                return self.stand_downs
            case "hand_over":
                return self.hand_overs
            case "refund_label":
                return self.label_refunds
            case _:
                assert_never(self.open)

    def useless_label(self) -> str:
        """The tracking number of a label that the carrier is to take back."""
        if self.label_refund:
            return ""
        return (self.stood_down and self.tracking) or self.spare

    def under_way(self) -> bool:
        """The carrier has it, and nobody knows yet whether it arrives."""
        return self.handed_over and not self.delivered and not self.undelivered

    def past_pivot(self) -> bool:
        """The carrier has the parcel, or may have it before anybody is asked again."""
        return self.handed_over or self.picking or self.open in {"hand_over", "pick", "stand_down"}


def evolve(fulfillment: Fulfillment, event: FulfillmentEvent) -> Fulfillment:  # noqa: C901, PLR0911, PLR0912, PLR0915 - one flat case an event
    """The fulfillment after one event."""
    match event:
        case FulfillmentCreated():
            return replace(fulfillment, created=event, units=event.units)
        case UnitsTakenOut(units=units) | ShortPicked(units=units) | UnitsSplitOff(units=units):
            return replace(fulfillment, units=without(fulfillment.units, units))
        case LabelStarted(key=key, ordinal=ordinal, at=at, address=address):
            return replace(fulfillment, open="label", open_key=key, open_since=at, labels=ordinal, address=address)
        case LabelPurchased(tracking=tracking, carrier=carrier, followed=followed):
            return replace(
                fulfillment, open=None, tracking=tracking, carrier=carrier, followed=followed, is_numbered=followed
            )
        case LabelFailed() | HandOverRefused() | PickRefused() | CallNotDone():
            return replace(fulfillment, open=None)
        case PickStarted(key=key, ordinal=ordinal, due=due, at=at):
            return replace(fulfillment, open="pick", open_key=key, open_since=at, picks=ordinal, due=due)
        case PickAccepted(reference=reference, at=at):
            return replace(fulfillment, open=None, picking=True, picking_since=at, pick=reference)
        case StandDownStarted(key=key, ordinal=ordinal, at=at):
            return replace(fulfillment, open="stand_down", open_key=key, open_since=at, stand_downs=ordinal)
        case PickWithdrawn():
            return replace(fulfillment, open=None, picking=False, pick="", leaving=False)
        case StandDownRefused():
            return replace(fulfillment, open=None, leaving=True)
        case TrackingNamed(tracking=tracking, carrier=carrier):
            spare = (fulfillment.followed and fulfillment.tracking) or ""
            return replace(
                fulfillment, tracking=tracking, carrier=carrier, followed=False, is_numbered=True, spare=spare
            )
        case SentAnyway():
            return replace(fulfillment, sent_anyway=True)
        case HandOverStarted(key=key, ordinal=ordinal, at=at):
            return replace(fulfillment, open="hand_over", open_key=key, open_since=at, hand_overs=ordinal)
        case HandedOver(at=at):
            return replace(fulfillment, open=None, handed_over=True, left_at=at, picking=False)
        case Delivered():
            return replace(fulfillment, delivered=True)
        case Undelivered(fate=fate):
            return replace(fulfillment, undelivered=fate)
        case StoodDown():
            return replace(fulfillment, stood_down=True, picking=False)
        case LabelRefundStarted(key=key, ordinal=ordinal, at=at):
            return replace(fulfillment, open="refund_label", open_key=key, open_since=at, label_refunds=ordinal)
        case LabelRefunded() | LabelRefundFailed():
            if not fulfillment.stood_down and not fulfillment.spare:
                return replace(fulfillment, open=None, tracking=None)
            done = isinstance(event, LabelRefunded)
            return replace(fulfillment, open=None, label_refund="done" if done else "refused")
        case _:
            assert_never(event)
