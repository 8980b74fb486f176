"""Follow the units of one transfer through the stock of all warehouses, so that each is booked exactly once.

A unit that has not been received is in transit, written off as lost, or recorded as back at its origin. A receipt under
the transfer's ID takes its units from there, at whichever warehouse they turn up. If a count may have booked them
already, nobody can tell from the records, so the command is refused.
"""

from collections import Counter
from dataclasses import dataclass, field
from datetime import datetime

from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.stock import (
    BookingEvent,
    IncomingStockCancelled,
    StockAdjusted,
    StockCounted,
    StockEvent,
    StockExpected,
    StockReceived,
    StockTransferred,
)


@dataclass(slots=True, kw_only=True)
class Transfer:
    """One SKU of a transfer. `first` announced it at `destination`, and `latest` last changed that announcement.

    `sent` is the number of units that the origin has sent and not taken back. `found` holds the units that each
    warehouse has booked without taking them from the transfer, since it left or was cancelled.
    """

    sku: str
    destination: str
    first: StockExpected
    latest: StockExpected | None = None
    sent: int = 0
    outstanding: int = 0
    cancellation: IncomingStockCancelled | None = None
    found: Counter[str] = field(default_factory=Counter)
    is_origin_recounted: bool = False

    def apply(self, warehouse: str, event: StockEvent) -> None:
        """Apply the SKU's next event at any warehouse."""
        if isinstance(event, StockCounted):
            self._apply_count(warehouse, event)
        if getattr(event, "delivery", None) != self.first.delivery:
            return
        match event:
            case StockTransferred() if warehouse == self.first.origin:
                self.sent += event.quantity
            case StockExpected() if warehouse == self.destination and event.origin:
                self.latest = event
                self.outstanding = event.outstanding
            case StockReceived() if warehouse == self.destination:
                self.outstanding = max(0, self.outstanding - event.quantity)
            case StockReceived():
                self.found[warehouse] += event.quantity - event.transferred
            case IncomingStockCancelled() if warehouse == self.destination and self.outstanding:
                self.outstanding = 0
                self.cancellation = event
                self.found.clear()
            case _:
                pass

    def unreceived(self) -> int:
        """Return the units that no warehouse has received."""
        taken_back = self.first.quantity - self.sent
        return self.outstanding + taken_back

    def receive(self, warehouse: str, quantity: int, *, by: str, at: datetime) -> list[tuple[str, BookingEvent]]:
        """Return the events of a receipt, each with its warehouse. Raises `CommandRefused`."""
        origin, delivery = self.first.origin, self.first.delivery
        units = min(quantity, self.unreceived())
        if units and self.cancellation and not self.cancellation.lost:
            self._require_recount(warehouse)
            units = 0
        receipt = warehouse, StockReceived(quantity=quantity, delivery=delivery, at=at, transferred=units)
        if not units:
            return [receipt]
        self.require_not_found(warehouse)
        resent = StockTransferred(quantity=units, delivery=delivery, destination=warehouse, by=by, at=at)
        if self.cancellation:
            recovered = StockAdjusted(quantity=units, reason=f"found after transfer {delivery}", by=by, at=at)
            return [(origin, recovered), (origin, resent), receipt]
        if warehouse == self.destination:
            return [receipt]
        before = self.latest or self.first
        rest = replace(before, quantity=before.quantity - units, outstanding=self.outstanding - units, by=by, at=at)
        taken_back = replace(resent, quantity=-units, destination=self.destination)
        return [(self.destination, rest), (origin, taken_back), (origin, resent), receipt]

    def require_not_found(self, warehouse: str) -> None:
        """Refuse to add units of the transfer to a warehouse that may have booked them already."""
        if not self.found[warehouse]:
            return
        name = self.first.delivery
        if self.cancellation:
            advice = f"{name} is already written off, so count {self.sku} at {warehouse} instead"
        else:
            advice = f"cancel {name} as lost, then receive under its ID only the units that are not booked yet"
        raise CommandRefused(
            f"a count or receipt has added {self.found[warehouse]} x {self.sku} at {warehouse}, which may be units of "
            f"transfer {name}; {advice}",
            field="delivery",
        )

    def _require_recount(self, warehouse: str) -> None:
        """The origin's stock includes the returned units until a count there shows otherwise."""
        origin = self.first.origin
        booked = f"transfer {self.first.delivery} has already put {self.unreceived()} x {self.sku} back at {origin}"
        if warehouse == origin:
            raise CommandRefused(f"{booked}; count the SKU there if its stock is wrong", field="delivery")
        if not self.is_origin_recounted:
            raise CommandRefused(f"{booked}; count the SKU there before you receive it here", field="delivery")

    def _apply_count(self, warehouse: str, count: StockCounted) -> None:
        if self.latest is None or count.counted_at < self.first.at:
            return  # the units had not left yet
        self.found[warehouse] = max(0, self.found[warehouse] + count.difference)
        if warehouse == self.first.origin and self.cancellation:
            self.is_origin_recounted = count.counted_at >= self.cancellation.at
