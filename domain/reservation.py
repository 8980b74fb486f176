"""The events of a stock reservation, which keeps units for a cart or for another selling system until a time.

A reservation has its own stream. Each event repeats the lines and the units, so the last event is the whole state, and a
reference that is used for years costs no more than a new one. The stock streams record the same units in the same
commit. `process/stock/reservations.py` has the rules.
"""

from datetime import datetime

from msgspec import Struct

from orderwright.domain.event import Event


class CartLine(Struct, frozen=True, gc=False):
    """The units of one SKU that the caller asked for. It can be a bundle or a variation."""

    sku: str
    quantity: int


class ReservedUnits(Struct, frozen=True, gc=False):
    """The units of one SKU that a reservation has at one warehouse."""

    warehouse: str
    sku: str
    quantity: int


class _Reservation(Event, frozen=True, kw_only=True):
    reservation: str
    lines: tuple[CartLine, ...]
    units: tuple[ReservedUnits, ...]
    since: datetime
    until: datetime
    by: str
    at: datetime


class ReservationPlaced(_Reservation, frozen=True, kw_only=True):
    """A reservation was made, extended or changed. It has been open from `since`, and expires at `until`.

    `reservation` is the caller's reference, and `lines` are what the caller asked for. `units` are the reserved goods: a
    bundle's components, a variation's parent, and nothing that a supplier ships. The events that end a reservation
    repeat these fields.
    """


class ReservationReleased(_Reservation, frozen=True, kw_only=True):
    """The caller or staff ended a reservation, so its units are free."""


class ReservationExpired(_Reservation, frozen=True, kw_only=True):
    """A reservation reached its end, so its units are free."""


class ReservationConsumed(_Reservation, frozen=True, kw_only=True):
    """Another system sold a reservation's units, and they have left the stock."""


class ReservationOrdered(_Reservation, frozen=True, kw_only=True):
    """An order took a reservation over. The units stay reserved until that order is allocated or cancelled."""

    order_id: str


ReservationEvent = (
    ReservationPlaced | ReservationReleased | ReservationExpired | ReservationConsumed | ReservationOrdered
)
