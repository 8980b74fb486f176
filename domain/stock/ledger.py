"""Apply stock events to the state, and undo those that were not committed."""

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import datetime
from fractions import Fraction
from itertools import islice
from typing import NamedTuple, assert_never

from msgspec import convert
from msgspec.structs import replace

from orderwright.domain.bundles import Recipe
from orderwright.domain.stock.corrections import Corrections
from orderwright.domain.stock.events import (
    AllocationReleased,
    BackorderWithdrawn,
    BookingEvent,
    IncomingStockCancelled,
    StockAdjusted,
    StockAllocated,
    StockBackordered,
    StockCounted,
    StockCountRequested,
    StockEvent,
    StockExpected,
    StockReceived,
    StockReservationChanged,
    StockShipped,
    StockSold,
    StockTrackingChanged,
    StockTransferred,
    movements,
)
from orderwright.domain.stock.state import PLAIN_CLAIM, Claim, Incoming, Reserved, Stock


class Effect(NamedTuple):
    """What some events did to the totals. `BackorderQueue` decides from it whether a waiting order may have gained."""

    freed: int  # the change in allocatable units, plus the units that backorders gave up
    had_stock: bool  # some units were allocatable before the events
    was_short: bool  # the backorders exceeded the allocatable units before the events
    moved: bool  # a waiting order changed its place or its warehouses


