"""Follow the units of one transfer through the stock of all warehouses, so that each is booked exactly once.

A unit that has not been received is in transit, written off as lost, or recorded as back at its origin. A receipt under
the transfer's ID takes its units from there, at whichever warehouse they turn up. If more units arrive than it has,
the origin's stock may still include them, so the receipt requests a count there.
"""

from dataclasses import dataclass
from datetime import datetime

from msgspec.structs import replace

from orderwright.domain.errors import CommandRefused
from orderwright.domain.stock.commands import AllowForCount
from orderwright.domain.stock.corrections import Period
from orderwright.domain.stock.events import (
    BookingEvent,
    IncomingStockCancelled,
    StockAdjusted,
    StockCounted,
    StockCountRequested,
    StockExpected,
    StockReceived,
    StockTrackingChanged,
    StockTransferred,
)
from orderwright.domain.text import Text, product


@dataclass(slots=True, kw_only=True)
class Transfer:
    """One SKU of a transfer. `first` announced it at `destination`, and `latest` last changed that announcement.

    `sent` is the number of units that the origin has sent and not taken back. `is_origin_reduced` says whether the
    origin has written off any units since the cancellation.
    """

    destination: str
    first: StockExpected
    latest: StockExpected | None = None
    sent: int = 0
    outstanding: int = 0
    cancellation: IncomingStockCancelled | None = None
    is_origin_reduced: bool = False

    def apply(self, warehouse: str, event: BookingEvent) -> None:
        """Apply the SKU's next event at any warehouse."""
        match event:
            case StockAdjusted():
                if self.cancellation and warehouse == self.first.origin and event.quantity < 0:
                    self.is_origin_reduced = True
            case StockCounted() | StockTrackingChanged():
                pass
            case _ if event.delivery != self.first.delivery:
                pass
            case StockTransferred() if warehouse == self.first.origin:
                self.sent += event.quantity
            case StockExpected() if warehouse == self.destination and event.origin:
                self.latest = event
                self.outstanding = event.outstanding
            case StockReceived() if warehouse == self.destination:
                self.outstanding = max(0, self.outstanding - event.quantity)
            case IncomingStockCancelled() if warehouse == self.destination and self.outstanding:
                self.outstanding = 0
                self.cancellation = event
            case _:
                pass

    def unreceived(self) -> int:
        """Return the units that no warehouse has received: in transit, or taken back by a cancellation."""
        taken_back = self.first.quantity - self.sent
        return self.outstanding + taken_back

    def receive(self, warehouse: str, quantity: int, *, by: str, at: datetime) -> list[tuple[str, BookingEvent]]:
        """Return the events of a receipt, each with its warehouse. The receipt is last. Raises `CommandRefused`."""
        origin = self.first.origin
        delivery = self.first.delivery
        is_returned = self.cancellation is not None and not self.cancellation.lost
        # After any write-off at the origin, these may be the written-off units. They are booked, and a count decides.
        would_add_twice = is_returned and warehouse == origin and not self.is_origin_reduced
        if would_add_twice:
            raise CommandRefused(
                f"transfer {delivery} has already put its units back at {origin}; count the SKU there if its stock is "
                "wrong",
                field="delivery",
            )
        taken = 0 if is_returned else min(quantity, self.unreceived())  # returned units are no longer in transit
        requests = [(origin, StockCountRequested(delivery=delivery, at=at))] if quantity > taken else []
        corrections = self._redirect(warehouse, taken, by=by, at=at) if taken else []
        receipt = StockReceived(quantity=quantity, delivery=delivery, at=at, transferred=taken)
        return [*requests, *corrections, (warehouse, receipt)]

    def _redirect(self, warehouse: str, units: int, *, by: str, at: datetime) -> list[tuple[str, BookingEvent]]:
        """Return the events that send units to `warehouse` if they were lost or on their way to another one."""
        origin = self.first.origin
        delivery = self.first.delivery
        resent = StockTransferred(quantity=units, delivery=delivery, destination=warehouse, by=by, at=at)
        if self.cancellation:  # it took the units back at the origin and wrote them off there, so undo both
            recovered = StockAdjusted(quantity=units, reason=f"found after transfer {delivery}", by=by, at=at)
            return [(origin, recovered), (origin, resent)]
        if warehouse == self.destination:
            return []
        before = self.latest or self.first
        rest = replace(before, quantity=before.quantity - units, outstanding=self.outstanding - units, by=by, at=at)
        taken_back = replace(resent, quantity=-units, destination=self.destination)
        return [(self.destination, rest), (origin, taken_back), (origin, resent)]


def arrival(first: StockExpected, quantity: int, at: datetime) -> AllowForCount:
    """Return the command for units that are reported at `at`, and can have arrived at any time since they left."""
    period = Period(earliest=first.at, is_routine=True)
    return AllowForCount(quantity=quantity, period=period, at=at, delivery=first.delivery)


def count_notice(sku: str, warehouse: str) -> str:
    """Explain a `StockCountRequested` to the operator whose command caused it."""
    return Text("the stock of ", product(sku), f" at {warehouse} may now be too high, so count it there")
