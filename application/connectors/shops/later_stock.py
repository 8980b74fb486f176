"""Decide whether the recorded stock already includes a movement of goods that the connector learns of late.

This is the one rule for the goods of an imported order (`departed_goods`) and for those without one (`counter_sales`).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from orderwright.application.back_office.stock import count_stock
from orderwright.domain import stock as stocks


@dataclass(frozen=True, slots=True)
class LaterStock:
    """The `events` of one stock that were stored after the goods moved, which was at the time `since`."""

    since: datetime
    events: Sequence[object]

    def is_counted(self) -> bool:
        """Return whether staff have counted the shelf after the movement."""
        return any(isinstance(event, stocks.StockCounted) and event.counted_at >= self.since for event in self.events)

    def opened_at(self) -> datetime | None:
        """Return when the connector last took the shop's quantity as the opening stock, if that was after the movement."""
        changes = [event.at for event in self.events if isinstance(event, stocks.StockTrackingChanged)]
        return max((at for at in changes if at >= self.since), default=None)

    def may_include(self, quantity: int) -> bool:
        """Return whether a person has adjusted the stock in the same direction, possibly for the same goods."""
        return any(
            event.quantity * quantity > 0 and event.reason != count_stock.REASON and not event.by.startswith("shop:")
            for event in self.events
            if isinstance(event, stocks.StockAdjusted)
        )
