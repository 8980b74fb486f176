"""The commands that change the stock of one SKU at one warehouse."""

from collections.abc import Sequence
from datetime import date, datetime

from msgspec import Struct
from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.stock.corrections import RETURNED_BEFORE_COUNT, SHIPPED_BEFORE_COUNT, Period
from orderwright.domain.stock.events import (
    AllocationReleased,
    BackorderWithdrawn,
    BookingEvent,
    StockAdjusted,
    StockAllocated,
    StockBackordered,
    StockCountRequested,
    StockEvent,
    StockExpected,
    StockReceived,
    StockReservationChanged,
    StockShipped,
    StockSold,
    StockTransferred,
)
from orderwright.domain.stock.state import PLAIN_CLAIM, Claim, Incoming, Stock
from orderwright.domain.text import Text, plural

MAX_RESERVATIONS = 50_000  # of one SKU at one warehouse; every process that loads the stock reads them all


class StockCommand(Struct, frozen=True, kw_only=True):
    """A request to change the stock of one SKU at one warehouse."""

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        """Return the new events; none if the command was already applied. Raises `CommandRefused`."""
        raise NotImplementedError


def decide(command: StockCommand, stock: Stock) -> Sequence[StockEvent]:
    return command.decide(stock)


class Receive(StockCommand, frozen=True, kw_only=True):
    """Add an inbound delivery to the stock on hand."""

    quantity: int
    delivery: str
    at: datetime

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        if self.quantity <= 0:
            raise CommandRefused("must be at least 1", field="quantity")
        incoming = stock.incoming.get(self.delivery)
        transferred = min(self.quantity, incoming.outstanding) if incoming and incoming.origin else 0
        return [StockReceived(quantity=self.quantity, delivery=self.delivery, at=self.at, transferred=transferred)]


class Allocate(StockCommand, frozen=True, kw_only=True):
    """Allocate units to a parcel. Any backorder of the order must be updated with a separate command.

    The caller checks that no older order needs the units. With `additional`, the parcel may already have an allocation.
    """

    fulfillment_id: str
    order_id: str
    quantity: int
    additional: bool = False

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        if self.fulfillment_id in stock.allocations and not self.additional:
            return []
        if self.quantity <= 0:
            raise CommandRefused("must be at least 1", field="quantity")
        if self.quantity > stock.unallocated():
            raise CommandRefused(
                "not enough in stock to allocate this quantity to the order",
                field="quantity",
                code="insufficient_stock",
            )
        return [StockAllocated(fulfillment_id=self.fulfillment_id, order_id=self.order_id, quantity=self.quantity)]


class SupplyUntracked(StockCommand, frozen=True, kw_only=True):
    """Add the units that an allocation of `quantity` would lack, if the SKU is not tracked."""

    quantity: int
    at: datetime

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        lacking = self.quantity - stock.unallocated()
        if stock.is_tracked or lacking <= 0:
            return []
        return [StockAdjusted(quantity=lacking, reason="not tracked", by="allocation", at=self.at)]


class Backorder(StockCommand, frozen=True, kw_only=True):
    """Set an order's backordered quantity. A quantity of 0 only keeps its queue position."""

    order_id: str
    quantity: int
    claim: Claim = PLAIN_CLAIM

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        if stock.backorders.get(self.order_id) == self.quantity and stock.claim_of(self.order_id) == self.claim:
            return []
        return [
            StockBackordered(
                order_id=self.order_id,
                quantity=self.quantity,
                since=self.claim.since,
                reserved=self.claim.reserved,
                only_at=self.claim.only_at,
                bundle=self.claim.bundle,
            )
        ]


class Leave(StockCommand, frozen=True, kw_only=True):
    """Remove an order from the backorder queue."""

    order_id: str

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        return [BackorderWithdrawn(order_id=self.order_id)] if self.order_id in stock.backorders else []


class Release(StockCommand, frozen=True, kw_only=True):
    """Release `quantity` units of a parcel's allocation, or all of it if None."""

    fulfillment_id: str
    quantity: int | None = None

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        allocated = stock.allocations.get(self.fulfillment_id, 0)
        released = allocated if self.quantity is None else min(allocated, self.quantity)
        return [AllocationReleased(fulfillment_id=self.fulfillment_id, quantity=released)] if released else []


class Reserve(StockCommand, frozen=True, kw_only=True):
    """Set the quantity of a reservation. The caller checks that no order needs the units."""

    reservation: str
    quantity: int
    at: datetime

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        before = stock.reserved_for(self.reservation)
        if self.quantity == before:
            return []
        if not before and len(stock.reservations) >= MAX_RESERVATIONS:
            raise CommandRefused(
                f"a SKU can have {MAX_RESERVATIONS:,} reservations at one warehouse; try again when some have ended",
                field="lines",
                code="too_many_reservations",
            )
        change = self.quantity - before
        return [
            StockReservationChanged(reservation=self.reservation, quantity=self.quantity, change=change, at=self.at)
        ]


