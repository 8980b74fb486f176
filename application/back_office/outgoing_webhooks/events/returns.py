"""The outgoing webhook events about returns and claims. The package docstring states the rules for payloads."""

from typing import Any

from orderwright.application.back_office.outgoing_webhooks.events.base import (
    EventType,
    Line,
    OrderPayload,
    payload_lines,
)
from orderwright.application.back_office.outgoing_webhooks.events.shipping import carrier_name
from orderwright.application.back_office.returns.queries import return_entry
from orderwright.application.pipeline.feed.envelope import Envelope
from orderwright.domain import returns
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView


class Return(OrderPayload, frozen=True, kw_only=True):
    """`number` counts from 1 within the order. `reason` is a `ReturnReason` value."""

    number: int
    reason: str
    warehouse: str
    lines: list[Line]


class ReturnLabel(OrderPayload, frozen=True, kw_only=True):
    """`number` identifies the return. Download the label file through the API."""

    number: int
    carrier: str | None
    tracking_number: str


class ReturnReceipt(OrderPayload, frozen=True, kw_only=True):
    """The units of this receipt only. `complete` is true if no more units of the return are expected."""

    number: int
    warehouse: str
    restocked: list[Line]
    written_off: list[Line]
    complete: bool


class ReturnSettlement(OrderPayload, frozen=True, kw_only=True):
    """`resolution` is `refund`, `replace` or `none`, and applies to `lines`.

    `refund` is the approved amount after `fee`, in minor units; `payment.refunded` reports its payment. For a claim,
    `reason` is `lost`, `damaged` or `returned` with a `parcel`, or `replacement_cancelled`.
    """

    number: int
    reason: str
    parcel: int | None
    resolution: str
    lines: list[Line]
    refund: int
    fee: int
    currency: str
    replacement_id: str | None


def _return(envelope: Envelope[Any], view: OrderView) -> Return:
    item = view.returns.require(envelope.event.number)
    lines = payload_lines(item.opened.units, view)
    return Return(
        order_id=decode_id(view.order_id),
        number=item.opened.number,
        reason=item.reason,
        warehouse=item.opened.warehouse,
        lines=lines,
    )


def _return_label(envelope: Envelope[returns.ReturnLabelPurchased], view: OrderView) -> ReturnLabel | None:
    label = envelope.event
    if view.returns.require(label.number).status is returns.ReturnStatus.CANCELLED:
        return None
    return ReturnLabel(
        order_id=decode_id(view.order_id),
        number=label.number,
        carrier=carrier_name(label.carrier),
        tracking_number=label.tracking,
    )


def _return_received(envelope: Envelope[returns.ReturnReceived], view: OrderView) -> ReturnReceipt:
    receipt = envelope.event
    return ReturnReceipt(
        order_id=decode_id(view.order_id),
        number=receipt.number,
        warehouse=receipt.warehouse,
        restocked=payload_lines(receipt.restocked, view),
        written_off=payload_lines(receipt.written_off, view),
        complete=not view.returns.require(receipt.number).outstanding(),
    )


def _return_settled(envelope: Envelope[returns.ReturnSettled], view: OrderView) -> ReturnSettlement:
    settled, entry = envelope.event, return_entry(view, envelope.event.number)
    return ReturnSettlement(
        order_id=entry.order_id,
        number=entry.number,
        reason=entry.reason,
        parcel=entry.parcel,
        resolution=settled.resolution,
        lines=payload_lines(settled.units, view),
        refund=settled.refunded.amount if settled.refunded else 0,
        fee=settled.fee,
        currency=view.placed.total.currency,
        replacement_id=entry.replacement_id,
    )


EVENT_TYPES = (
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
)
