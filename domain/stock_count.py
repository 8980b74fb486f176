"""Compare a physical count with the stock records at the time of counting.

The difference is the counted quantity less the quantity that was on hand then. Booking only this difference keeps the
shipments and receipts since the count.
"""

from collections import Counter
from collections.abc import Iterable
from datetime import datetime

from msgspec import Struct

from orderwright.domain.errors import CommandRefused
from orderwright.domain.event_summary_formatting import format_time
from orderwright.domain.stock import StockCounted, StockEvent, StockShipped, movements

LARGE_LOSS = 20
LARGE_GAIN = 100
LARGE_GAIN_FACTOR = 10
LARGE_FIRST_STOCK = 10_000


class Comparison(Struct, frozen=True, kw_only=True):
    """`recorded` was on hand at the time of the count. `since` holds the later movements by kind."""

    recorded: int
    difference: int
    since: Counter[str]

    def on_hand(self) -> int:
        """Return the quantity on hand once the difference is booked."""
        return self.recorded + self.difference + self.since.total()

    def doubt(self) -> str:
        """Return why a person must confirm the count, or an empty string."""
        counted = self.recorded + self.difference
        limit = (
            max(self.recorded + LARGE_GAIN, self.recorded * LARGE_GAIN_FACTOR) if self.recorded else LARGE_FIRST_STOCK
        )
        if counted >= limit or is_large_loss(-self.difference, self.recorded):
            return f"the change from {self.recorded} to {counted} is unusually large"
        if self.difference * self.since["adjusted"] > 0:
            return f"an adjustment of {self.since['adjusted']:+} after the count may already cover this difference"
        return ""


def is_large_loss(lost: int, recorded: int) -> bool:
    return lost > LARGE_LOSS and 2 * lost > recorded


def compare(counted: int, at: datetime, on_hand: int, recent: Iterable[tuple[StockEvent, datetime]]) -> Comparison:
    """Compare the units counted at `at`. `recent` has at least the events since then, each with its time of recording.

    Raises `CommandRefused` if there is a later count, or if more units have left since than were counted.
    """
    since = Counter[str]()
    for event, recorded_at in recent:
        if isinstance(event, StockCounted) and event.counted_at > at:
            raise CommandRefused(f"a later count, of {format_time(event.counted_at)}, is already recorded", field="at")
        if (recorded_at if isinstance(event, StockShipped) else getattr(event, "at", at)) > at:
            since.update(movements(event))
            if isinstance(event, StockCounted):  # an earlier count was entered late, so its difference precedes `at`
                since["adjusted"] -= event.difference
    if counted + since.total() < 0:
        raise CommandRefused(
            f"{counted} unit(s) were counted, but {-since.total()} have left the stock since; count again",
            field="quantity",
        )
    recorded = on_hand - since.total()
    return Comparison(recorded=recorded, difference=counted - recorded, since=since)
