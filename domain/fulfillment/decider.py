"""Business rules for a fulfillment, which is either one parcel from one warehouse or an order's digital products.

A parcel can be cancelled only until it is handed over to the carrier. Before each request to the carrier's API, the
worker records an event such as `LabelStarted`. The parcel then cannot be cancelled until the result of that request is
known.
"""

from collections.abc import Sequence
from typing import assert_never

from msgspec.structs import asdict

from orderwright.domain.decider import Decider
from orderwright.domain.errors import CommandRefused
from orderwright.domain.fulfillment import picking
from orderwright.domain.fulfillment.commands import (
    Create,
    FulfillmentCommand,
    Record,
    RecordDelivered,
    RecordHandOver,
    RecordHandOverRefused,
    RecordLabel,
    RecordLabelRefund,
    RecordLabelRefused,
    RecordLabelVoided,
    RecordNotDone,
    RecordPick,
    RecordStandDown,
    RecordUndelivered,
    ReportReady,
    ReportShipped,
    ReportShortPick,
    SetDetails,
    SplitOff,
    StandDown,
    StartHandOver,
    StartLabel,
    StartLabelRefund,
    StartPick,
    StartStandDown,
    TakeOut,
    WithdrawPick,
)
from orderwright.domain.fulfillment.events import (
    CallNotDone,
    Delivered,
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
    LabelVoided,
    ParcelDetailsSet,
    ShortPicked,
    StoodDown,
    Undelivered,
    UnitsTakenOut,
)
from orderwright.domain.fulfillment.state import Fulfillment, evolve
from orderwright.domain.values import subtract_units


