"""The events of one SKU at one warehouse."""

from datetime import date, datetime
from typing import ClassVar

from orderwright.domain.bundles import Recipe
from orderwright.domain.event import Event


class StockReceived(Event, frozen=True, kw_only=True):
    """Goods arrived at the warehouse. `delivery` is the reference of the inbound delivery.

    The units reduce what is still expected under that reference. `transferred` of them were in transit from another
    warehouse.
    """

    SCHEMA: ClassVar[int] = 2

    quantity: int
    delivery: str
    at: datetime
    transferred: int = 0


class StockAllocated(Event, frozen=True, kw_only=True):
    """Units on hand were allocated to a parcel."""

    fulfillment_id: str
    order_id: str
    quantity: int


class StockBackordered(Event, frozen=True, kw_only=True):
    """An order joined the queue of orders that wait for this SKU, or changed the quantity that it waits for.

    `quantity` is the total number of units that the order now waits for. Changing it does not move the order in the
    queue. An order with a quantity of 0 stays in the queue but does not block later orders.

    `since` is the order's place among the orders that wait at any warehouse. The order does not count `reserved`
    of the units as missing, such as those of a `ship-complete` order that are in stock. `only_at` lists the warehouses
    that may ship the order, if not all may. `bundle` has all parts of a bundle for which it needs some of the units.
    """

    SCHEMA: ClassVar[int] = 2

    order_id: str
    quantity: int
    since: datetime | None = None
    reserved: int = 0
    only_at: tuple[str, ...] = ()
    bundle: Recipe = ()


class BackorderWithdrawn(Event, frozen=True, kw_only=True):
    """An order left the backorder queue."""

    order_id: str


class AllocationReleased(Event, frozen=True, kw_only=True):
    """Units allocated to a parcel became available again."""

    fulfillment_id: str
    quantity: int


class StockShipped(Event, frozen=True, kw_only=True, omit_defaults=True):
    """Allocated units were shipped, reducing the quantity on hand. `at` is when they left, if the warehouse said so."""

    SCHEMA: ClassVar[int] = 2

    fulfillment_id: str
    quantity: int
    at: datetime | None = None


class StockReservationChanged(Event, frozen=True, kw_only=True):
    """A reservation now has `quantity` units of this stock. `change` is the difference from what it had before."""

    reservation: str
    quantity: int
    change: int
    at: datetime


class StockSold(Event, frozen=True, kw_only=True):
    """Another system sold the units of a reservation, reducing the quantity on hand."""

    reservation: str
    quantity: int
    by: str
    at: datetime


class StockAdjusted(Event, frozen=True, kw_only=True):
    """The quantity on hand was corrected by `quantity`, which is negative for a loss.

    The event feed replaces a `reason` that a person typed with `[redacted]`.
    """

    quantity: int
    reason: str
    by: str
    at: datetime


class StockCounted(Event, frozen=True, kw_only=True):
    """Staff counted `quantity` units at `counted_at`. The event itself does not change the quantity on hand.

    `packed` further units were in packed parcels that the count left out. `packed_included` is None if the operator did
    not say. A `difference` other than 0 was booked by the `StockAdjusted` just before this event.
    """

    quantity: int
    packed_included: bool | None
    packed: int
    difference: int
    counted_at: datetime
    by: str
    at: datetime


class StockCountRequested(Event, frozen=True, kw_only=True):
    """The quantity on hand may be wrong, because a movement may have been booked twice, or after a service's short pick.

    If `delivery` is not empty, the movement belongs to that transfer, and the quantity can only be too high.
    The needs-attention list has a stock check until staff record a count that they took at or after `at`.
    """

    delivery: str
    at: datetime


class StockTrackingChanged(Event, frozen=True, kw_only=True):
    """Orderwright started or stopped counting the SKU at this warehouse, as a connected shop did.

    While it is not tracked, every order gets its units: a `StockAdjusted` adds those that an allocation lacks. A
    `StockCounted` also starts the tracking.
    """

    is_tracked: bool
    by: str
    at: datetime


class StockExpected(Event, frozen=True, kw_only=True):
    """An inbound delivery of `quantity` units was announced or changed. `outstanding` of them have not arrived yet.

    `origin` is the warehouse that sent a transfer, and empty for a supplier. Only a transfer can lack `expected_on`.
    """

    delivery: str
    quantity: int
    outstanding: int
    expected_on: date | None
    origin: str
    by: str
    at: datetime


class IncomingStockCancelled(Event, frozen=True, kw_only=True):
    """The remaining `quantity` units of an inbound delivery will not arrive."""

    delivery: str
    quantity: int
    lost: bool
    by: str
    at: datetime


class StockTransferred(Event, frozen=True, kw_only=True):
    """Units were sent to the warehouse `destination`, reducing the quantity on hand.

    A negative `quantity` reverses the part of a transfer that never arrived at `destination`. If it arrived somewhere
    else, a second event names that warehouse, which can be the sender itself.
    """

    quantity: int
    delivery: str
    destination: str
    by: str
    at: datetime


BookingEvent = (
    StockReceived
    | StockAdjusted
    | StockCounted
    | StockCountRequested
    | StockTrackingChanged
    | StockExpected
    | IncomingStockCancelled
    | StockTransferred
)
"""The events that record what staff or suppliers did, as opposed to order processing."""
StockEvent = (
    BookingEvent
    | StockAllocated
    | StockBackordered
    | BackorderWithdrawn
    | AllocationReleased
    | StockShipped
    | StockReservationChanged
    | StockSold
)


def movements(event: StockEvent) -> dict[str, int]:
    """Return how an event changes the quantity on hand, by kind: received, shipped, sold, adjusted or transferred."""
    match event:
        case StockReceived(quantity=quantity, transferred=transferred):
            return {"received": quantity - transferred, "transferred": transferred}
        case StockShipped(quantity=quantity):
            return {"shipped": -quantity}
        case StockSold(quantity=quantity):
            return {"sold": -quantity}
        case StockAdjusted(quantity=quantity):
            return {"adjusted": quantity}
        case StockTransferred(quantity=quantity):
            return {"transferred": -quantity}
        case _:
            return {}
