"""One row an event of an order, in words.

The words are made of the event's fields, without what may be personal: no names, addresses, notes, tokens, and nobody's user name.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from orderwright.application.projections.envelope import EventEnvelope
from orderwright.domain import fulfillment as parcels
from orderwright.domain import order as orders
from orderwright.domain import payment as payments
from orderwright.domain import process as processes
from orderwright.domain.amounts import money
from orderwright.domain.errors import Poison
from orderwright.domain.keys import decode_id
from orderwright.domain.values import Money, Units

TimelineRow = tuple[str, int, datetime, str, int, str, str]


def project(facts: Iterable[EventEnvelope]) -> list[TimelineRow]:
    """(order id, position, at, stream, version, type, summary) of each fact."""
    return [
        (fact.subject, fact.position, fact.at, fact.stream, fact.version, type(fact.event).__name__, words(fact.event))
        for fact in facts
    ]


def words(event: object) -> str:
    """One line about an event."""
    describe = _WORDS.get(type(event))
    if describe is None:
        raise Poison(f"{type(event).__name__} is no event of an order")
    return describe(event)


def _utc(at: datetime) -> str:
    return f"{at.astimezone(UTC):%Y-%m-%d %H:%M} UTC"


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def _units(units: Iterable[Units]) -> str:
    return ", ".join(f"{some.quantity} of {decode_id(some.sku)}" for some in units) or "nothing"


def _placed(event: orders.OrderPlaced) -> str:
    units = sum(line.quantity for line in event.lines)
    size = f"{_count(len(event.lines), 'line')}, {_count(units, 'unit')}"
    return f"{size}, {money(event.total)} to {event.country}, {event.policy}"


def _risk(event: orders.RiskAssessed) -> str:
    return _because(f"{event.decision}, score {event.score}", event.reasons)


def _because(what: str, reasons: Sequence[str]) -> str:
    return f"{what} ({', '.join(reasons)})" if reasons else what


def _held(event: orders.HoldPlaced) -> str:
    return f"{event.reason} until {_utc(event.until)}" if event.until else str(event.reason)


def _planned(event: orders.FulfillmentPlanned) -> str:
    sent = [f"{_units(assignment.units)} {_from(assignment.warehouse)}" for assignment in event.assignments]
    late = [f"{_units([b.units])} backordered at {b.warehouse}" for b in event.backorders if b.units.quantity]
    return "; ".join(sent + late) or ("lets others pass in the queue" if event.backorders else "nothing to send")


def _from(warehouse: str) -> str:
    return f"from {warehouse}" if warehouse else "that are not shipped"


def _cancelled(event: orders.LinesCancelled) -> str:
    return f"{_units(event.units)} cancelled, reason {event.reason}"


def _asked(event: orders.CancellationRequested) -> str:
    what = f"cancellation of {_units(event.units)}" if event.units else "cancellation"
    return f"{what} asked for, reason {event.reason}"


def _settled(event: payments.ParcelSettled) -> str:
    how = "written off" if event.how == "written_off" else "came in another way"
    return f"{money(event.amount)} for {decode_id(event.fulfillment_id)} {how}"


def _promised(event: payments.RefundPromised) -> str:
    amount = Money(amount=sum(share.amount.amount for share in event.shares), currency=event.shares[0].amount.currency)
    goods = f" for {_units(event.units)}" if event.units else ""
    return f"{money(amount)}{goods} to be refunded, reason {event.reason}"


def _refund_settled(event: payments.RefundSettled) -> str:
    return (
        f"{money(event.amount)} {'given back in another way' if event.how == 'elsewhere' else 'not refunded after all'}"
    )


def _step(event: processes.ProcessEvent) -> str:
    return f"{event.step} {event.part}/{event.ordinal}" if event.part else f"{event.step} {event.ordinal}"


_WORDS: Mapping[type[Any], Callable[[Any], str]] = {
    orders.OrderPlaced: _placed,
    orders.RiskAssessed: _risk,
    orders.HoldPlaced: _held,
    orders.HoldReleased: lambda event: f"{event.reason} released",
    orders.FulfillmentPlanned: _planned,
    orders.CancellationRequested: _asked,
    orders.CancellationRefused: lambda event: f"cancellation refused, a {event.offered} is offered instead",
    orders.LinesCancelled: _cancelled,
    orders.PaymentTokenChanged: lambda _event: "another means of payment",
    orders.ShippingAddressChanged: lambda event: f"another address, in {event.country}",
    orders.AssignmentReduced: lambda event: (
        f"{_units(event.units)} taken out of {decode_id(event.fulfillment_id)}, to be planned anew"
    ),
    orders.OrderClosed: lambda event: f"closed: {event.outcome.replace('_', ' ')}",
    payments.AuthorizationStarted: lambda event: f"asks for {money(event.amount)}, key {event.key}",
    payments.Authorized: lambda event: f"{money(event.amount)} until {_utc(event.expires_at)}",
    payments.AuthorizationExpiring: lambda _event: "the authorization is of no use any more; another is asked for",
    payments.AuthorizationDeclined: lambda event: f"declined ({event.code}, {event.kind})",
    payments.CaptureStarted: lambda event: (
        f"asks for {money(event.amount)} for {decode_id(event.fulfillment_id)}, key {event.key}"
    ),
    payments.Captured: lambda event: f"{money(event.amount)} for {decode_id(event.fulfillment_id)}",
    payments.CaptureFailed: lambda event: f"capture for {decode_id(event.fulfillment_id)} refused ({event.code})",
    payments.ParcelSettled: _settled,
    payments.VoidStarted: lambda event: f"asks to void the rest, key {event.key}",
    payments.Voided: lambda event: f"{money(event.amount)} given back",
    payments.VoidFailed: lambda event: f"void refused ({event.code})",
    payments.Disputed: lambda event: (
        f"the customer's bank wants {money(event.amount)} back ({event.reason}), {event.reference}"
    ),
    payments.DisputeDecided: lambda event: (
        f"{'lost, the customer has the money' if event.lost else 'won'}: {event.reference}"
    ),
    payments.RefundPromised: _promised,
    payments.RefundStarted: lambda event: f"asks to refund {money(event.amount)}, key {event.key}",
    payments.Refunded: lambda event: f"{money(event.amount)} refunded ({event.reference})",
    payments.RefundRefused: lambda event: f"refund refused ({event.code})",
    payments.RefundBounced: lambda event: f"a refund of {money(event.amount)} came back ({event.code})",
    payments.RefundSettled: _refund_settled,
    payments.OutcomeUnknown: lambda event: f"no answer about {event.operation}, key {event.key}",
    payments.OperationNotDone: lambda event: (
        f"{event.operation} did not happen, as a person found out, key {event.key}"
    ),
    parcels.FulfillmentCreated: lambda event: f"{_units(event.units)} {_from(event.warehouse)}",
    parcels.LabelStarted: lambda event: f"asks for a label, key {event.key}",
    parcels.LabelPurchased: lambda event: (
        f"{event.carrier} {event.tracking}, costs {money(event.cost)}" if event.followed else "people buy it"
    ),
    parcels.LabelFailed: lambda event: f"label refused ({event.code})",
    parcels.PickStarted: lambda event: f"to be sent by {_utc(event.due)}",
    parcels.PickAccepted: lambda event: (
        f"the warehouse has it, as {event.reference}" if event.reference else "on the list of the warehouse"
    ),
    parcels.PickRefused: lambda event: f"not sent by the warehouse ({event.code})",
    parcels.StandDownStarted: lambda event: f"not to be sent, key {event.key}",
    parcels.PickWithdrawn: lambda _event: "the warehouse does not send it",
    parcels.StandDownRefused: lambda event: f"the warehouse sends it all the same ({event.code})",
    parcels.TrackingNamed: lambda event: f"sent as {event.carrier} {event.tracking}".replace("  ", " "),
    parcels.SentAnyway: lambda event: f"SENT, although it was taken out of work: {event.tracking or 'no number'}",
    parcels.UnitsSplitOff: lambda event: f"{_units(event.units)} come in another parcel",
    parcels.HandOverStarted: lambda event: f"offered to the carrier, key {event.key}",
    parcels.HandOverRefused: lambda event: f"not taken by the carrier ({event.code})",
    parcels.HandedOver: lambda event: (
        f"taken by the carrier, scan {event.scan_id}" if event.scan_id else "given at once"
    ),
    parcels.Delivered: lambda event: f"delivered at {_utc(event.at)}",
    parcels.Undelivered: lambda event: "lost on the way" if event.fate == "lost" else "returned to the sender",
    parcels.UnitsTakenOut: lambda event: f"{_units(event.units)} taken out, cancelled",
    parcels.ShortPicked: lambda event: f"{_units(event.units)} not there",
    parcels.StoodDown: lambda event: f"taken out of work ({event.reason})",
    parcels.LabelRefundStarted: lambda event: f"asks to refund the label, key {event.key}",
    parcels.LabelRefunded: lambda _event: "label refunded",
    parcels.LabelRefundFailed: lambda event: f"refund of the label refused ({event.code})",
    parcels.CallNotDone: lambda event: f"did not happen, as a person found out, key {event.key}",
    processes.StepSucceeded: lambda event: f"{_step(event)} done",
    processes.StepFailed: lambda event: f"{_step(event)} given up after {_count(event.attempts, 'attempt')}",
    processes.StepRetried: lambda event: f"{_step(event)} tried again by hand",
    processes.StepDiscarded: lambda event: f"{_step(event)} discarded by hand",
    processes.StepRestored: lambda event: f"{_step(event)} restored by hand",
}
