"""The stock aggregate: on-hand, allocated and backordered quantities of one SKU at one warehouse.

Units that are allocated to an order still count as on hand until their parcel ships. A new order can use only the units
that are neither allocated nor needed for a backorder; `backorder_queue.py` has the rule.

Incoming units are not on hand and are never allocated. A transfer removes units at its origin and makes them incoming
at its destination, where they are in transit until they are received.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from datetime import date, datetime
from fractions import Fraction
from itertools import islice
from typing import ClassVar, NamedTuple, assert_never

from msgspec import Struct, convert, field
from msgspec.structs import asdict, replace

from orderwright.domain.bundles import Recipe
from orderwright.domain.errors import CommandRefused
from orderwright.domain.event import Event

# --- events ---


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


class StockShipped(Event, frozen=True, kw_only=True):
    """Allocated units were shipped, reducing the quantity on hand."""

    fulfillment_id: str
    quantity: int


class StockAdjusted(Event, frozen=True, kw_only=True):
    """The quantity on hand was corrected by `quantity`, which is negative for a loss."""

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
    """The quantity on hand may be too high, because units of the transfer `delivery` may have been booked twice.

    The needs-attention list has a stock check until staff record a count that they took at or after `at`.
    """

    delivery: str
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
    | StockExpected
    | IncomingStockCancelled
    | StockTransferred
)
"""The events that record what staff or suppliers did, as opposed to order processing."""
StockEvent = BookingEvent | StockAllocated | StockBackordered | BackorderWithdrawn | AllocationReleased | StockShipped


def movements(event: StockEvent) -> dict[str, int]:
    """Return how an event changes the quantity on hand, by kind: received, shipped, adjusted or transferred."""
    match event:
        case StockReceived(quantity=quantity, transferred=transferred):
            return {"received": quantity - transferred, "transferred": transferred}
        case StockShipped(quantity=quantity):
            return {"shipped": -quantity}
        case StockAdjusted(quantity=quantity):
            return {"adjusted": quantity}
        case StockTransferred(quantity=quantity):
            return {"transferred": -quantity}
        case _:
            return {}


# --- state ---


class Claim(Struct, frozen=True, kw_only=True, gc=False):
    """The terms on which an order waits for stock, unrelated to the claims of returns. See `StockBackordered`."""

    since: datetime | None = None
    reserved: int = 0
    only_at: tuple[str, ...] = ()
    bundle: Recipe = ()


_PLAIN_CLAIM = Claim()


class Incoming(Struct, frozen=True, kw_only=True):
    """A delivery with outstanding units. See `StockExpected`."""

    quantity: int
    outstanding: int
    expected_on: date | None
    origin: str


class Stock(Struct, frozen=True, kw_only=True):
    """Current stock levels. `allocations` is keyed by fulfillment ID; `backorders` by order ID, oldest first.

    `claims` has the terms of the backorders. `incoming` is keyed by delivery ID. `counted_at` is the time of the latest
    count.
    """

    on_hand: int = 0
    allocated: int = 0
    backordered: int = 0
    allocations: Mapping[str, int] = field(default_factory=dict)
    backorders: Mapping[str, int] = field(default_factory=dict)
    incoming: Mapping[str, Incoming] = field(default_factory=dict)
    counted_at: datetime | None = None
    claims: Mapping[str, Claim] = field(default_factory=dict)

    def unallocated(self) -> int:
        """Return the quantity on hand that belongs to no parcel."""
        return self.on_hand - self.allocated

    def available(self) -> int:
        """Return the quantity available to a new order. Negative if backorders exceed the unallocated stock."""
        return self.on_hand - self.allocated - self.backordered

    def claim_of(self, order_id: str) -> Claim:
        """Return the terms of an order's backorder. Earlier releases recorded none."""
        return self.claims.get(order_id, _PLAIN_CLAIM)


def fold(events: Iterable[StockEvent], state: Stock | None = None) -> Stock:
    """Apply `events` to `state` (by default empty stock) and return the result."""
    ledger = Ledger(state or Stock())
    for event in events:
        ledger.apply(event)
    return ledger.stock()


