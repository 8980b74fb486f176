"""A parcel on the list of a warehouse: asked for, stood down, split, and reported as sent.

That it was sent is a fact. Somebody reports it, perhaps twice, and perhaps of a parcel that was taken out of work long ago.
"""

from collections.abc import Sequence

from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment.commands import (
    PickCommand,
    RecordPick,
    RecordStandDown,
    ReportShipped,
    SplitOff,
    StartPick,
    StartStandDown,
    WithdrawPick,
)
from orderwright.domain.fulfillment.events import (
    FulfillmentEvent,
    HandedOver,
    PickAccepted,
    PickRefused,
    PickStarted,
    PickWithdrawn,
    SentAnyway,
    StandDownRefused,
    StandDownStarted,
    TrackingNamed,
    UnitsSplitOff,
)
from orderwright.domain.fulfillment.state import Fulfillment
from orderwright.domain.values import without


def decide(command: PickCommand, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:  # noqa: PLR0911 - one flat case a command
    """The events that follow from a command. Raises `CommandRefused`; a repeat is no event."""
    match command:
        case StartPick():
            return _start_pick(command, fulfillment)
        case RecordPick():
            return _record_pick(command, fulfillment)
        case StartStandDown():
            return _start_stand_down(command, fulfillment)
        case RecordStandDown():
            return _record_stand_down(command, fulfillment)
        case WithdrawPick(at=at):
            return [PickWithdrawn(key=fulfillment.open_key, at=at)] if fulfillment.picking else []
        case SplitOff():
            return _split_off(command, fulfillment)
        case ReportShipped():
            return _shipped(command, fulfillment)


def _start_pick(command: StartPick, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open or fulfillment.picking or fulfillment.handed_over:
        return []
    if fulfillment.stood_down:
        raise CommandRefused("the fulfillment was stood down")
    ordinal = fulfillment.picks + 1
    key = f"{_identity(fulfillment)}:pick:{ordinal}"
    return [PickStarted(key=key, ordinal=ordinal, due=command.due, at=command.at)]


def _record_pick(command: RecordPick, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open != "pick":
        return []
    if command.refused:
        return [PickRefused(key=fulfillment.open_key, code=command.refused, at=command.at)]
    return [PickAccepted(key=fulfillment.open_key, reference=command.reference, at=command.at)]


def _start_stand_down(command: StartStandDown, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open or not fulfillment.picking or fulfillment.leaving:
        return []
    ordinal = fulfillment.stand_downs + 1
    return [StandDownStarted(key=f"{_identity(fulfillment)}:stand-down:{ordinal}", ordinal=ordinal, at=command.at)]


def _record_stand_down(command: RecordStandDown, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open != "stand_down":
        return []
    if command.refused:
        return [StandDownRefused(key=fulfillment.open_key, code=command.refused, at=command.at)]
    return [PickWithdrawn(key=fulfillment.open_key, at=command.at)]


def _split_off(command: SplitOff, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.stood_down or fulfillment.handed_over:
        raise CommandRefused("the parcel is not in the warehouse any more")
    if not without(fulfillment.units, command.units):
        raise CommandRefused("a parcel needs at least one unit", field="units")
    return [UnitsSplitOff(units=command.units, at=command.at)]


def _shipped(command: ReportShipped, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.handed_over:
        return []
    tracking = command.tracking or fulfillment.tracking or ""
    if fulfillment.stood_down:
        sent = SentAnyway(tracking=tracking, carrier=command.carrier, by=command.by, at=command.at)
        return [] if fulfillment.sent_anyway else [sent]
    if fulfillment.open:
        raise CommandRefused(f"an answer about this parcel is awaited ({fulfillment.open_key}); report it again then")
    if not tracking:
        raise CommandRefused("it has no label, so its tracking number is needed", field="tracking")
    sent_as = TrackingNamed(tracking=tracking, carrier=command.carrier, by=command.by, at=command.at)
    left = HandedOver(key=f"{_identity(fulfillment)}:shipped", scan_id=tracking, at=command.at)
    return [left] if tracking == fulfillment.tracking else [sent_as, left]


def _identity(fulfillment: Fulfillment) -> str:
    return fulfillment.created.fulfillment_id if fulfillment.created else ""
