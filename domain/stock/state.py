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

    def unallocated(self) -> int:
        """Return the quantity on hand that belongs to no parcel."""
        return self.on_hand - self.allocated

    def allocatable(self) -> int:
        """Return the quantity that parcels can still get."""
        return self.on_hand - self.allocated if self.is_tracked else UNLIMITED

    def available(self) -> int:
        """Return the quantity available to a new order. Negative if backorders exceed the unallocated stock."""
        return self.on_hand - self.allocated - self.backordered

    def claim_of(self, order_id: str) -> Claim:
        """Return the terms of an order's backorder. Earlier releases recorded none."""
        return self.claims.get(order_id, PLAIN_CLAIM)