def evolve(stock: Stock, event: StockEvent) -> Stock:
    return fold([event], stock)


# --- commands ---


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
            raise CommandRefused("not enough in stock to allocate this quantity to the order", field="quantity")
        return [StockAllocated(fulfillment_id=self.fulfillment_id, order_id=self.order_id, quantity=self.quantity)]


class Backorder(StockCommand, frozen=True, kw_only=True):
    """Set an order's backordered quantity. A quantity of 0 only keeps its queue position."""

    order_id: str
    quantity: int
    claim: Claim = _PLAIN_CLAIM

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        if stock.backorders.get(self.order_id) == self.quantity and stock.claim_of(self.order_id) == self.claim:
            return []
        return [StockBackordered(order_id=self.order_id, quantity=self.quantity, **asdict(self.claim))]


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


class ConfirmShipped(StockCommand, frozen=True, kw_only=True):
    """Deduct a parcel's allocated units from the stock on hand."""

    fulfillment_id: str

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        allocated = stock.allocations.get(self.fulfillment_id, 0)
        if allocated > stock.on_hand:
            raise CommandRefused(
                f"not enough stock to ship the parcel: only {stock.on_hand} on hand, {allocated} to ship",
                field="quantity",
            )
        return [StockShipped(fulfillment_id=self.fulfillment_id, quantity=allocated)] if allocated else []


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
                f"the stock on hand cannot fall below the {stock.allocated} unit(s) already allocated to orders",
                field="quantity",
            )
        return [StockAdjusted(**asdict(self))]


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
                f"delivery {self.delivery} is a transfer of {before.quantity} unit(s) from {before.origin}, so only its "
                "date can change; receive what arrives and cancel the rest",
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
        return [StockExpected(delivery=self.delivery, by=self.by, at=self.at, **asdict(after))]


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
                f"cannot transfer {self.quantity} unit(s): {stock.on_hand} are on hand, and {free} of them are not "
                "needed for orders",
                field="quantity",
            )
        return [StockTransferred(**asdict(self))]


class Record(StockCommand, frozen=True, kw_only=True):
    """Record an event whose rule needs the history or other warehouses. The caller has applied that rule."""

    event: BookingEvent

    def decide(self, stock: Stock) -> Sequence[StockEvent]:
        return [self.event]


# --- the ledger ---


class Effect(NamedTuple):
    """What some events did to the totals. `BackorderQueue` decides from it whether a waiting order may have gained."""

    freed: int  # the change in unallocated units, plus the units that backorders gave up
    had_stock: bool  # some units were unallocated before the events
    was_short: bool  # the backorders exceeded the unallocated units before the events
    moved: bool  # a waiting order changed its place or its warehouses


class _UndoRecord(NamedTuple):
    """An uncommitted event, with the totals and the allocation or backorder that it changes, as they were before it."""

    event: StockEvent
    on_hand: int
    allocated: int
    backordered: int
    incoming: Mapping[str, Incoming]
    counted_at: datetime | None
    entry: int | None = None  # the quantity of that allocation or backorder, or None if there was none
    position: Fraction | int = 0  # the backorder's sort key, with which it returns to its position in the queue
    claim: Claim = _PLAIN_CLAIM


