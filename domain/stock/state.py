"""The stock levels of one SKU at one warehouse. `ledger.py` derives them from the events."""

from collections.abc import Mapping
from datetime import date, datetime

from msgspec import Struct, field

from orderwright.domain.bundles import Recipe
from orderwright.domain.stock.corrections import Corrections


class Claim(Struct, frozen=True, kw_only=True, gc=False):
    """The terms on which an order waits for stock, unrelated to the claims of returns. See `StockBackordered`."""

    since: datetime | None = None
    """The order's place among the orders that wait at any warehouse."""
    reserved: int = 0
    """How many of the backordered units the order does not count as missing."""
    only_at: tuple[str, ...] = ()
    """The warehouses that may ship the order. It is empty if all may."""
    bundle: Recipe = ()
    """All parts of a bundle for which the order needs some of the units."""


PLAIN_CLAIM = Claim()
UNLIMITED = 10**15  # more units than all orders together can need


class Incoming(Struct, frozen=True, kw_only=True):
    """A delivery with outstanding units. See `StockExpected`."""

    quantity: int
    outstanding: int
    expected_on: date | None
    origin: str
    """The warehouse that sent a transfer. It is empty for a supplier's delivery."""


class Reserved(Struct, frozen=True, gc=False, array_like=True):
    """The units of one reservation, and when it last got more."""

    quantity: int
    since: datetime


class Stock(Struct, frozen=True, kw_only=True):
    """The current stock levels of one SKU at one warehouse."""

    on_hand: int = 0
    allocated: int = 0
    backordered: int = 0
    allocations: Mapping[str, int] = field(default_factory=dict)
    """The allocated quantities, by fulfillment ID."""
    backorders: Mapping[str, int] = field(default_factory=dict)
    """The quantities that orders wait for, by order ID, oldest first."""
    incoming: Mapping[str, Incoming] = field(default_factory=dict)
    """The deliveries with outstanding units, by delivery ID."""
    corrections: Corrections = Corrections()
    claims: Mapping[str, Claim] = field(default_factory=dict)
    """The terms of the backorders, by order ID."""
    is_tracked: bool = True
    """Whether Orderwright counts this stock. If not, every order gets its units; see `StockTrackingChanged`."""
    reserved: int = 0
    reservations: Mapping[str, Reserved] = field(default_factory=dict)
    """The reserved units, by the reservation's reference."""

    def unallocated(self) -> int:
        """Return the quantity on hand that belongs to no parcel."""
        return self.on_hand - self.allocated

    def allocatable(self) -> int:
        """Return the quantity that parcels can still get. It excludes the reserved units."""
        return max(0, self.on_hand - self.allocated - self.reserved) if self.is_tracked else UNLIMITED

    def available(self) -> int:
        """Return the quantity available to a new order. Negative if more units are needed than are on hand."""
        return self.on_hand - self.allocated - self.reserved - self.backordered

    def reserved_for(self, reservation: str) -> int:
        own = self.reservations.get(reservation)
        return own.quantity if own else 0

    def units_of(self, reservation: str) -> int:
        """Return how many of a reservation's units are in stock. A loss takes those of the newest reservations."""
        own = self.reservations.get(reservation)
        if own is None or not self.is_tracked or self.reserved <= self.unallocated():
            return self.reserved_for(reservation)
        place = (own.since, reservation)
        older = sum(other.quantity for name, other in self.reservations.items() if (other.since, name) < place)
        return max(0, min(own.quantity, self.unallocated() - older))

    def claim_of(self, order_id: str) -> Claim:
        """Return the terms of an order's backorder. Earlier releases recorded none."""
        return self.claims.get(order_id, PLAIN_CLAIM)