class Sell(StockCommand, frozen=True, kw_only=True):
    """Deduct the units of a reservation. The caller checks that they are in stock."""

    reservation: str
    quantity: int
    by: str
    at: datetime

    def decide(self, _stock: Stock) -> Sequence[StockEvent]:
        return [StockSold(reservation=self.reservation, quantity=self.quantity, by=self.by, at=self.at)]


class AllowForCount(StockCommand, frozen=True, kw_only=True):
    """Offset a movement that a count has seen, or request another count if it may have. See `corrections.py`.

    The caller books the movement of `quantity` units itself, in the order that keeps the allocated units on hand.
    `delivery` is the ID of the movement's transfer, if any.
    """

    quantity: int
    period: Period
    at: datetime
    delivery: str = ""

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        corrections = stock.corrections
        if not (self.quantity and stock.is_tracked):
            return []
        if corrections.include(self.period):
            # A count that is entered later must find the offset and the movement on the same side of its time.
            if self.quantity > 0:
                return [
                    StockAdjusted(quantity=-self.quantity, reason=RETURNED_BEFORE_COUNT, by="warehouse", at=self.at)
                ]
            at = corrections.counted_at or self.at
            return [StockAdjusted(quantity=-self.quantity, reason=SHIPPED_BEFORE_COUNT, by="warehouse", at=at)]
        if corrections.may_include(self.quantity, self.period):
            return [StockCountRequested(delivery=self.delivery, at=self.at)]
        return []


class ConfirmShipped(StockCommand, frozen=True, kw_only=True):
    """Deduct a parcel's allocated units from the stock on hand. `left_at` is its departure time, if that is known."""

    fulfillment_id: str
    left_at: datetime | None = None

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        allocated = stock.allocations.get(self.fulfillment_id, 0)
        if allocated > stock.on_hand:
            raise CommandRefused(
                f"not enough stock to ship the parcel: only {stock.on_hand} on hand, {allocated} to ship",
                field="quantity",
                code="insufficient_stock",
            )
        if not allocated:
            return []
        return [StockShipped(fulfillment_id=self.fulfillment_id, quantity=allocated, at=self.left_at)]


class Adjust(StockCommand, frozen=True, kw_only=True):
    """Correct the stock on hand by `quantity`. It cannot fall below the allocated quantity."""

    quantity: int
    reason: str
    by: str
    at: datetime

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        if self.quantity == 0:
            return []
        if stock.on_hand + self.quantity < stock.allocated:
            raise CommandRefused(
                Text(
                    "the stock on hand cannot fall below the ", plural(stock.allocated), " already allocated to orders"
                ),
                field="quantity",
                code="insufficient_stock",
            )
        return [StockAdjusted(quantity=self.quantity, reason=self.reason, by=self.by, at=self.at)]


class Expect(StockCommand, frozen=True, kw_only=True):
    """Announce or change a delivery of `quantity` units in total, of which `received` have already arrived.

    A change without `expected_on` keeps the date.
    """

    delivery: str
    quantity: int
    received: int
    expected_on: date | None
    by: str
    at: datetime
    origin: str = ""

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        before = stock.incoming.get(self.delivery)
        if before and self.origin:
            raise CommandRefused(f"{self.delivery} is already expected; give the transfer a new ID", field="delivery")
        if before and before.origin and self.quantity != before.quantity:
            raise CommandRefused(
                Text(
                    f"delivery {self.delivery} is a transfer of ",
                    plural(before.quantity),
                    f" from {before.origin}, so only its date can change; receive what arrives and cancel the rest",
                ),
                field="quantity",
            )
        outstanding = max(0, self.quantity - self.received)
        after = Incoming(
            quantity=self.quantity, outstanding=outstanding, expected_on=self.expected_on, origin=self.origin
        )
        if before:
            after = replace(after, expected_on=self.expected_on or before.expected_on, origin=before.origin)
        has_fully_arrived = before is None and outstanding == 0
        if after == before or has_fully_arrived:
            return []
        if not (after.expected_on or after.origin):
            raise CommandRefused(f"delivery {self.delivery} is new, so it needs a date", field="date")
        return [
            StockExpected(
                delivery=self.delivery,
                by=self.by,
                at=self.at,
                quantity=after.quantity,
                outstanding=after.outstanding,
                expected_on=after.expected_on,
                origin=after.origin,
            )
        ]


class TransferOut(StockCommand, frozen=True, kw_only=True):
    """Send units that no order needs to another warehouse. A negative `quantity` takes units of a transfer back."""

    quantity: int
    delivery: str
    destination: str
    by: str
    at: datetime

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        free = max(0, stock.available())
        if self.quantity > free:
            raise CommandRefused(
                Text(
                    "cannot transfer ",
                    plural(self.quantity),
                    f": {stock.on_hand} are on hand, and {free} of them are not reserved or needed for orders",
                ),
                field="quantity",
                code="insufficient_stock",
            )
        return [
            StockTransferred(
                quantity=self.quantity, delivery=self.delivery, destination=self.destination, by=self.by, at=self.at
            )
        ]


class Record(StockCommand, frozen=True, kw_only=True):
    """Record an event whose rule needs the history or other warehouses. The caller has applied that rule."""

    event: BookingEvent

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        return [self.event]