class Ledger:
    """Mutable, versioned stock state. Applying an event takes constant time regardless of the number of open orders.

    Unlike the immutable `Stock`, it is not copied for every command. Events applied with `propose` can be undone with
    `take_back` until `settle` is called. `demand` has the backordered units by `Claim.only_at` and `Claim.bundle`.
    """

    def __init__(self, stock: Stock | None = None, version: int = 0) -> None:
        start = stock or Stock()
        self.version = version
        self._on_hand = start.on_hand
        self._allocated = start.allocated
        self._backordered = start.backordered
        self._allocations = dict(start.allocations)
        self._backorders = dict(start.backorders)
        self._incoming = start.incoming  # replaced on every change, so that undo records can share it
        self._counted_at = start.counted_at
        self._claims = dict(start.claims)
        self.demand = Counter[tuple[tuple[str, ...], Recipe]]()
        for order_id in start.backorders:
            self._count_demand(order_id, 1)
        self._positions: dict[str, Fraction | int] = {name: position for position, name in enumerate(start.backorders)}
        self._next_position = len(self._positions)
        self._proposed: list[_UndoRecord] = []

    def __len__(self) -> int:
        """Return the number of allocations and backorders."""
        return len(self._allocations) + len(self._backorders)

    def stock(self) -> Stock:
        """Return the current stock without copying. The result is valid only until the next change."""
        return Stock(
            on_hand=self._on_hand,
            allocated=self._allocated,
            backordered=self._backordered,
            allocations=self._allocations,
            backorders=self._backorders,
            incoming=self._incoming,
            counted_at=self._counted_at,
            claims=self._claims,
        )

    def last_since(self) -> datetime | None:
        """Return the place of the last order in the queue."""
        return self._claim_of(next(reversed(self._backorders), "")).since

    def apply(self, event: StockEvent) -> None:
        """Apply a committed event."""
        match event:
            case StockAllocated(fulfillment_id=fulfillment_id, quantity=quantity):
                self._allocations[fulfillment_id] = self._allocations.get(fulfillment_id, 0) + quantity
                self._allocated += quantity
            case StockBackordered(order_id=order_id, quantity=quantity):
                self._backordered += quantity - self._backorders.get(order_id, 0)
                self._set_backorder(order_id, quantity, convert(event, Claim, from_attributes=True))
                if order_id not in self._positions:
                    self._assign_position(order_id, event.since)
            case BackorderWithdrawn(order_id=order_id):
                self._backordered -= self._backorders.get(order_id, 0)
                self._remove_backorder(order_id)
            case AllocationReleased(fulfillment_id=fulfillment_id, quantity=quantity):
                self._reduce_allocation(fulfillment_id, quantity)
            case StockShipped(fulfillment_id=fulfillment_id, quantity=quantity):
                self._reduce_allocation(fulfillment_id, quantity)
                self._on_hand -= quantity
            case _:
                self._apply_booking(event)
        self.version += 1

    def propose(self, event: StockEvent) -> None:
        """Apply an uncommitted event so that it can be undone."""
        totals = (self._on_hand, self._allocated, self._backordered, self._incoming, self._counted_at)
        match event:
            case StockBackordered(order_id=order_id) | BackorderWithdrawn(order_id=order_id):
                position = self._positions.get(order_id, 0)
                record = _UndoRecord(event, *totals, self._backorders.get(order_id), position, self._claim_of(order_id))
            case StockAllocated() | AllocationReleased() | StockShipped():
                record = _UndoRecord(event, *totals, self._allocations.get(event.fulfillment_id))
            case _:
                record = _UndoRecord(event, *totals)
        self._proposed.append(record)
        self.apply(event)

    def take_back(self) -> None:
        """Undo the most recently proposed event."""
        change = self._proposed.pop()
        self.version -= 1
        self._on_hand = change.on_hand
        self._allocated = change.allocated
        self._backordered = change.backordered
        self._incoming = change.incoming
        self._counted_at = change.counted_at
        match change.event:
            case StockBackordered(order_id=order_id) | BackorderWithdrawn(order_id=order_id):
                self._restore_backorder(order_id, change)
            case StockAllocated() | AllocationReleased() | StockShipped():
                if change.entry is None:
                    self._allocations.pop(change.event.fulfillment_id, None)
                else:
                    self._allocations[change.event.fulfillment_id] = change.entry
            case _:
                pass

    def settle(self) -> int:
        """Mark all proposed events as committed and return their number."""
        count = len(self._proposed)
        self._proposed.clear()
        return count

    def rewind(self, count: int) -> list[StockEvent]:
        """Undo the latest `count` proposed events and return them, oldest first."""
        events = [change.event for change in self._latest(count)]
        for _ in events:
            self.take_back()
        return events

    def effect(self, count: int) -> Effect:
        """Return the effect of the latest `count` proposed events."""
        changes = self._latest(count)
        stock = self.stock()
        before = changes[0] if changes else stock
        unallocated = before.on_hand - before.allocated
        moved = any(
            (change.claim.since, change.claim.only_at) != (change.event.since, change.event.only_at)
            for change in changes
            if change.entry and isinstance(change.event, StockBackordered)
        )
        return Effect(
            freed=stock.unallocated() - unallocated + max(0, before.backordered - stock.backordered),
            had_stock=unallocated > 0,
            was_short=unallocated < before.backordered,
            moved=moved,
        )

    def _latest(self, count: int) -> list[_UndoRecord]:
        return self._proposed[len(self._proposed) - count :]

    def _apply_booking(self, event: BookingEvent) -> None:
        self._on_hand += sum(movements(event).values())
        match event:
            case StockReceived(delivery=delivery):
                if before := self._incoming.get(delivery):
                    self._set_incoming(delivery, replace(before, outstanding=before.outstanding - event.quantity))
            case StockExpected(delivery=delivery):
                self._set_incoming(delivery, convert(event, Incoming, from_attributes=True))
            case IncomingStockCancelled(delivery=delivery):
                self._set_incoming(delivery, None)
            case StockCounted():
                self._counted_at = event.counted_at
            case StockAdjusted() | StockCountRequested() | StockTransferred():
                pass
            case _:
                assert_never(event)

    def _set_incoming(self, delivery: str, incoming: Incoming | None) -> None:
        deliveries = {name: item for name, item in self._incoming.items() if name != delivery}
        if incoming and incoming.outstanding > 0:
            deliveries[delivery] = incoming
        self._incoming = deliveries

    def _reduce_allocation(self, fulfillment_id: str, quantity: int) -> None:
        self._allocated -= quantity
        remaining = self._allocations.get(fulfillment_id, 0) - quantity
        if remaining > 0:
            self._allocations[fulfillment_id] = remaining
        else:
            self._allocations.pop(fulfillment_id, None)

    def _claim_of(self, order_id: str) -> Claim:
        return self._claims.get(order_id, _PLAIN_CLAIM)

    def _count_demand(self, order_id: str, sign: int) -> None:
        """Add the order's backorder to `demand` (`sign` 1), or remove it (-1)."""
        claim = self._claim_of(order_id)
        self.demand[claim.only_at, claim.bundle] += sign * self._backorders.get(order_id, 0)

    def _set_backorder(self, order_id: str, quantity: int, claim: Claim) -> None:
        self._count_demand(order_id, -1)
        self._backorders[order_id] = quantity
        if claim == _PLAIN_CLAIM:  # as in the snapshots of earlier releases
            self._claims.pop(order_id, None)
        else:
            self._claims[order_id] = claim
        self._count_demand(order_id, 1)

    def _remove_backorder(self, order_id: str) -> None:
        self._count_demand(order_id, -1)
        self._backorders.pop(order_id, None)
        self._claims.pop(order_id, None)
        self._positions.pop(order_id, None)

    def _assign_position(self, order_id: str, since: datetime | None) -> None:
        """Give the order that was just appended its position. It goes before the orders that have a later `since`.

        Its position is then a fraction between those of its neighbors, so that no other position changes.
        """
        position_behind: Fraction | int | None = None
        position_ahead: Fraction | int = -1
        for other in islice(reversed(self._backorders), 1, None):
            other_since = self._claim_of(other).since
            is_other_newer = since and other_since and since < other_since
            if not is_other_newer:
                position_ahead = self._positions[other]
                break
            position_behind = self._positions[other]
        if position_behind is None:
            self._positions[order_id] = self._next_position
            self._next_position += 1
        else:
            self._positions[order_id] = Fraction(position_ahead + position_behind, 2)
            self._sort_queue()

    def _restore_backorder(self, order_id: str, change: _UndoRecord) -> None:
        if change.entry is None:
            self._remove_backorder(order_id)
            return
        was_removed = order_id not in self._backorders
        self._set_backorder(order_id, change.entry, change.claim)
        self._positions[order_id] = change.position
        if was_removed:
            self._sort_queue()

    def _sort_queue(self) -> None:
        in_sequence = sorted(self._backorders, key=self._positions.__getitem__)
        self._backorders = {order_id: self._backorders[order_id] for order_id in in_sequence}
