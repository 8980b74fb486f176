"""The stock levels of one SKU at one warehouse. `ledger.py` derives them from the events."""

from collections.abc import Mapping
from datetime import date, datetime

from msgspec import Struct, field

from orderwright.domain.bundles import Recipe


class Claim(Struct, frozen=True, kw_only=True, gc=False):
    """The terms on which an order waits for stock, unrelated to the claims of returns. See `StockBackordered`."""

    since: datetime | None = None
    reserved: int = 0
    only_at: tuple[str, ...] = ()
    bundle: Recipe = ()


PLAIN_CLAIM = Claim()
UNLIMITED = 10**15  # more units than all orders together can need


class Incoming(Struct, frozen=True, kw_only=True):
    """A delivery with outstanding units. See `StockExpected`."""

    quantity: int
    outstanding: int
    expected_on: date | None
    origin: str


class Stock(Struct, frozen=True, kw_only=True):
    """Current stock levels. `allocations` is keyed by fulfillment ID; `backorders` by order ID, oldest first.

    `claims` has the terms of the backorders. `incoming` is keyed by delivery ID. `counted_at` is the time of the latest
    count. `StockTrackingChanged` explains `is_tracked`.
    """

    on_hand: int = 0
    allocated: int = 0
    backordered: int = 0
    allocations: Mapping[str, int] = field(default_factory=dict)
    backorders: Mapping[str, int] = field(default_factory=dict)
    incoming: Mapping[str, Incoming] = field(default_factory=dict)
    counted_at: datetime | None = None
    claims: Mapping[str, Claim] = field(default_factory=dict)
    is_tracked: bool = True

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
