"""The outgoing webhook events about parcels. The package docstring states the rules for payloads."""

from typing import Any

from orderwright.application.back_office.outgoing_webhooks.events.base import (
    EventType,
    Line,
    OrderPayload,
    payload_lines,
)
from orderwright.application.pipeline.feed.envelope import Envelope
from orderwright.domain import fulfillment
from orderwright.domain.id_encoding import decode_id
from orderwright.domain.process import OrderView
from orderwright.domain.process.core.manual_responses import MANUAL


class Parcel(OrderPayload, frozen=True, kw_only=True):
    """`parcel` counts from 1. Digital goods have no warehouse. A parcel without tracking has no carrier or number."""

    parcel: int
    warehouse: str | None
    carrier: str | None
    tracking_number: str | None
    lines: list[Line]


def carrier_name(name: str | None) -> str | None:
    """Omit the placeholder that is stored when an operator confirms a label purchase."""
    return name if name and name != MANUAL else None


def _parcel(envelope: Envelope[Any], view: OrderView) -> Parcel:
    number = envelope.parcel or 0
    parcel = view.fulfillments[number].as_shipped()
    unplanned = envelope.event.units if isinstance(envelope.event, fulfillment.SentAnyway) else ()
    carrier, tracking = (parcel.carrier, parcel.tracking) if parcel.is_numbered else (None, None)
    return Parcel(
        order_id=decode_id(view.order_id),
        parcel=number,
        warehouse=(parcel.created.warehouse or None) if parcel.created else None,
        carrier=carrier_name(carrier),
        tracking_number=tracking or None,
        lines=payload_lines(unplanned or parcel.units, view),
    )


def _lost(envelope: Envelope[fulfillment.Undelivered], view: OrderView) -> Parcel | None:
    return _parcel(envelope, view) if envelope.event.fate == "lost" else None


def _returned_to_sender(envelope: Envelope[fulfillment.Undelivered], view: OrderView) -> Parcel | None:
    return _parcel(envelope, view) if envelope.event.fate == "returned" else None


EVENT_TYPES = (
    EventType("parcel.ready_for_pickup", "A store pickup can be collected.", (fulfillment.ReadyForPickup,), _parcel),
    EventType(
        "parcel.shipped",
        "A parcel was shipped or collected, or digital goods were released. Units that shipped although "
        "they had been removed from the parcel get an event of their own.",
        (fulfillment.HandedOver, fulfillment.SentAnyway),
        _parcel,
    ),
    EventType(
        "parcel.tracking_corrected",
        "Staff or a warehouse service corrected the tracking number or the carrier of a shipped parcel.",
        (fulfillment.TrackingCorrected,),
        _parcel,
    ),
    EventType(
        "parcel.delivered",
        "A parcel was delivered. An untracked one without cash to collect counts as delivered after a configured time.",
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
)