class _UndoRecord(NamedTuple):
    """An uncommitted event, with the totals and the entry that it changes, as they were before it."""

    event: StockEvent
    on_hand: int
    allocated: int
    backordered: int
    incoming: Mapping[str, Incoming]
    corrections: Corrections
    is_tracked: bool
    reserved: int
    entry: int | None = None  # the quantity of that allocation or backorder, or None if there was none
    position: Fraction | int = 0  # the backorder's sort key, with which it returns to its position in the queue
    claim: Claim = PLAIN_CLAIM
    reservation: Reserved | None = None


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
        self._corrections = start.corrections
        self._is_tracked = start.is_tracked
        self._claims = dict(start.claims)
        self._reserved = start.reserved
        self._reservations = dict(start.reservations)
        self.demand = Counter[tuple[tuple[str, ...], Recipe]]()
        for order_id in start.backorders:
            self._count_demand(order_id, 1)
        self._positions: dict[str, Fraction | int] = {name: position for position, name in enumerate(start.backorders)}
        self._next_position = len(self._positions)
        self._proposed: list[_UndoRecord] = []

    def __len__(self) -> int:
        """Return the number of allocations, backorders and reservations."""
        return len(self._allocations) + len(self._backorders) + len(self._reservations)

    def stock(self) -> Stock:
        """Return the current stock without copying. The result is valid only until the next change."""
        return Stock(
            on_hand=self._on_hand,
            allocated=self._allocated,
            backordered=self._backordered,
            allocations=self._allocations,
            backorders=self._backorders,
            incoming=self._incoming,
            corrections=self._corrections,
            claims=self._claims,
            is_tracked=self._is_tracked,
            reserved=self._reserved,
            reservations=self._reservations,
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
            case StockReservationChanged():
                self._apply_reservation(event)
            case StockSold(quantity=quantity):
                self._on_hand -= quantity
            case _:
                self._apply_booking(event)
        self.version += 1

    def propose(self, event: StockEvent) -> None:
        """Apply an uncommitted event so that it can be undone."""
        totals = (
            self._on_hand,
            self._allocated,
            self._backordered,
            self._incoming,
            self._corrections,
            self._is_tracked,
            self._reserved,
        )
        match event:
            case StockBackordered(order_id=order_id) | BackorderWithdrawn(order_id=order_id):
                position = self._positions.get(order_id, 0)
                record = _UndoRecord(event, *totals, self._backorders.get(order_id), position, self._claim_of(order_id))
            case StockAllocated() | AllocationReleased() | StockShipped():
                record = _UndoRecord(event, *totals, self._allocations.get(event.fulfillment_id))
            case StockReservationChanged():
                record = _UndoRecord(event, *totals, reservation=self._reservations.get(event.reservation))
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
        self._corrections = change.corrections
        self._is_tracked = change.is_tracked
        self._reserved = change.reserved
        match change.event:
            case StockBackordered(order_id=order_id) | BackorderWithdrawn(order_id=order_id):
                self._restore_backorder(order_id, change)
            case StockAllocated() | AllocationReleased() | StockShipped():
                if change.entry is None:
                    self._allocations.pop(change.event.fulfillment_id, None)
                else:
                    self._allocations[change.event.fulfillment_id] = change.entry
            case StockReservationChanged(reservation=reference):
                self._set_reservation(reference, change.reservation)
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
        allocatable = Stock(
            on_hand=before.on_hand, allocated=before.allocated, reserved=before.reserved, is_tracked=before.is_tracked
        ).allocatable()
        moved = any(
            (change.claim.since, change.claim.only_at) != (change.event.since, change.event.only_at)
            for change in changes
            if change.entry and isinstance(change.event, StockBackordered)
        )
        return Effect(
            freed=stock.allocatable() - allocatable + max(0, before.backordered - stock.backordered),
            had_stock=allocatable > 0,
            was_short=allocatable < before.backordered,
            moved=moved,
        )

    def _latest(self, count: int) -> list[_UndoRecord]:
        return self._proposed[len(self._proposed) - count :]

    def _apply_booking(self, event: BookingEvent) -> None:
        self._on_hand += sum(movements(event).values())
        self._corrections = self._corrections.after(event)
        match event:
            case StockReceived(delivery=delivery):
                if before := self._incoming.get(delivery):
                    self._set_incoming(delivery, replace(before, outstanding=before.outstanding - event.quantity))
            case StockExpected(delivery=delivery):
                self._set_incoming(delivery, convert(event, Incoming, from_attributes=True))
            case IncomingStockCancelled(delivery=delivery):
                self._set_incoming(delivery, None)
            case StockCounted():
                self._is_tracked = True
            case StockTrackingChanged():
                self._is_tracked = event.is_tracked
            case StockAdjusted() | StockCountRequested() | StockTransferred():
                pass
            case _:
                assert_never(event)

    def _apply_reservation(self, event: StockReservationChanged) -> None:
        before = self._reservations.get(event.reservation, Reserved(0, event.at))
        self._reserved += event.quantity - before.quantity
        since = event.at if event.quantity > before.quantity else before.since
        self._set_reservation(event.reservation, Reserved(event.quantity, since) if event.quantity else None)

    def _set_reservation(self, reference: str, reserved: Reserved | None) -> None:
        if reserved:
            self._reservations[reference] = reserved
        else:
            self._reservations.pop(reference, None)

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
        return self._claims.get(order_id, PLAIN_CLAIM)

    def _count_demand(self, order_id: str, sign: int) -> None:
        """Add the order's backorder to `demand` (`sign` 1), or remove it (-1)."""
        claim = self._claim_of(order_id)
        self.demand[claim.only_at, claim.bundle] += sign * self._backorders.get(order_id, 0)

    def _set_backorder(self, order_id: str, quantity: int, claim: Claim) -> None:
        self._count_demand(order_id, -1)
        self._backorders[order_id] = quantity
        if claim == PLAIN_CLAIM:  # as in the snapshots of earlier releases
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
        behind = []  # last order first
        position_ahead: Fraction | int = -1
        for other in islice(reversed(self._backorders), 1, None):
            other_since = self._claim_of(other).since
            is_other_newer = since and other_since and since < other_since
            if not is_other_newer:
                position_ahead = self._positions[other]
                break
            behind.append(other)
        if not behind:
            self._positions[order_id] = self._next_position
            self._next_position += 1
        else:
            self._positions[order_id] = Fraction(position_ahead + self._positions[behind[-1]], 2)
            for other in reversed(behind):
                self._backorders[other] = self._backorders.pop(other)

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


def fold(events: Iterable[StockEvent], state: Stock | None = None) -> Stock:
    """Apply `events` to `state` (by default empty stock) and return the result."""
    ledger = Ledger(state or Stock())
    for event in events:
        ledger.apply(event)
    return ledger.stock()


def evolve(stock: Stock, event: StockEvent) -> Stock:
    return fold([event], stock)
