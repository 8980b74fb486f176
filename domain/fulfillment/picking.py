"""Business rules for warehouse picking.

The rules cover requesting picks, cancelling picks, splitting parcels and recording shipments.

They also handle two special cases: a warehouse reports the same shipment twice, or a warehouse reports that it shipped
a parcel that was cancelled long ago.
"""

from collections.abc import Sequence

from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment.commands import (
    PickCommand,
    RecordPick,
    RecordStandDown,
    ReportReady,
    ReportShipped,
    SplitOff,
    StartPick,
    StartStandDown,
    WithdrawPick,
)
from orderwright.domain.fulfillment.events import (
    COLLECTED,
    UNTRACKED,
    Delivered,
    FulfillmentEvent,
    HandedOver,
    PickAccepted,
    PickRefused,
    PickStarted,
    PickWithdrawn,
    ReadyForPickup,
    SentAnyway,
    StandDownRefused,
    StandDownStarted,
    TrackingNamed,
    UnitsSplitOff,
)
from orderwright.domain.fulfillment.state import Fulfillment
from orderwright.domain.values import subtract_units


def decide(command: PickCommand, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:  # noqa: PLR0911 - one case per command
    """Return the events that `command` produces; none if it was already applied.

    Raises `CommandRefused` if the current state does not allow the command.
    """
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
        case ReportReady():
            return _report_ready(command, fulfillment)
        case ReportShipped():
            return _report_shipped(command, fulfillment)


def _start_pick(command: StartPick, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open or fulfillment.picking or fulfillment.handed_over:
        return []
    if fulfillment.stood_down:
        raise CommandRefused("the parcel was cancelled, so it can no longer be processed")
    ordinal = fulfillment.picks + 1
    key = f"{_fulfillment_id(fulfillment)}:pick:{ordinal}"
    address = command.address if fulfillment.buys_label() else 0
    return [PickStarted(key=key, ordinal=ordinal, due=command.due, at=command.at, address=address)]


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
    return [
        StandDownStarted(key=f"{_fulfillment_id(fulfillment)}:stand-down:{ordinal}", ordinal=ordinal, at=command.at)
    ]


def _record_stand_down(command: RecordStandDown, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open != "stand_down":
        return []
    if command.refused:
        return [StandDownRefused(key=fulfillment.open_key, code=command.refused, at=command.at)]
    return [PickWithdrawn(key=fulfillment.open_key, at=command.at)]


def _split_off(command: SplitOff, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.stood_down or fulfillment.handed_over:
        raise CommandRefused("the parcel was already shipped or cancelled, so it can no longer be changed")
    if not subtract_units(fulfillment.units, command.units):
        raise CommandRefused("a parcel needs at least one unit", field="units")
    return [UnitsSplitOff(units=command.units, at=command.at)]


def _report_ready(command: ReportReady, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.ready_for_pickup or fulfillment.handed_over:
        return []
    return [ReadyForPickup(due=command.due, by=command.by, at=command.at)]


def _report_shipped(command: ReportShipped, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    shown = fulfillment.as_shipped()
    tracking = command.tracking or shown.tracking or ""
    carrier = command.carrier or (shown.carrier if tracking == shown.tracking else "")
    sent = SentAnyway(tracking=tracking, carrier=carrier, by=command.by, at=command.at, units=command.unplanned)
    planned = [] if fulfillment.handed_over or fulfillment.stood_down else _hand_over(command, tracking, fulfillment)
    return [*planned, sent] if command.unplanned else planned


def _hand_over(command: ReportShipped, tracking: str, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open:
        raise CommandRefused(
            "the parcel is waiting for the carrier or warehouse to respond; report the shipment again later"
        )
    key = f"{_fulfillment_id(fulfillment)}:shipped"
    if not tracking and fulfillment.is_pickup():
        return [HandedOver(key=key, scan_id=COLLECTED, at=command.at), Delivered(at=command.at)]
    if not tracking and fulfillment.buys_label():
        return [HandedOver(key=key, scan_id=UNTRACKED, at=command.at)]
    if not tracking:
        raise CommandRefused(
            "Orderwright has no label for this parcel, so you must enter the tracking number", field="tracking"
        )
    new_tracking = TrackingNamed(tracking=tracking, carrier=command.carrier, by=command.by, at=command.at)
    handed_over = HandedOver(key=key, scan_id=tracking, at=command.at)
    return [handed_over] if tracking == fulfillment.tracking else [new_tracking, handed_over]


def _fulfillment_id(fulfillment: Fulfillment) -> str:
    return fulfillment.created.fulfillment_id if fulfillment.created else ""
