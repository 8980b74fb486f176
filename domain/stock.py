"""The stock of one SKU at one warehouse: a typed ledger of what is there and whom it is promised to.

`available = on_hand - allocated - backordered`: whoever waits in the backorder queue comes before newcomers, so the queue is
FIFO by construction. Placement changes allocations only; shipping converts an allocation, and only then does `on_hand` fall.

The state's two dictionaries are as large as the number of orders in flight. So who decides again and again upon one stock keeps a
`Ledger`, which is changed in place, and takes back what came to nothing.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import NamedTuple, assert_never

from msgspec import Struct, field

from orderwright.domain.errors import CommandRefused
from orderwright.domain.event import Event

# --- events ---


class StockReceived(Event, frozen=True, kw_only=True):
    quantity: int
    delivery: str
    at: datetime


class StockAllocated(Event, frozen=True, kw_only=True):
    fulfillment_id: str
    order_id: str
    quantity: int


class StockBackordered(Event, frozen=True, kw_only=True):
    """`quantity` is what the order waits for in all; it replaces a former entry and keeps its place. 0 keeps the place alone, and nobody waiting."""

    order_id: str
    quantity: int


class BackorderWithdrawn(Event, frozen=True, kw_only=True):
    order_id: str


class AllocationReleased(Event, frozen=True, kw_only=True):
    fulfillment_id: str
    quantity: int


class StockShipped(Event, frozen=True, kw_only=True):
    fulfillment_id: str
    quantity: int


class StockAdjusted(Event, frozen=True, kw_only=True):
    """A correction by a person, up or down."""

    quantity: int
    reason: str
    by: str
    at: datetime


StockEvent = (
    StockReceived
    | StockAllocated
    | StockBackordered
    | BackorderWithdrawn
    | AllocationReleased
    | StockShipped
    | StockAdjusted
)

# --- commands ---


class Receive(Struct, frozen=True, kw_only=True):
    quantity: int
    delivery: str
    at: datetime


class Allocate(Struct, frozen=True, kw_only=True):
    """Promise `quantity` to a fulfillment. If the order was waiting, a `Backorder` beside it says what it still waits for."""

    fulfillment_id: str
    order_id: str
    quantity: int


class Backorder(Struct, frozen=True, kw_only=True):
    """Queue up for `quantity`; 0 keeps a place for later."""

    order_id: str
    quantity: int


class Leave(Struct, frozen=True, kw_only=True):
    """Give up the place in the queue."""

    order_id: str


class Release(Struct, frozen=True, kw_only=True):
    """All that a fulfillment has, or so many units."""

    fulfillment_id: str
    quantity: int | None = None


class ConfirmShipped(Struct, frozen=True, kw_only=True):
    fulfillment_id: str


class Adjust(Struct, frozen=True, kw_only=True):
    quantity: int
    reason: str
    by: str
    at: datetime


StockCommand = Receive | Allocate | Backorder | Leave | Release | ConfirmShipped | Adjust

# --- state ---


class Stock(Struct, frozen=True, kw_only=True):
    """`allocations` by fulfillment id; `backorders` by order id in the order of arrival."""

    on_hand: int = 0
    allocated: int = 0
    backordered: int = 0
    allocations: Mapping[str, int] = field(default_factory=dict)
    backorders: Mapping[str, int] = field(default_factory=dict)

    def available(self) -> int:
        """Units that a newcomer may have."""
        return self.on_hand - self.allocated - self.backordered

    def available_to(self, order_id: str) -> int:
        """Units that this order may have: all that is free but what is queued ahead of it."""
        if order_id not in self.backorders:
            return max(0, self.available())
        free = self.on_hand - self.allocated
        for queued, quantity in self.backorders.items():
            if queued == order_id or free <= 0:
                break
            free -= quantity
        return max(0, free)

    def fillable(self) -> dict[str, int]:
        """The orders at the head of the queue that could be served now, in their order, and how many units each could have."""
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
        """The waiting orders that could have more units now than `before`, in their order.

        Whoever is served takes his units and his place, so nobody behind him gains, and the queue is not looked at, however long it is.
        """
        if not _may_gain(before, self):
            return []
        could = before.fillable()
        return [order_id for order_id, units in self.fillable().items() if units > could.get(order_id, 0)]


def decide(command: StockCommand, stock: Stock) -> Sequence[StockEvent]:  # noqa: C901, PLR0911, PLR0912 - one flat case a command
    """The events that follow from a command. Raises `CommandRefused`; a repeat is no event."""
    match command:
        case Receive(quantity=quantity):
            if quantity <= 0:
                raise CommandRefused("must be at least 1", field="quantity")
            return [StockReceived(quantity=quantity, delivery=command.delivery, at=command.at)]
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
            held = stock.allocations.get(fulfillment_id, 0)
            held = held if quantity is None else min(held, quantity)
            return [AllocationReleased(fulfillment_id=fulfillment_id, quantity=held)] if held else []
        case ConfirmShipped(fulfillment_id=fulfillment_id):
            held = stock.allocations.get(fulfillment_id, 0)
            if held > stock.on_hand:
                raise CommandRefused(f"only {stock.on_hand} on hand, {held} to ship", field="quantity")
            return [StockShipped(fulfillment_id=fulfillment_id, quantity=held)] if held else []
        case Adjust():
            if command.quantity == 0:
                return []
            if stock.on_hand + command.quantity < stock.allocated:
                raise CommandRefused("less than is promised already", field="quantity")
            return [StockAdjusted(quantity=command.quantity, reason=command.reason, by=command.by, at=command.at)]
        case _:
            assert_never(command)


def fold(events: Iterable[StockEvent], state: Stock | None = None) -> Stock:
    """The stock after `events`, starting from `state` or from nothing."""
    ledger = Ledger(state or Stock())
    for event in events:
        ledger.apply(event)
    return ledger.stock()


def evolve(stock: Stock, event: StockEvent) -> Stock:
    """The stock after one event."""
    return fold([event], stock)


def _allocate(command: Allocate, stock: Stock) -> Sequence[StockEvent]:
    if command.fulfillment_id in stock.allocations:
        return []
    if command.quantity <= 0:
        raise CommandRefused("must be at least 1", field="quantity")
    if command.quantity > stock.available_to(command.order_id):
        raise CommandRefused("not enough in stock", field="quantity")
    return [StockAllocated(fulfillment_id=command.fulfillment_id, order_id=command.order_id, quantity=command.quantity)]


def _may_gain(before: "Stock | _Change", after: Stock) -> bool:
    """Whether anybody who waits could have more: whoever is served takes as many units as he takes out of the queue."""
    freed = (after.on_hand - after.allocated) - (before.on_hand - before.allocated)
    return freed + max(0, before.backordered - after.backordered) > 0


class _Change(NamedTuple):
    """A proposed event and what it changed: the sums and the one entry as they were before it (None: there was none)."""

    event: StockEvent
    on_hand: int
    allocated: int
    backordered: int
    entry: int | None = None
    place: int = 0


class Ledger:
    """A stock at a version that is changed in place: an event costs the same however many orders are in flight.

    What was proposed can be taken back until it is settled.
    """

    def __init__(self, stock: Stock | None = None, version: int = 0) -> None:
        start = stock or Stock()
        self.version = version
        self._on_hand = start.on_hand
        self._allocated = start.allocated
        self._backordered = start.backordered
        self._allocations = dict(start.allocations)
        self._backorders = dict(start.backorders)
        self._places = {order_id: place for place, order_id in enumerate(start.backorders)}
        self._next_place = len(self._places)
        self._proposed: list[_Change] = []

    def __len__(self) -> int:
        """How many entries it has to remember."""
        return len(self._allocations) + len(self._backorders)

    def stock(self) -> Stock:
        """The stock now, without a copy: to be looked at before the next change."""
        return Stock(
            on_hand=self._on_hand,
            allocated=self._allocated,
            backordered=self._backordered,
            allocations=self._allocations,
            backorders=self._backorders,
        )

    def apply(self, event: StockEvent) -> None:
        """Move on by an event that has happened."""
        match event:
            case StockReceived(quantity=quantity) | StockAdjusted(quantity=quantity):
                self._on_hand += quantity
            case StockAllocated(fulfillment_id=fulfillment_id, quantity=quantity):
                self._allocations[fulfillment_id] = self._allocations.get(fulfillment_id, 0) + quantity
                self._allocated += quantity
            case StockBackordered(order_id=order_id, quantity=quantity):
                self._backordered += quantity - self._backorders.get(order_id, 0)
                self._backorders[order_id] = quantity
                if order_id not in self._places:
                    self._places[order_id] = self._next_place
                    self._next_place += 1
            case BackorderWithdrawn(order_id=order_id):
                self._backordered -= self._backorders.pop(order_id, 0)
                self._places.pop(order_id, None)
            case AllocationReleased(fulfillment_id=fulfillment_id, quantity=quantity):
                self._take_from(fulfillment_id, quantity)
            case StockShipped(fulfillment_id=fulfillment_id, quantity=quantity):
                self._take_from(fulfillment_id, quantity)
                self._on_hand -= quantity
            case _:
                assert_never(event)
        self.version += 1

    def propose(self, event: StockEvent) -> None:
        """Move on by an event that may yet come to nothing."""
        entry, place = None, 0
        match event:
            case StockBackordered(order_id=order_id) | BackorderWithdrawn(order_id=order_id):
                entry, place = self._backorders.get(order_id), self._places.get(order_id, 0)
            case StockAllocated() | AllocationReleased() | StockShipped():
                entry = self._allocations.get(event.fulfillment_id)
            case StockReceived() | StockAdjusted():
                pass  # sums alone
        self._proposed.append(_Change(event, self._on_hand, self._allocated, self._backordered, entry, place))
        self.apply(event)

    def take_back(self) -> None:
        """As if the last proposed event had not been."""
        change = self._proposed.pop()
        self.version -= 1
        self._on_hand, self._allocated, self._backordered = change.on_hand, change.allocated, change.backordered
        match change.event:
            case StockBackordered(order_id=order_id) | BackorderWithdrawn(order_id=order_id):
                self._queue_as_before(order_id, change)
            case StockAllocated() | AllocationReleased() | StockShipped():
                if change.entry is None:
                    self._allocations.pop(change.event.fulfillment_id, None)
                else:
                    self._allocations[change.event.fulfillment_id] = change.entry
            case StockReceived() | StockAdjusted():
                pass

    def settle(self) -> int:
        """What was proposed has happened. Returns how many events that were."""
        count = len(self._proposed)
        self._proposed.clear()
        return count

    def gainers(self, since: int) -> list[str]:
        """The waiting orders that could have more units than at the version `since`, in their order. See `Stock.gainers`."""
        proposed = self._proposed[since - self.version :] if since < self.version else []
        if not proposed or not _may_gain(proposed[0], self.stock()):
            return []
        can = self.stock().fillable()
        for _ in proposed:
            self.take_back()
        could = self.stock().fillable()
        for change in proposed:
            self.propose(change.event)
        return [order_id for order_id, units in can.items() if units > could.get(order_id, 0)]

    def _take_from(self, fulfillment_id: str, quantity: int) -> None:
        self._allocated -= quantity
        left = self._allocations.get(fulfillment_id, 0) - quantity
        if left > 0:
            self._allocations[fulfillment_id] = left
        else:
            self._allocations.pop(fulfillment_id, None)

    def _queue_as_before(self, order_id: str, change: _Change) -> None:
        """Who had left the queue gets his place again; that is seldom, and takes as long as the queue is."""
        if change.entry is None:
            self._backorders.pop(order_id, None)
            self._places.pop(order_id, None)
            return
        left = order_id not in self._backorders
        self._backorders[order_id] = change.entry
        self._places[order_id] = change.place
        if left:
            self._backorders = dict(sorted(self._backorders.items(), key=lambda entry: self._places[entry[0]]))
