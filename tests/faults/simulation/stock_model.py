"""Reference model of stock: replays stock events and checks that no quantity becomes negative."""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from tests.faults.simulation.order_model import require


@dataclass(slots=True)
class Stock:
    """The stock of one SKU in one warehouse. `restored` has the units that parcels got back but have not allocated."""

    received: int = 0
    shipped: int = 0
    short_at_service: int = 0
    allocated: Counter[str] = field(default_factory=Counter)
    restored: Counter[str] = field(default_factory=Counter)
    queue: dict[str, int] = field(default_factory=dict)
    reserved: dict[str, int] = field(default_factory=dict)
    deliveries: set[str] = field(default_factory=set)
    write_offs: list[datetime] = field(default_factory=list)

    def free(self) -> int:
        """Return the quantity that is on hand and not allocated."""
        return self.received - self.shipped - self.allocated.total()

    def check(self) -> None:
        allocated = self.allocated.total()
        on_hand = self.received - self.shipped
        require(on_hand >= 0, f"{on_hand} on hand")
        require(0 <= allocated <= on_hand, f"{allocated} allocated of {on_hand} on hand")
        require(all(count >= 0 for count in self.allocated.values()), "an allocation below zero")


def apply_stock(stock: Stock, event: Any) -> None:
    """Apply an event from a stock stream."""
    _HANDLERS[type(event).__name__](stock, event)
    stock.check()


def _received(stock: Stock, event: Any) -> None:
    require(event.delivery not in stock.deliveries, f"the delivery {event.delivery} was received twice")
    stock.deliveries.add(event.delivery)
    stock.received += event.quantity


def _allocated(stock: Stock, event: Any) -> None:
    is_restored = stock.restored.pop(event.fulfillment_id, 0) == event.quantity
    require(is_restored or event.fulfillment_id not in stock.allocated, f"{event.fulfillment_id} was allocated twice")
    stock.allocated[event.fulfillment_id] += event.quantity


def _released(stock: Stock, event: Any) -> None:
    require(stock.allocated[event.fulfillment_id] >= event.quantity, "more was released than was allocated")
    stock.allocated[event.fulfillment_id] -= event.quantity
    if not stock.allocated[event.fulfillment_id]:
        del stock.allocated[event.fulfillment_id]


def _adjusted(stock: Stock, event: Any) -> None:
    stock.received += event.quantity
    if (event.reason, event.by) == ("short pick", "warehouse"):
        stock.short_at_service -= event.quantity
    if event.quantity < 0:
        stock.write_offs.append(event.at)


def _shipped(stock: Stock, event: Any) -> None:
    require(stock.allocated.pop(event.fulfillment_id, 0) == event.quantity, "the wrong quantity was shipped")
    stock.shipped += event.quantity


def _queued(stock: Stock, event: Any) -> None:
    stock.queue[event.order_id] = event.quantity
    stock.reserved[event.order_id] = event.reserved


def _withdrawn(stock: Stock, event: Any) -> None:
    require(stock.queue.pop(event.order_id, None) is not None, f"{event.order_id} left a queue that it was not in")


_HANDLERS: Mapping[str, Callable[[Stock, Any], None]] = {
    "StockReceived": _received,
    "StockAdjusted": _adjusted,
    "StockAllocated": _allocated,
    "AllocationReleased": _released,
    "StockCountRequested": lambda stock, _: require(stock.write_offs, "a count without a short pick or write-off"),
    "StockShipped": _shipped,
    "StockBackordered": _queued,
    "BackorderWithdrawn": _withdrawn,
}
