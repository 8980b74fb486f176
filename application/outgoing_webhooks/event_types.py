"""The event types of outgoing webhooks, such as `parcel.shipped`, and the functions that build their payloads."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any, get_args

from msgspec import Struct

from orderwright.application.feed.envelope import Envelope
from orderwright.application.outgoing_webhooks import payload_schemas
from orderwright.application.returns.queries import return_entry
from orderwright.domain import fulfillment, order, payment, returns
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event import Event
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.steps.context import require_placed
from orderwright.domain.process.steps.manual_responses import MANUAL
from orderwright.domain.stock import Stock, StockEvent
from orderwright.domain.values import Units


@dataclass(frozen=True, slots=True)
class EventType:
    """A webhook event type.

    `build` receives one of the `sources` and the `OrderView` just after it, or the current `Stock` for a stock event.
    For speed, the view covers only the order's main stream and the event's own stream. `build` returns the payload, or
    None to send nothing. The reference documentation is generated from its return annotation.
    """

    name: str
    description: str
    sources: tuple[type[Event], ...]
    build: Callable[[Envelope[Any], Any], Struct | None]


def matching_types(patterns: Sequence[str]) -> list[EventType]:
    """Return the event types that match any of the names or wildcard patterns, such as `order.*`."""
    return [kind for kind in EVENT_TYPES if any(fnmatchcase(kind.name, pattern) for pattern in patterns)]


def validate_patterns(patterns: Sequence[str]) -> None:
    """Raise `CommandRefused` unless there is a pattern and each one matches an event type."""
    for pattern in patterns or [""]:
        if not matching_types([pattern]):
            names = ", ".join(kind.name for kind in EVENT_TYPES)
            raise CommandRefused(f"{pattern!r} matches no event type; choose from {names}", field="event")


def _lines(units: Iterable[Units], view: OrderView) -> list[payload_schemas.Line]:
    lines = {line.number: line for line in view.order.placed.lines} if view.order.placed else {}
    return [
        payload_schemas.Line(
            unit.line, lines[unit.line].line_id or None, decode_id(lines[unit.line].sku), unit.quantity
        )
        for unit in units
    ]


def _carrier(name: str | None) -> str | None:
    """Omit the placeholder that is stored when an operator confirms a label purchase."""
    return name if name and name != MANUAL else None


def _accepted(envelope: Envelope[order.OrderPlaced], _view: OrderView) -> payload_schemas.AcceptedOrder:
    placed = envelope.event
    lines = [payload_schemas.Line(line.number, line.line_id or None, line.sku, line.quantity) for line in placed.lines]
    return payload_schemas.AcceptedOrder(placed.order_id, placed.total.amount, placed.total.currency, lines)


def _hold(envelope: Envelope[order.HoldPlaced | order.HoldReleased], view: OrderView) -> payload_schemas.OrderHold:
    return payload_schemas.OrderHold(decode_id(view.order_id), envelope.event.reason, sorted(view.order.holds))


def _cancelled(envelope: Envelope[order.LinesCancelled], view: OrderView) -> payload_schemas.Cancellation | None:
    if not (envelope.event.units and view.order.placed):
        return None
    ordered = sum(line.quantity for line in view.order.placed.lines)
    partial = sum(unit.quantity for unit in view.order.cancelled) < ordered
    lines = _lines(envelope.event.units, view)
    return payload_schemas.Cancellation(decode_id(view.order_id), envelope.event.reason, lines, partial)


def _closed(envelope: Envelope[order.OrderClosed], view: OrderView) -> payload_schemas.ClosedOrder:
    return payload_schemas.ClosedOrder(decode_id(view.order_id), envelope.event.outcome)


def _parcel(envelope: Envelope[Any], view: OrderView) -> payload_schemas.Parcel:
    number = envelope.parcel or 0
    parcel = view.fulfillments[number]
    if isinstance(envelope.event, fulfillment.SentAnyway):
        parcel = parcel.as_reported(envelope.event)
    carrier, tracking = (parcel.carrier, parcel.tracking) if parcel.is_numbered else (None, None)
    return payload_schemas.Parcel(
        order_id=decode_id(view.order_id),
        parcel=number,
        warehouse=(parcel.created.warehouse or None) if parcel.created else None,
        carrier=_carrier(carrier),
        tracking_number=tracking or None,
        lines=_lines(parcel.units, view),
    )


def _lost(envelope: Envelope[fulfillment.Undelivered], view: OrderView) -> payload_schemas.Parcel | None:
    return _parcel(envelope, view) if envelope.event.fate == "lost" else None


def _returned_to_sender(envelope: Envelope[fulfillment.Undelivered], view: OrderView) -> payload_schemas.Parcel | None:
    return _parcel(envelope, view) if envelope.event.fate == "returned" else None


def _payment(envelope: Envelope[Any], view: OrderView) -> payload_schemas.PaymentChange | None:
    event, money = envelope.event, envelope.event.amount
    if not money.amount:
        return None
    reference = getattr(event, "reference", None) or getattr(event, "payment", None)
    return payload_schemas.PaymentChange(
        decode_id(view.order_id), money.amount, money.currency, reference, envelope.parcel
    )


def _return(envelope: Envelope[Any], view: OrderView) -> payload_schemas.Return:
    item = view.returns.require(envelope.event.number)
    lines = _lines(item.opened.units, view)
    return payload_schemas.Return(
        decode_id(view.order_id), item.opened.number, item.reason, item.opened.warehouse, lines
    )


def _return_label(
    envelope: Envelope[returns.ReturnLabelPurchased], view: OrderView
) -> payload_schemas.ReturnLabel | None:
    label = envelope.event
    if view.returns.require(label.number).status is returns.ReturnStatus.CANCELLED:
        return None
    return payload_schemas.ReturnLabel(decode_id(view.order_id), label.number, _carrier(label.carrier), label.tracking)


def _return_received(envelope: Envelope[returns.ReturnReceived], view: OrderView) -> payload_schemas.ReturnReceipt:
    receipt = envelope.event
    return payload_schemas.ReturnReceipt(
        order_id=decode_id(view.order_id),
        number=receipt.number,
        warehouse=receipt.warehouse,
        restocked=_lines(receipt.restocked, view),
        written_off=_lines(receipt.written_off, view),
        complete=not view.returns.require(receipt.number).outstanding(),
    )


def _return_settled(envelope: Envelope[returns.ReturnSettled], view: OrderView) -> payload_schemas.ReturnSettlement:
    settled, entry = envelope.event, return_entry(view, envelope.event.number)
    return payload_schemas.ReturnSettlement(
        order_id=entry.order_id,
        number=entry.number,
        reason=entry.reason,
        parcel=entry.parcel,
        resolution=settled.resolution,
        lines=_lines(settled.units, view),
        refund=settled.refunded.amount if settled.refunded else 0,
        fee=settled.fee,
        currency=require_placed(view).total.currency,
        replacement_id=entry.replacement_id,
    )


def _stock(envelope: Envelope[StockEvent], stock: Stock) -> payload_schemas.StockLevel:
    levels = (stock.on_hand, stock.allocated, stock.backordered, max(0, stock.available()))
    return payload_schemas.StockLevel(envelope.warehouse or "", envelope.sku or "", *levels)


EVENT_TYPES = (
    EventType("order.accepted", "An order was validated and stored.", (order.OrderPlaced,), _accepted),
    EventType("order.held", "An order was put on hold.", (order.HoldPlaced,), _hold),
    EventType("order.released", "One hold of an order was released.", (order.HoldReleased,), _hold),
    EventType("order.cancelled", "Some or all units were cancelled.", (order.LinesCancelled,), _cancelled),
    EventType("order.closed", "An order is complete. Refunds can still follow.", (order.OrderClosed,), _closed),
    EventType("parcel.ready_for_pickup", "A store pickup can be collected.", (fulfillment.ReadyForPickup,), _parcel),
    EventType(
        "parcel.shipped",
        "A parcel left the warehouse or was collected, or digital goods were released.",
        (fulfillment.HandedOver, fulfillment.SentAnyway),
        _parcel,
    ),
    EventType(
        "parcel.delivered",
        "A parcel was delivered. An untracked parcel counts as delivered after a configured time.",
        (fulfillment.Delivered,),
        _parcel,
    ),
    EventType("parcel.lost", "A parcel was lost in transit.", (fulfillment.Undelivered,), _lost),
    EventType(
        "parcel.returned_to_sender",
        "The carrier could not deliver a parcel and sent it back.",
        (fulfillment.Undelivered,),
        _returned_to_sender,
    ),
    EventType(
        "payment.captured",
        "A worker captured money, or a person did so at the payment provider. "
        "A payment captured at checkout is reported as parcels ship.",
        (payment.Captured, payment.CapturedExternally),
        _payment,
    ),
    EventType(
        "payment.refunded",
        "The provider paid a refund. A refund that covers several captures sends one event for each.",
        (payment.Refunded, payment.RefundedExternally),
        _payment,
    ),
    EventType(
        "payment.refund_failed",
        "A refund failed after `payment.refunded` was sent for it.",
        (payment.RefundBounced, payment.ExternalRefundFailed),
        _payment,
    ),
    EventType("return.requested", "A return was created.", (returns.ReturnRequested,), _return),
    EventType("return.approved", "The customer may send the goods back.", (returns.ReturnApproved,), _return),
    EventType("return.rejected", "Staff rejected a requested return.", (returns.ReturnRejected,), _return),
    EventType("return.cancelled", "A return was cancelled before goods arrived.", (returns.ReturnCancelled,), _return),
    EventType("return.label_purchased", "A return label is ready.", (returns.ReturnLabelPurchased,), _return_label),
    EventType("return.received", "Some or all returned units arrived.", (returns.ReturnReceived,), _return_received),
    EventType(
        "return.settled",
        "A return was settled. For a claim, such as a reshipment, this is the first event.",
        (returns.ReturnSettled,),
        _return_settled,
    ),
    EventType(
        "stock.changed",
        "A SKU's stock changed in one warehouse. Rapid changes are combined into one event with the latest levels.",
        get_args(StockEvent),
        _stock,
    ),
)
