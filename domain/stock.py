"""The stock aggregate: on-hand, allocated and backordered quantities of one SKU at one warehouse.

Units that are allocated to an order still count as on hand until their parcel ships. Backorders are served first-in,
first-out. A new order can use only the units that are neither allocated nor needed for a backorder.

Incoming units are not on hand and are never allocated. A transfer removes units at its origin and makes them incoming
at its destination, where they are in transit until they are received.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import date, datetime
from typing import ClassVar, NamedTuple, assert_never

from msgspec import Struct, convert, field
from msgspec.structs import asdict, replace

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
    """

    order_id: str
    quantity: int


class BackorderWithdrawn(Event, frozen=True, kw_only=True):
    """An order left the backorder queue."""

    order_id: str


class AllocationReleased(Event, frozen=True, kw_only=True):
    """Units allocated to a parcel became available again."""

    fulfillment_id: str
    quantity: int


class StockShipped(Event, frozen=True, kw_only=True):
    """Allocated units left the warehouse, reducing the quantity on hand."""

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
    """Units left for the warehouse `destination`, reducing the quantity on hand.

    A negative `quantity` reverses the part of a transfer that never arrived at `destination`. If it arrived somewhere
    else, a second event names that warehouse, which can be the sender itself.
    """

    quantity: int
    delivery: str
    destination: str
    by: str
    at: datetime


BookingEvent = StockReceived | StockAdjusted | StockCounted | StockExpected | IncomingStockCancelled | StockTransferred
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


# --- commands ---


class Receive(Struct, frozen=True, kw_only=True):
    """Add an inbound delivery to the stock on hand."""

    quantity: int
    delivery: str
    at: datetime


class Allocate(Struct, frozen=True, kw_only=True):
    """Allocate units to a parcel. Any backorder of the order must be updated with a separate command.

    With `additional`, the parcel may already have an allocation. With `ahead_of_queue`, backorders do not count,
    because the units were the order's a moment ago or have already left.
    """

    fulfillment_id: str
    order_id: str
    quantity: int
    additional: bool = False
    ahead_of_queue: bool = False


class Backorder(Struct, frozen=True, kw_only=True):
    """Set an order's backordered quantity. A quantity of 0 only keeps its queue position."""

    order_id: str
    quantity: int


class Leave(Struct, frozen=True, kw_only=True):
    """Remove an order from the backorder queue."""

    order_id: str


class Release(Struct, frozen=True, kw_only=True):
    """Release `quantity` units of a parcel's allocation, or all of it if None."""

    fulfillment_id: str
    quantity: int | None = None


class ConfirmShipped(Struct, frozen=True, kw_only=True):
    """Deduct a parcel's allocated units from the stock on hand."""

    fulfillment_id: str


class Adjust(Struct, frozen=True, kw_only=True):
    """Correct the stock on hand by `quantity`. It cannot fall below the allocated quantity."""

    quantity: int
    reason: str
    by: str
    at: datetime


class Expect(Struct, frozen=True, kw_only=True):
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


class Record(Struct, frozen=True, kw_only=True):
    """Record a count, or a change to a transfer or delivery.

    With `has_left`, a transfer needs no free units, because it only corrects where earlier units went.
    """

    event: BookingEvent
    has_left: bool = False


StockCommand = Receive | Allocate | Backorder | Leave | Release | ConfirmShipped | Adjust | Expect | Record

# --- state ---


class Incoming(Struct, frozen=True, kw_only=True):
    """A delivery with outstanding units. See `StockExpected`."""

    quantity: int
    outstanding: int
    expected_on: date | None
    origin: str


class Stock(Struct, frozen=True, kw_only=True):
    """Current stock levels. `allocations` is keyed by fulfillment ID; `backorders` by order ID, oldest first.

    `incoming` is keyed by delivery ID. `counted_at` is the time of the latest count.
    """

    on_hand: int = 0
    allocated: int = 0
    backordered: int = 0
    allocations: Mapping[str, int] = field(default_factory=dict)
    backorders: Mapping[str, int] = field(default_factory=dict)
    incoming: Mapping[str, Incoming] = field(default_factory=dict)
    counted_at: datetime | None = None

    def unallocated(self) -> int:
        """Return the quantity on hand that belongs to no parcel."""
        return self.on_hand - self.allocated

    def available(self) -> int:
        """Return the quantity available to a new order. Negative if backorders exceed the unallocated stock."""
        return self.on_hand - self.allocated - self.backordered

    def available_to(self, order_id: str) -> int:
        """Return the quantity available to this order: unallocated stock less the backorders ahead of it."""
        if order_id not in self.backorders:
            return max(0, self.available())
        free = self.on_hand - self.allocated
        for queued, quantity in self.backorders.items():
            if queued == order_id or free <= 0:
                break
            free -= quantity
        return max(0, free)

    def fillable(self) -> dict[str, int]:
        """Return the quantity that each backordered order could get now, in queue order, omitting zeros."""
        free = self.on_hand - self.allocated
        served = {}
        for order_id, quantity in self.backorders.items():
            if free <= 0:
                break
            if quantity:
                served[order_id] = min(free, quantity)
                free -= quantity
        return served

    def gainers(self, before: "Stock") -> list[str]:
        """Return the backordered orders that can get more units now than `before`, in queue order.

        Filling a backorder frees nothing for later orders, so that common case does not scan the queue.
        """
        if not _may_fill_more(before, self):
            return []
        fillable_before = before.fillable()
        return [order_id for order_id, units in self.fillable().items() if units > fillable_before.get(order_id, 0)]


