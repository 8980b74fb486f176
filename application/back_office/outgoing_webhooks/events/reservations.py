"""The outgoing webhook events about stock reservations. The package docstring states the rules for payloads."""

from datetime import datetime

from msgspec import Struct

from orderwright.application.back_office.outgoing_webhooks.events.base import EventType
from orderwright.application.pipeline.feed.envelope import Envelope
from orderwright.domain import reservation as events


class ReservationChange(Struct, frozen=True, kw_only=True):
    """`lines` are what the caller asked for, and `units` the reserved goods. Only `reservation.ordered` has an order."""

    reference: str
    lines: tuple[events.CartLine, ...]
    units: tuple[events.ReservedUnits, ...]
    until: datetime
    order_id: str | None


def _change(envelope: Envelope[events.ReservationEvent], _state: None) -> ReservationChange:
    event = envelope.event
    return ReservationChange(
        reference=event.reservation, lines=event.lines, units=event.units, until=event.until, order_id=envelope.order_id
    )


EVENT_TYPES = (
    EventType(
        "reservation.placed", "Stock was reserved, or a reservation changed.", (events.ReservationPlaced,), _change
    ),
    EventType("reservation.ordered", "An order took a reservation over.", (events.ReservationOrdered,), _change),
    EventType(
        "reservation.consumed", "Another system sold the reserved units.", (events.ReservationConsumed,), _change
    ),
    EventType(
        "reservation.released", "The caller or staff ended a reservation.", (events.ReservationReleased,), _change
    ),
    EventType("reservation.expired", "A reservation reached its end.", (events.ReservationExpired,), _change),
)