def decide(command: FulfillmentCommand, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:  # noqa: C901, PLR0911, PLR0912 - one case per command
    """Return the events that `command` produces; none if it was already applied.

    Raises `CommandRefused` if the current state does not allow the command.
    """
    if isinstance(command, Create):
        return _create(command, fulfillment)
    if fulfillment.created is None:
        raise CommandRefused("there is no such fulfillment (parcel) in this order; check the parcel number")
    match command:
        case StartLabel() | StartHandOver() | StartLabelRefund():
            return _start(command, fulfillment)
        case RecordLabel() | RecordLabelRefused():
            return _record_label(command, fulfillment)
        case RecordLabelVoided(at=at):
            tracking = fulfillment.tracking
            return [LabelVoided(tracking=tracking, at=at)] if tracking and not fulfillment.voided else []
        case SetDetails():
            return _set_details(command, fulfillment)
        case RecordHandOver() | RecordHandOverRefused():
            return _record_hand_over(command, fulfillment)
        case RecordDelivered() | RecordUndelivered():
            return _record_delivery_outcome(command, fulfillment)
        case TakeOut() | ReportShortPick():
            return _remove_units(command, fulfillment)
        case StandDown():
            return _stand_down(command, fulfillment)
        case RecordLabelRefund():
            return _record_label_refund(command, fulfillment)
        case (
            StartPick()
            | RecordPick()
            | StartStandDown()
            | RecordStandDown()
            | WithdrawPick()
            | SplitOff()
            | ReportShipped()
            | ReportReady()
        ):
            return picking.decide(command, fulfillment)
        case RecordNotDone(at=at):
            return [CallNotDone(key=fulfillment.open_key, at=at)] if fulfillment.open else []
        case Record(event=event):
            return [event]
        case _:
            assert_never(command)


def _create(command: Create, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.created is not None:
        return []
    if not command.units:
        raise CommandRefused("a parcel needs at least one unit", field="units")
    created = FulfillmentCreated(**asdict(command))
    if command.warehouse:
        return [created]
    return [
        created,
        HandedOver(key=f"{command.fulfillment_id}:digital", scan_id="", at=command.at),
        Delivered(at=command.at),
    ]


def _start(
    command: StartLabel | StartHandOver | StartLabelRefund, fulfillment: Fulfillment
) -> Sequence[FulfillmentEvent]:
    if fulfillment.open:
        return []
    fulfillment_id = fulfillment.created.fulfillment_id if fulfillment.created else ""
    if isinstance(command, StartLabelRefund):
        is_invalid = fulfillment.address != command.address or fulfillment.voided or fulfillment.outdated
        outdated = is_invalid and not fulfillment.handed_over
        refund_due = fulfillment.useless_label() or (outdated and fulfillment.tracking and not fulfillment.label_refund)
        ordinal = fulfillment.label_refunds + 1
        refund = LabelRefundStarted(key=f"{fulfillment_id}:label-refund:{ordinal}", ordinal=ordinal, at=command.at)
        return [refund] if refund_due else []
    if fulfillment.stood_down:
        raise CommandRefused("the parcel was cancelled, so it can no longer be processed")
    if isinstance(command, StartLabel):
        ordinal = fulfillment.labels + 1
        label = LabelStarted(
            key=f"{fulfillment_id}:label:{ordinal}", ordinal=ordinal, at=command.at, address=command.address
        )
        return [] if fulfillment.tracking else [label]
    if not fulfillment.tracking:
        raise CommandRefused("the parcel has no label yet; try again after the shipping label is bought")
    ordinal = fulfillment.hand_overs + 1
    scan = HandOverStarted(key=f"{fulfillment_id}:scan:{ordinal}", ordinal=ordinal, at=command.at)
    return [] if fulfillment.handed_over else [scan]


def _record_label(command: RecordLabel | RecordLabelRefused, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open != "label":
        return []
    key = fulfillment.open_key
    if isinstance(command, RecordLabelRefused):
        return [LabelFailed(key=key, code=command.code, at=command.at)]
    return [LabelPurchased(key=key, **asdict(command))]


def _set_details(command: SetDetails, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    earlier = fulfillment.details
    before = (earlier.weight_g, earlier.size_cm, earlier.customs) if earlier else (0, None, ())
    weight_g, size_cm = command.weight_g or before[0], command.size_cm or before[1]
    customs = tuple({entry.line: entry for entry in (*before[2], *command.customs)}.values())
    texts = (earlier.service, earlier.export_exemption) if earlier else ("", "")
    service, exemption = command.service or texts[0], command.export_exemption or texts[1]
    if (weight_g, size_cm, customs) == before and (service, exemption) == texts:
        return []
    if fulfillment.stood_down or fulfillment.handed_over:
        raise CommandRefused("the parcel was already shipped or cancelled, so it can no longer be changed")
    if fulfillment.buys_label():
        raise CommandRefused("the parcel's warehouse buys the label, so Orderwright would not use these details")
    if fulfillment.open == "label":
        raise CommandRefused("the parcel is waiting for the carrier's response to an earlier request; try again later")
    if fulfillment.tracking and not (fulfillment.voided or fulfillment.outdated):
        raise CommandRefused(
            "the parcel already has a label; void the label at the shipping provider before you change the "
            "parcel's details"
        )
    if unknown := {entry.line for entry in command.customs} - {units.line for units in fulfillment.units}:
        raise CommandRefused(f"the parcel does not contain order line {min(unknown)}", field="customs")
    return [
        ParcelDetailsSet(
            weight_g=weight_g,
            size_cm=size_cm,
            customs=customs,
            service=service,
            export_exemption=exemption,
            by=command.by,
            at=command.at,
        )
    ]


def _record_hand_over(
    command: RecordHandOver | RecordHandOverRefused, fulfillment: Fulfillment
) -> Sequence[FulfillmentEvent]:
    if fulfillment.open != "hand_over":
        return []
    key = fulfillment.open_key
    if isinstance(command, RecordHandOverRefused):
        return [HandOverRefused(key=key, code=command.code, at=command.at)]
    return [HandedOver(key=key, scan_id=command.scan_id, at=command.at)]


def _record_delivery_outcome(
    command: RecordDelivered | RecordUndelivered, fulfillment: Fulfillment
) -> Sequence[FulfillmentEvent]:
    if not fulfillment.handed_over and not fulfillment.sent_anyway:
        raise CommandRefused("the parcel was not handed over to the carrier, so it cannot have a tracking status yet")
    if fulfillment.delivered or fulfillment.undelivered:
        return []
    if isinstance(command, RecordDelivered):
        return [Delivered(at=command.at)]
    return [Undelivered(fate=command.fate, at=command.at)]


def _remove_units(command: TakeOut | ReportShortPick, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    """Remove units from the parcel. A short pick that leaves it empty cancels the parcel."""
    if fulfillment.stood_down or fulfillment.handed_over:
        raise CommandRefused("the parcel was already shipped or cancelled, so it can no longer be changed")
    if fulfillment.open:
        raise CommandRefused("the parcel is waiting for the carrier's response to an earlier request; try again later")
    if isinstance(command, TakeOut):
        return [UnitsTakenOut(units=command.units, at=command.at)]
    missing = ShortPicked(units=command.units, cause=command.cause, by=command.by, at=command.at, intact=command.intact)
    if subtract_units(fulfillment.units, command.units):
        return [missing]
    return [missing, StoodDown(reason="short", at=command.at)]


def _stand_down(command: StandDown, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.stood_down:
        return []
    if fulfillment.handed_over:
        raise CommandRefused("the carrier has the parcel, so it can no longer be cancelled")
    if fulfillment.open:
        raise CommandRefused("the parcel is waiting for the carrier's response to an earlier request; try again later")
    return [StoodDown(reason=command.reason, at=command.at)]


def _record_label_refund(command: RecordLabelRefund, fulfillment: Fulfillment) -> Sequence[FulfillmentEvent]:
    if fulfillment.open != "refund_label":
        return []
    if command.refused:
        return [LabelRefundFailed(key=fulfillment.open_key, code=command.refused, at=command.at)]
    return [LabelRefunded(key=fulfillment.open_key, at=command.at)]


DECIDER: Decider[FulfillmentCommand, Fulfillment, FulfillmentEvent] = Decider(
    initial=Fulfillment(), decide=decide, evolve=evolve
)