def decide(command: StockCommand, stock: Stock) -> Sequence[StockEvent]:  # noqa: C901, PLR0911, PLR0912 - one case per command
    """Return the events that `command` produces; none if it was already applied.

    Raises `CommandRefused` if the current state does not allow the command.
    """
    match command:
        case Receive():
            return _receive(command, stock)
        case Allocate():
            return _allocate(command, stock)
        case Backorder(order_id=order_id, quantity=quantity):
            return (
                []
                if stock.backorders.get(order_id) == quantity
                else [StockBackordered(order_id=order_id, quantity=quantity)]
            )
        case Leave(order_id=order_id):
            return [BackorderWithdrawn(order_id=order_id)] if order_id in stock.backorders else []
        case Release(fulfillment_id=fulfillment_id, quantity=quantity):
            allocated = stock.allocations.get(fulfillment_id, 0)
            allocated = allocated if quantity is None else min(allocated, quantity)
            return [AllocationReleased(fulfillment_id=fulfillment_id, quantity=allocated)] if allocated else []
        case ConfirmShipped(fulfillment_id=fulfillment_id):
            allocated = stock.allocations.get(fulfillment_id, 0)
            if allocated > stock.on_hand:
                raise CommandRefused(
                    f"not enough stock to ship the parcel: only {stock.on_hand} on hand, {allocated} to ship",
                    field="quantity",
                )
            return [StockShipped(fulfillment_id=fulfillment_id, quantity=allocated)] if allocated else []
        case Adjust():
            if command.quantity == 0:
                return []
            if stock.on_hand + command.quantity < stock.allocated:
                raise CommandRefused(
                    f"the stock on hand cannot fall below the {stock.allocated} unit(s) already allocated to orders",
                    field="quantity",
                )
            return [StockAdjusted(quantity=command.quantity, reason=command.reason, by=command.by, at=command.at)]
        case Expect():
            return _expect(command, stock)
        case Record():
            return _record(command, stock)
        case _:
            assert_never(command)


def fold(events: Iterable[StockEvent], state: Stock | None = None) -> Stock:
    """Apply `events` to `state` (by default empty stock) and return the result."""
    ledger = Ledger(state or Stock())
    for event in events:
        ledger.apply(event)
    return ledger.stock()


def evolve(stock: Stock, event: StockEvent) -> Stock:
    """Return the state after applying `event`."""
    return fold([event], stock)


def _receive(command: Receive, stock: Stock) -> Sequence[StockEvent]:
    if command.quantity <= 0:
        raise CommandRefused("must be at least 1", field="quantity")
    incoming = stock.incoming.get(command.delivery)
    transferred = min(command.quantity, incoming.outstanding) if incoming and incoming.origin else 0
    return [StockReceived(quantity=command.quantity, delivery=command.delivery, at=command.at, transferred=transferred)]


def _record(command: Record, stock: Stock) -> Sequence[StockEvent]:
    event, free = command.event, max(0, stock.available())
    if isinstance(event, StockTransferred) and event.quantity > free and not command.has_left:
        raise CommandRefused(
            f"cannot transfer {event.quantity} unit(s): {stock.on_hand} are on hand, and {free} of them are not needed "
            "for orders",
            field="quantity",
        )
    return [event]


def _allocate(command: Allocate, stock: Stock) -> Sequence[StockEvent]:
    if command.fulfillment_id in stock.allocations and not command.additional:
        return []
    if command.quantity <= 0:
        raise CommandRefused("must be at least 1", field="quantity")
    if command.quantity > (stock.unallocated() if command.ahead_of_queue else stock.available_to(command.order_id)):
        raise CommandRefused("not enough in stock to allocate this quantity to the order", field="quantity")
    return [StockAllocated(fulfillment_id=command.fulfillment_id, order_id=command.order_id, quantity=command.quantity)]


def _expect(command: Expect, stock: Stock) -> Sequence[StockEvent]:
    before, outstanding = stock.incoming.get(command.delivery), max(0, command.quantity - command.received)
    if before and command.origin:
        raise CommandRefused(f"{command.delivery} is already expected; give the transfer a new ID", field="delivery")
    if before and before.origin and command.quantity != before.quantity:
        raise CommandRefused(
            f"delivery {command.delivery} is a transfer of {before.quantity} unit(s) from {before.origin}, so only its "
            "date can change; receive what arrives and cancel the rest",
            field="quantity",
        )
    after = Incoming(
        quantity=command.quantity,
        outstanding=outstanding,
        expected_on=command.expected_on or (before.expected_on if before else None),
        origin=before.origin if before else command.origin,
    )
    if after == before or not (before or outstanding):
        return []
    if not (after.expected_on or after.origin):
        raise CommandRefused(f"delivery {command.delivery} is new, so it needs a date", field="date")
    return [StockExpected(delivery=command.delivery, by=command.by, at=command.at, **asdict(after))]


def _may_fill_more(before: "Stock | _UndoRecord", after: Stock) -> bool:
    """Check from the totals alone whether any backordered order might now get more units."""
    freed = (after.on_hand - after.allocated) - (before.on_hand - before.allocated)
    return freed + max(0, before.backordered - after.backordered) > 0


class _UndoRecord(NamedTuple):
    """An uncommitted event, with the totals and the affected entry (None if absent) as they were before it."""

    event: StockEvent
    on_hand: int
    allocated: int
    backordered: int
    incoming: Mapping[str, Incoming]
    counted_at: datetime | None
    entry: int | None = None
    position: int = 0


class Ledger:
    """Mutable, versioned stock state. Applying an event takes constant time regardless of the number of open orders.

    Unlike the immutable `Stock`, it is not copied for every command. Events applied with `propose` can be undone with
    `take_back` until `settle` is called.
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
        self._positions = {order_id: position for position, order_id in enumerate(start.backorders)}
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
        )

    def apply(self, event: StockEvent) -> None:
        """Apply a committed event."""
        match event:
            case StockAllocated(fulfillment_id=fulfillment_id, quantity=quantity):
                self._allocations[fulfillment_id] = self._allocations.get(fulfillment_id, 0) + quantity
                self._allocated += quantity
            case StockBackordered(order_id=order_id, quantity=quantity):
                self._backordered += quantity - self._backorders.get(order_id, 0)
                self._backorders[order_id] = quantity
                if order_id not in self._positions:
                    self._positions[order_id] = self._next_position
                    self._next_position += 1
            case BackorderWithdrawn(order_id=order_id):
                self._backordered -= self._backorders.pop(order_id, 0)
                self._positions.pop(order_id, None)
            case AllocationReleased(fulfillment_id=fulfillment_id, quantity=quantity):
                self._reduce_allocation(fulfillment_id, quantity)
            case StockShipped(fulfillment_id=fulfillment_id, quantity=quantity):
                self._reduce_allocation(fulfillment_id, quantity)
                self._on_hand -= quantity
            case _:
                self._book(event)
        self.version += 1

    def propose(self, event: StockEvent) -> None:
        """Apply an uncommitted event so that it can be undone."""
        entry, position = None, 0
        match event:
            case StockBackordered(order_id=order_id) | BackorderWithdrawn(order_id=order_id):
                entry, position = self._backorders.get(order_id), self._positions.get(order_id, 0)
            case StockAllocated() | AllocationReleased() | StockShipped():
                entry = self._allocations.get(event.fulfillment_id)
            case _:
                pass  # only the totals and the incoming deliveries change
        totals = self._on_hand, self._allocated, self._backordered
        self._proposed.append(_UndoRecord(event, *totals, self._incoming, self._counted_at, entry, position))
        self.apply(event)

    def take_back(self) -> None:
        """Undo the most recently proposed event."""
        change = self._proposed.pop()
        self.version -= 1
        self._on_hand, self._allocated, self._backordered = change.on_hand, change.allocated, change.backordered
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

    def gainers(self, since: int) -> list[str]:
        """Return the backordered orders that can get more units than at version `since`. See `Stock.gainers`."""
        proposed = self._proposed[since - self.version :] if since < self.version else []
        if not (proposed and self._backordered) or not _may_fill_more(proposed[0], self.stock()):
            return []
        fillable_now = self.stock().fillable()
        for _ in proposed:
            self.take_back()
        fillable_before = self.stock().fillable()
        for change in proposed:
            self.propose(change.event)
        return [order_id for order_id, units in fillable_now.items() if units > fillable_before.get(order_id, 0)]

    def _book(self, event: BookingEvent) -> None:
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
            case StockAdjusted() | StockTransferred():
                pass
            case _:
                assert_never(event)

    def _set_incoming(self, delivery: str, incoming: Incoming | None) -> None:
        others = {name: item for name, item in self._incoming.items() if name != delivery}
        self._incoming = others | {delivery: incoming} if incoming and incoming.outstanding > 0 else others

    def _reduce_allocation(self, fulfillment_id: str, quantity: int) -> None:
        self._allocated -= quantity
        remaining = self._allocations.get(fulfillment_id, 0) - quantity
        if remaining > 0:
            self._allocations[fulfillment_id] = remaining
        else:
            self._allocations.pop(fulfillment_id, None)

    def _restore_backorder(self, order_id: str, change: _UndoRecord) -> None:
        """Undo a backorder change. Reinserting a removed order sorts the whole queue, but that is rare."""
        if change.entry is None:
            self._backorders.pop(order_id, None)
            self._positions.pop(order_id, None)
            return
        was_removed = order_id not in self._backorders
        self._backorders[order_id] = change.entry
        self._positions[order_id] = change.position
        if was_removed:
            self._backorders = dict(sorted(self._backorders.items(), key=lambda entry: self._positions[entry[0]]))
